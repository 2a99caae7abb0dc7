//! Spellings of commands that earlier releases had. Each is replaced by its present form before the command line is
//! parsed, so it has the same options and results, and no help lists it.

use std::ffi::OsString;

use clap::{Args, Command};

use super::TargetArguments;

/// Released spellings after `cairn admin`, each with its present form. No row is ever removed.
pub(crate) const SPELLINGS: &[(&str, &str)] = &[
    ("disks", "disk"),
    ("add-disk", "disk add"),
    ("replace-disk", "disk replace"),
    ("drain", "disk drain"),
    ("remove-disk", "disk remove"),
    ("set-weight", "disk weight"),
    ("nodes", "node"),
    ("add-node", "node add"),
    ("remove-node", "node remove"),
    ("prepare-stop", "node prepare-stop"),
    ("upgrade-without", "node upgrade-without"),
    ("groups", "metadata-group"),
    ("add-groups", "metadata-group add"),
    ("move-group", "metadata-group move"),
    ("transfer-leader", "metadata-group transfer-leader"),
    ("placement-groups", "placement-group"),
    ("user add", "user create --standalone"),
    ("user remove", "user delete"),
    ("user key-add", "access-key create"),
    ("user key-list", "access-key list"),
    ("user key-remove", "access-key delete"),
    ("account add", "account create"),
    ("account remove", "account delete"),
    ("account key-add", "access-key create --account"),
    ("account key-remove", "access-key delete"),
];

/// Returns the command line with the present form of its command. `words` begins with the name of the program.
pub(crate) fn translate(words: Vec<OsString>) -> Vec<OsString> {
    if words.get(1).is_none_or(|word| word != "admin") {
        return words;
    }
    let (helps, names): (Vec<_>, Vec<_>) = plain_words(&words)
        .into_iter()
        .skip(1)
        .partition(|(_, word)| *word == "help");
    let (positions, names): (Vec<usize>, Vec<&str>) = names.into_iter().unzip();
    let spelling = SPELLINGS.iter().find_map(|(released, present)| {
        let released: Vec<&str> = released.split(' ').collect();
        let replaced = positions.get(..released.len())?.split_last()?;
        names.starts_with(&released).then_some((replaced, *present))
    });
    let Some(((last, earlier), present)) = spelling else {
        return words;
    };
    // `help COMMAND` takes no options.
    let is_help = helps.iter().any(|(position, _)| position < last);
    let mut translated = Vec::new();
    for (position, word) in words.into_iter().enumerate() {
        if position == *last {
            let parts = present.split(' ');
            let parts = parts.filter(|part| !is_help || !part.starts_with('-'));
            translated.extend(parts.map(OsString::from));
        } else if !earlier.contains(&position) {
            translated.push(word);
        }
    }
    translated
}

/// Returns the words after the name of the program with their positions, without options and without the values of
/// the options that may stand before a subcommand.
pub(crate) fn plain_words(words: &[OsString]) -> Vec<(usize, &str)> {
    let common = TargetArguments::augment_args(Command::new("admin"));
    let takes_value = |name: &str| {
        let mut options = common.get_arguments();
        options.any(|option| option.get_long() == Some(name) && option.get_action().takes_values())
    };
    let mut plain = Vec::new();
    let mut rest = words.iter().enumerate().skip(1);
    while let Some((position, word)) = rest.next() {
        let word = word.to_str().unwrap_or_default();
        if !word.starts_with('-') {
            plain.push((position, word));
        } else if word.strip_prefix("--").is_some_and(takes_value) {
            rest.next();
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::ffi::OsStr;

    use clap::error::ErrorKind;
    use clap::{CommandFactory, Parser};
    use serde_json::Value;

    use super::*;
    use crate::arguments::Arguments;

    /// Manifests of the releases that have recorded their commands.
    const MANIFESTS: [&str; 3] = [
        include_str!("../../../../tests/released/67a0456/manifest.json"),
        include_str!("../../../../tests/released/3ae1e2a/manifest.json"),
        include_str!("../../../../tests/released/402f1a90/manifest.json"),
    ];

    /// Released spelling, present form, and arguments for both.
    #[rustfmt::skip]
    const LINES: &[(&str, &str, &str)] = &[
        ("disks", "disk", "--json"),
        ("add-disk", "disk add", "storage-1 /mnt/disk5 --dry-run"),
        ("add-disk", "disk add", "/mnt/disk5"),
        ("replace-disk", "disk replace", "1a2b --path /mnt/new"),
        ("drain", "disk drain", "storage-1 1a2b --cancel"),
        ("remove-disk", "disk remove", "1a2b 3c4d --dry-run"),
        ("set-weight", "disk weight", "storage-1 50% --dry-run"),
        ("nodes", "node", "--json"),
        ("add-node", "node add", "help"),
        ("remove-node", "node remove", "storage-4 --dry-run"),
        ("prepare-stop", "node prepare-stop", "--timeout 20s --config disks"),
        ("upgrade-without", "node upgrade-without", "storage-4"),
        ("groups", "metadata-group", "--json"),
        ("add-groups", "metadata-group add", "--total 16"),
        ("move-group", "metadata-group move", "1 meta-1 meta-2 meta-3"),
        ("transfer-leader", "metadata-group transfer-leader", "0 meta-2"),
        ("placement-groups", "placement-group", "--json"),
        ("user add", "user create --standalone", "bob --email b@example.com --tenant t --inherit"),
        ("user add", "user create --standalone", "--display-name Bob --access-key K"),
        ("user remove", "user delete", "remove"),
        ("user key-add", "access-key create", "bob --name backup --expires 2099-01-31"),
        ("user key-list", "access-key list", "bob"),
        ("user key-remove", "access-key delete", "KEY"),
        ("account add", "account create", "acme --id 111122223333"),
        ("account remove", "account delete", "acme"),
        ("account key-add", "access-key create --account", "acme --secret-key-file -"),
        ("account key-remove", "access-key delete", "KEY"),
    ];

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    /// Makes the help show the options that have left it, but still work.
    fn with_hidden_options(command: clap::Command) -> clap::Command {
        let command = command.mut_args(|option| option.hide(false));
        command.mut_subcommands(with_hidden_options)
    }

    fn translated(line: &str) -> String {
        let words = translate(words(line));
        words.join(OsStr::new(" ")).into_string().unwrap()
    }

    #[test]
    fn released_spelling_makes_the_request_of_its_present_form() {
        for (released, present, arguments) in LINES {
            let line = format!("cairn admin {released} {arguments}");
            let old = Arguments::of_words(words(&line), false).unwrap();
            let present = words(&format!("cairn admin {present} {arguments}"));
            let new = Arguments::try_parse_from(present).unwrap();
            assert_eq!(format!("{old:?}"), format!("{new:?}"), "{line}");
        }
        for (released, _) in SPELLINGS {
            assert!(LINES.iter().any(|line| line.0 == *released), "{released}");
        }
    }

    #[test]
    fn every_released_command_has_its_released_options() {
        let mut recorded = BTreeSet::new();
        for manifest in MANIFESTS {
            let manifest: Value = serde_json::from_str(manifest).unwrap();
            for (line, flags) in manifest["interface"]["flags"].as_object().unwrap() {
                recorded.insert((line.clone(), flags.as_str().unwrap().to_owned()));
            }
        }
        let mut cairn = with_hidden_options(Arguments::command());
        for (line, flags) in recorded {
            let words = translate(words(&format!("{line} --help")));
            let help = cairn.try_get_matches_from_mut(words).unwrap_err();
            assert_eq!(help.kind(), ErrorKind::DisplayHelp, "{line}");
            let help = help.to_string();
            for flag in flags.split(' ') {
                assert!(help.contains(flag), "{line} {flag}");
            }
        }
    }

    #[test]
    fn options_and_help_may_stand_between_the_words() {
        for (line, expected) in [
            ("--config drain nodes", "--config drain node"),
            ("--config=F --json nodes", "--config=F --json node"),
            ("user --json remove bob", "--json user delete bob"),
            ("help add-disk", "help disk add"),
            ("user help add", "help user create"),
            ("user add help", "user create --standalone help"),
        ] {
            let translated = translated(&format!("cairn admin {line}"));
            assert_eq!(translated, format!("cairn admin {expected}"));
        }
    }

    #[test]
    fn values_that_look_like_released_spellings_stay() {
        for line in [
            "cairn serve disks",
            "cairn admin bucket create disks",
            "cairn admin grant user add",
            "cairn admin user show add",
            "cairn admin --cluster nodes status",
        ] {
            assert_eq!(translated(line), line);
        }
    }
}
