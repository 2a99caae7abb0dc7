//! Settings of the receivers of events: the sections `[events.targets.NAME]`.

use cairn_runtime::Secret;

use crate::event_target::{DECLARATIONS, LIST_KEYS, SECRET};
use crate::named::{Family, plain};
use crate::{Config, ConfigError, values};

pub(super) const TARGETS: Family = Family {
    section: "events.targets",
    noun: "target",
    declarations: || DECLARATIONS.to_vec(),
    lists: LIST_KEYS,
    set: |config, name, key, typed| {
        let target = config.targets.entry(name.to_owned()).or_default();
        if key == SECRET {
            return target.set_secret(Secret::new(typed.to_owned()));
        }
        let value = if key.ends_with("_file") {
            values::path(typed).to_owned()
        } else if LIST_KEYS.contains(&key) {
            values::list(typed).join(",")
        } else {
            plain(typed)
        };
        target.set(key, value);
    },
};

impl Config {
    pub(super) fn check_targets(&self) -> Result<(), ConfigError> {
        self.targets.iter().try_for_each(|(name, target)| {
            target.parse().map(drop).map_err(|mistake| {
                let setting = [TARGETS.section, name, mistake.key].join(".");
                ConfigError::value(&setting, mistake.reason)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::load;

    const FILE: &str = "[events.targets.new-files]\ntype = 'webhook'\nurl = 'http://hook.invalid/hush'\n\
                        accounts = ['default', '123456789012']\nbatch_size = 10\n";

    #[test]
    fn variables_describe_the_same_target_as_a_file() {
        let variables = [
            ("CAIRN_EVENTS_TARGETS_NEW_FILES_TYPE", "webhook"),
            (
                "CAIRN_EVENTS_TARGETS_NEW_FILES_URL",
                "'http://hook.invalid/hush'",
            ),
            (
                "CAIRN_EVENTS_TARGETS_NEW_FILES_ACCOUNTS",
                "[default, 123456789012]",
            ),
            ("CAIRN_EVENTS_TARGETS_NEW_FILES_BATCH_SIZE", "10"),
        ];
        let targets = load(FILE, &[]).unwrap().targets;
        assert!(targets.contains_key("new-files"));
        assert_eq!(load("", &variables).unwrap().targets, targets);
    }

    #[test]
    fn mistakes_are_located_and_show_no_secret() {
        for (addition, expected) in [
            ("token = 'hush'", "token_file"),
            ("topic = 'files'", "line 6"),
            ("[events.target.a]\ntype = 'nats'", "[events.targets.NAME]"),
            ("[events.targets]\ntype = 'nats'", "[events.targets.NAME]"),
            (
                "[events.targets.a]\nurl = 'http://a.invalid/hush'",
                "events.targets.a.type",
            ),
            (
                "[events.targets.a]\ntype = 'redis'\nurl = 'redis://:hush@a.invalid'",
                "password_file",
            ),
            ("[audit]\ntarget = 'old-files'", "audit.target"),
        ] {
            let error = load(&[FILE, addition].concat(), &[])
                .unwrap_err()
                .to_string();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
