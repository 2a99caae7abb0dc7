//! Describes the secrets that stay valid after a rotation, and so matter if the old key has leaked.

use anyhow::Result;
use cairn_admin::keys::secrets::{SecretGroup, SecretKind};

use super::Outcome;
use crate::operator::keys::{secret_line, secret_names};

impl Outcome {
    /// Adds the secrets that the old master key opens in earlier backups and database files.
    pub(super) fn add_opened_secrets(&mut self, secrets: Result<Vec<SecretGroup>>) {
        self.add_secrets(
            "With an earlier backup or database file, the old key opens every secret that the store had until now. If it \
             has leaked, save this list, replace the secrets in this order, and see \"If the key has leaked\" in the manual:",
            secrets,
            secret_line,
        );
    }

    /// Adds the access keys, which the holder of the old root keys may have made.
    pub(super) fn add_access_keys(&mut self, secrets: Result<Vec<SecretGroup>>) {
        let access_keys = secrets.map(|mut groups| {
            groups.retain(|group| {
                matches!(
                    group.kind,
                    SecretKind::RootAccessKeys | SecretKind::AccessKeys
                )
            });
            groups
        });
        self.add_secrets(
            "The keys below stay valid. If the old root keys have leaked, remove the unfamiliar ones with \
             `cairn admin access-key delete KEY`:",
            access_keys,
            secret_names,
        );
    }

    fn add_secrets(
        &mut self,
        heading: &str,
        secrets: Result<Vec<SecretGroup>>,
        describe: fn(&SecretGroup) -> String,
    ) {
        match secrets {
            Ok(groups) => {
                if !groups.is_empty() {
                    self.lines.push(heading.to_owned());
                }
                let lines = groups.iter().map(|group| format!("- {}", describe(group)));
                self.lines.extend(lines);
                self.secrets = Some(groups);
            }
            Err(_) => self.lines.push(
                "If the old key has leaked, also replace what `cairn admin key secrets` lists."
                    .to_owned(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_root_keys_name_the_access_keys_and_a_new_master_key_names_all_secrets() {
        let group = |kind, name: &str| SecretGroup {
            kind,
            count: 3,
            names: vec![name.to_owned()],
        };
        let groups = vec![
            group(SecretKind::RootAccessKeys, "FURTHER"),
            group(SecretKind::Settings, "alerts.smtp_password"),
        ];
        let mut outcome = Outcome::default();
        outcome.add_access_keys(Ok(groups.clone()));
        let text = outcome.lines.concat();
        assert!(
            text.contains("FURTHER and 2 more")
                && !text.contains("smtp")
                && !text.contains("create"),
            "{text}"
        );
        outcome.add_opened_secrets(Ok(groups));
        assert!(outcome.lines.concat().contains("alerts.smtp_password"));
    }
}
