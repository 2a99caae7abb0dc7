//! Settings of the cold tiers: the sections `[tiers.NAME]`, and the variables `CAIRN_TIERS_<NAME>_<KEY>`.
//!
//! The operator chooses the names, so these settings are not in the fixed list of the module `settings`.

use cairn_runtime::text;
use cairn_types::cluster::is_node_name;

use super::load::Origin;
use super::remote_bucket::DEFAULT_REGION;
use super::{Config, ConfigError, RemoteBucket, values};

/// Section that contains the sections of all tiers.
pub(super) const SECTION: &str = "tiers";

/// Maximum number of tiers, whose names must fit into the report of a process.
const COUNT_MAX: usize = 16;

/// Function that stores the value of one key.
type Setter = fn(&mut RemoteBucket, &str);

const KEYS: [(&str, Setter); 6] = [
    ("url", |tier, typed| tier.url = plain(typed)),
    ("endpoint", |tier, typed| tier.endpoint = plain(typed)),
    ("region", |tier, typed| tier.region = plain(typed)),
    ("access_key", |tier, typed| tier.access_key = plain(typed)),
    ("secret_key_file", |tier, typed| {
        tier.secret_key_file = values::path(typed).into();
    }),
    ("ca_file", |tier, typed| {
        tier.ca_file = values::path(typed).into();
    }),
];

/// Setting of a tier with a valid name.
#[derive(Debug)]
pub(super) struct TierSetting {
    tier: String,
    key: &'static str,
    set: Setter,
}

/// Value for a setting of a tier.
#[derive(Debug)]
pub(super) struct TierAssignment {
    pub(super) setting: TierSetting,
    pub(super) typed: String,
    pub(super) origin: Origin,
}

impl TierSetting {
    /// Looks up a key of a tier. The error describes the valid names or keys.
    pub(super) fn find(tier: &str, key: &str) -> Result<Self, String> {
        // The name of a variable cannot have a dot.
        if !is_node_name(tier) || tier.contains('.') {
            return Err(format!(
                "the name of a tier must be 1 to 63 characters of a-z, 0-9 and -, not {tier:?}"
            ));
        }
        let found = KEYS.into_iter().find(|(known, _)| *known == key);
        let (key, set) = found.ok_or_else(|| format!("a tier has {}", key_names()))?;
        let tier = tier.to_owned();
        Ok(Self { tier, key, set })
    }

    /// Looks up a variable by its name without `CAIRN_TIERS_`. In the name of the tier, `_` stands for `-`.
    pub(super) fn of_variable(name: &str) -> Result<Self, String> {
        let name = name.to_ascii_lowercase();
        let split = |(key, _)| Some((name.strip_suffix(key)?.strip_suffix('_')?, key));
        match KEYS.into_iter().find_map(split) {
            Some((tier, key)) => Self::find(&tier.replace('_', "-"), key),
            None => Err(format!(
                "write CAIRN_TIERS_<NAME>_<KEY> with one of the keys {}",
                key_names().to_ascii_uppercase()
            )),
        }
    }
}

impl Config {
    /// Applies values in rising order of precedence. An empty value counts as not set.
    pub(super) fn assign_tiers(&mut self, assignments: impl Iterator<Item = TierAssignment>) {
        for assignment in assignments.filter(|one| !plain(&one.typed).is_empty()) {
            let TierSetting { tier, key, set } = assignment.setting;
            let section = format!("{SECTION}.{tier}");
            self.origins
                .insert(format!("{section}.{key}"), assignment.origin);
            let bucket = self.tiers.entry(tier).or_insert_with(|| RemoteBucket {
                section,
                region: DEFAULT_REGION.to_owned(),
                ..RemoteBucket::default()
            });
            set(bucket, &assignment.typed);
        }
    }

    pub(super) fn check_tiers(&self) -> Result<(), ConfigError> {
        if self.tiers.len() > COUNT_MAX {
            return Err(ConfigError::Value {
                setting: SECTION,
                reason: format!("must be at most {COUNT_MAX}, not {}", self.tiers.len()),
            });
        }
        let mut tiers = self.tiers.values();
        tiers.try_for_each(|tier| tier.address().map(drop))
    }
}

fn plain(typed: &str) -> String {
    text::unquote(typed).to_owned()
}

fn key_names() -> String {
    KEYS.map(|(key, _)| key).join(", ")
}

#[cfg(test)]
mod tests {
    use crate::config::tests::load;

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
