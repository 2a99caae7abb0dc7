//! Settings of the servers to which buckets may be replicated: the sections `[replication.remotes.NAME]`.

use cairn_policy::CanonicalId;

use crate::declaration::section;
use crate::named::{Family, plain};
use crate::{Config, ConfigError, RemoteBucket, values};

pub(super) const REMOTES: Family = Family {
    section: "replication.remotes",
    noun: "remote",
    declarations: || {
        let mut declarations = [RemoteBucket::DECLARATIONS, RemoteSection::DECLARATIONS].concat();
        // The rules of replication name the bucket.
        declarations.retain(|declared| declared.key != "url");
        declarations
    },
    lists: &["owners"],
    set: |config, name, key, typed| {
        let entry = config.remotes.entry(name.to_owned());
        let remote = entry.or_insert_with(|| RemoteSection {
            server: RemoteBucket::new(format!("replication.remotes.{name}")),
            owners: Vec::new(),
            sse_s3: String::new(),
        });
        if key == "owners" {
            remote.owners = values::list(typed).into_iter().map(str::to_owned).collect();
        } else if key == "sse_s3" {
            remote.sse_s3 = plain(typed);
        } else {
            remote.server.set(key, typed);
        }
    },
};

section! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct RemoteSection {
        /// Canonical ids of those besides the root user whose buckets may use the remote, or `*` for everybody.
        #[setting(Store, Public)]
        pub owners: Vec<String>,
        /// `always` or `never`; empty or `as-source` to request SSE-S3 for a copy if its source had requested it.
        #[setting(Store, Public)]
        pub sse_s3: String,
    }
    with {
        /// Address and keys. The rules of replication name the bucket.
        pub server: RemoteBucket,
    }
}

impl Config {
    pub(super) fn check_remotes(&self) -> Result<(), ConfigError> {
        for RemoteSection {
            server,
            owners,
            sse_s3,
        } in self.remotes.values()
        {
            if !matches!(sse_s3.as_str(), "" | "as-source" | "always" | "never") {
                let reason = format!("must be as-source, always or never, not {sse_s3:?}");
                return Err(ConfigError::value(
                    &format!("{}.sse_s3", server.section),
                    reason,
                ));
            }
            server.server()?;
            let is_invalid = |owner: &&String| *owner != "*" && CanonicalId::parse(owner).is_err();
            if let Some(owner) = owners.iter().find(is_invalid) {
                let reason = format!("must be ids of users and accounts, or \"*\", not {owner:?}");
                let setting = format!("{}.owners", server.section);
                return Err(ConfigError::value(&setting, reason));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::load;

    #[test]
    fn variables_override_single_keys_and_are_checked() {
        let file = "[replication.remotes.site-b]\nendpoint = 'https://b.invalid'\naccess_key = 'key'\n\
                    secret_key_file = 'secret'\nowners = ['*']\n";
        let with = |key, value| {
            load(
                file,
                &[(&format!("CAIRN_REPLICATION_REMOTES_SITE_B_{key}"), value)],
            )
        };
        assert_eq!(
            with("OWNERS", "ann, bob").unwrap().remotes["site-b"].owners,
            ["ann", "bob"]
        );
        for (key, value) in [
            ("ENDPOINT", "https://key:hush@b.invalid"),
            ("SECRET_KEY", "hush"),
            ("OWNERS", "ann bob"),
            ("SSE_S3", "sometimes"),
        ] {
            let error = with(key, value).unwrap_err().to_string();
            assert!(error.contains(key) && !error.contains("hush"), "{error}");
        }
    }
}
