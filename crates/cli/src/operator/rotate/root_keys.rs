//! Rotation of the root keys. A process reads them only at its start, so the site restarts all of them.

use anyhow::{Context, Result};
use cairn_admin::storage_keys;
use cairn_runtime::{Secret, random, text};

use super::Outcome;
use super::sites::Site;
use super::waiting::Waiter;

/// Variable with the access key.
pub(super) const ACCESS_KEY: &str = "CAIRN_ROOT_ACCESS_KEY";

/// Variable with the secret key.
pub(super) const SECRET_KEY: &str = "CAIRN_ROOT_SECRET_KEY";

/// Keys of the root user.
pub(super) struct RootPair {
    pub(super) access_key: String,
    pub(super) secret_key: Secret<String>,
}

/// Gives all processes new root keys.
pub(super) fn rotate(site: &dyn Site, waiter: &Waiter) -> Result<Outcome> {
    let file = site.root_keys_file()?;
    let next = file.next();
    let content = next.read_or_create(|| Ok(RootPair::generate().replace_in("")))?;
    let pair = RootPair::parse(&content).with_context(|| format!("{next} has no root keys"))?;
    // Afterwards, this command may have only the old keys.
    let secrets = site.secrets();
    site.install_root_keys(&pair, waiter)?;
    next.remove()?;
    let access_key = &pair.access_key;
    let mut outcome = Outcome {
        files: vec![file.to_string()],
        lines: vec![
            format!("The root keys are new. The access key is {access_key}, and the secret key is in {file}."),
            "The old keys no longer work: load the new ones wherever you use them, and keep a copy.".to_owned(),
        ],
        ..Outcome::default()
    };
    outcome.add_access_keys(secrets.or_else(|_| site.secrets()));
    Ok(outcome)
}

impl RootPair {
    fn generate() -> Self {
        Self {
            access_key: format!("root{:016x}", random::u64()),
            secret_key: Secret::new(format!("{:032x}", random::u128())),
        }
    }

    /// Returns the pair that a storage node gets in place of this one.
    pub(super) fn for_storage(&self) -> Self {
        Self {
            access_key: storage_keys::ACCESS_KEY.to_owned(),
            secret_key: Secret::new(storage_keys::secret_key(self.secret_key.expose())),
        }
    }

    /// Reads the pair from a file of variables.
    pub(super) fn parse(content: &str) -> Option<Self> {
        let value = |wanted: &str| {
            let mut variables = content.lines().filter_map(variable_of);
            let (_, value) = variables.rfind(|(name, _)| *name == wanted)?;
            Some(value.to_owned())
        };
        Some(Self {
            access_key: value(ACCESS_KEY)?,
            secret_key: Secret::new(value(SECRET_KEY)?),
        })
    }

    /// Returns a file of variables with this pair in place of its own. All other lines stay.
    pub(super) fn replace_in(&self, content: &str) -> String {
        let is_key = |line: &str| matches!(variable_of(line), Some((ACCESS_KEY | SECRET_KEY, _)));
        let others = content.lines().filter(|line| !is_key(line));
        let others: String = others.flat_map(|line| [line, "\n"]).collect();
        let access_key = &self.access_key;
        let secret_key = self.secret_key.expose();
        format!("{others}{ACCESS_KEY}={access_key}\n{SECRET_KEY}={secret_key}\n")
    }
}

/// Returns the name and the value in a line such as `NAME=value` or `export NAME="value"`.
fn variable_of(line: &str) -> Option<(&str, &str)> {
    let line = text::trim(line);
    let (name, value) = line
        .strip_prefix("export ")
        .unwrap_or(line)
        .split_once('=')?;
    Some((text::trim(name), text::unquote(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_pair_replaces_the_old_one_and_keeps_all_other_lines() {
        let others = "# CAIRN_ROOT_SECRET_KEY=example\nCAIRN_MASTER_KEY=0f\n";
        let old = format!("export {ACCESS_KEY}=\"old\"\n{others}{SECRET_KEY}=old-secret");
        let pair = RootPair::generate();

        let new = pair.replace_in(&old);

        assert!(new.starts_with(others) && !new.contains("old"), "{new}");
        assert_eq!(RootPair::parse(&old).unwrap().access_key, "old");
        assert_eq!(RootPair::parse(&new).unwrap().access_key, pair.access_key);
        assert_eq!(pair.replace_in(&new), new);
    }
}
