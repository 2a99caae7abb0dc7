//! Settings of the cold tiers: the sections `[tiers.NAME]`, and the variables `CAIRN_TIERS_<NAME>_<KEY>`.

use crate::named::Family;
use crate::{Config, ConfigError, RemoteBucket};

/// Maximum number of tiers, whose names must fit into the report of a process.
const COUNT_MAX: usize = 16;

pub(super) const TIERS: Family = Family {
    section: "tiers",
    noun: "tier",
    declarations: || RemoteBucket::DECLARATIONS.to_vec(),
    lists: &[],
    set: |config, name, key, typed| {
        let entry = config.tiers.entry(name.to_owned());
        let tier = entry.or_insert_with(|| RemoteBucket::new(format!("tiers.{name}")));
        tier.set(key, typed);
    },
};

impl Config {
    pub(super) fn check_tiers(&self) -> Result<(), ConfigError> {
        if self.tiers.len() > COUNT_MAX {
            let reason = format!("must be at most {COUNT_MAX}, not {}", self.tiers.len());
            return Err(ConfigError::value(TIERS.section, reason));
        }
        let mut tiers = self.tiers.values();
        tiers.try_for_each(|tier| tier.address().map(drop))
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::load;

    const FILE: &str = "[tiers.far-away]\nurl = 's3://old'\nendpoint = 'http://s3.invalid'\n\
                        access_key = 'key'\nsecret_key_file = 'secret'\n";

    #[test]
    fn variables_override_single_keys_of_a_tier() {
        let variables = [
            ("CAIRN_TIERS_FAR_AWAY_URL", "s3://new/x"),
            ("CAIRN_TIERS_UNUSED_URL", ""),
        ];
        let config = load(FILE, &variables).unwrap();
        assert_eq!(config.tiers.len(), 1);
        let address = config.tiers["far-away"].address().unwrap();
        assert_eq!((&*address.bucket, &*address.prefix), ("new", "x/"));
    }

    #[test]
    fn mistakes_are_located_and_show_no_secret() {
        for (file, variable, expected) in [
            ("[tiers]\nurl = 's3://b'", None, "[tiers.NAME]"),
            ("tiers = 1", None, "[tiers.NAME]"),
            ("[tiers.Cold]\nurl = 's3://b'", None, "a-z, 0-9 and -"),
            ("[tiers.cold]\nurl = '/mnt'", None, "line 2"),
            ("[tiers.cold]\nurl = ['a']", None, "a single value"),
            ("[tiers.cold]\nurl = 's3://b'", None, "tiers.cold.endpoint"),
            ("[tiers.cold]\nsecret_key = 'hush'", None, "secret_key_file"),
            ("", Some("CAIRN_TIERS_COLD_SECRET_KEY"), "SECRET_KEY_FILE"),
            (FILE, Some("CAIRN_TIERS_FAR_AWAY_ENDPOINT"), "AWAY_ENDPOINT"),
            (FILE, Some("CAIRN_TIERS_FAR_AWAY_PROXY"), "without keys"),
            (
                FILE,
                Some("CAIRN_TIERS_FAR_AWAY_PROXY_LOGIN_FILE"),
                "proxy must",
            ),
            (FILE, Some("CAIRN_TIERS_FAR_AWAY_STS_ADDRESS"), "unless web"),
            (
                FILE,
                Some("CAIRN_TIERS_FAR_AWAY_CREDENTIALS_FILE"),
                "only one",
            ),
        ] {
            let variable = variable.map(|name| (name, "http://key:hush@s3.invalid"));
            let error = load(file, variable.as_slice()).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
