//! Tips for a guessed command: one that lacks `admin`, has another verb or order, or is from another program.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, Command, Subcommand};

use crate::arguments::{AdminCommand, TargetArguments};

/// Commands of `mc`, `mc admin` and the AWS CLI, and other guesses, each with its counterpart. The first match counts.
#[rustfmt::skip]
const HABITS: &[(&[&str], &str)] = &[
    (&["version"], "--version"),
    (&["info"], "admin status"),
    (&["heal"], "admin repair"),
    (&["recover"], "recover"),
    (&["policy", "attach"], "admin grant"),
    (&["policy"], "admin iam"),
    (&["group"], "admin iam"),
    (&["accesskey"], "admin access-key"),
    (&["kms"], "admin key"),
    (&["replicate"], "admin replication"),
    (&["decommission"], "admin node drain"),
    (&["scanner"], "admin scrub"),
    (&["logs"], "admin activity"),
    (&["du"], "admin bucket usage"),
    (&["ls"], "admin bucket list"),
    (&["mb"], "admin bucket create"),
    (&["rb"], "admin bucket delete"),
    (&["quota"], "admin bucket quota"),
    (&["share"], "admin bucket link"),
    (&["presign"], "admin bucket link"),
    (&["website"], "admin bucket publish"),
    (&["anonymous"], "admin bucket public"),
    (&["ilm"], "admin bucket expire"),
    (&["lifecycle"], "admin bucket expire"),
    (&["apply"], "admin provision"),
    (&["stat"], "admin bucket show"),
    (&["bucket", "website"], "admin bucket publish"),
    (&["bucket", "lifecycle"], "admin bucket expire"),
    (&["backup", "create"], "admin backup now"),
    (&["user", "disable"], "admin user set NAME --suspended true"),
    (&["user", "enable"], "admin user set NAME --suspended false"),
    (&["user", "svcacct"], "admin access-key create"),
    (&["user", "key"], "admin access-key"),
    (&["user", "grant"], "admin grant"),
    (&["account", "key"], "admin access-key"),
];

/// Verbs that people guess, each group with the verbs that may be meant. The first one that the noun has counts.
#[rustfmt::skip]
const VERBS: &[(&[&str], &[&str])] = &[
    (&["list", "ls"], &["list", "status"]),
    (&["show", "info", "status", "get", "describe"], &["show", "status", "list"]),
    (&["create", "add", "new", "make"], &["create", "add"]),
    (&["delete", "remove", "rm", "del"], &["delete", "remove"]),
    (&["set", "edit", "update", "change"], &["set"]),
    (&["start", "run", "now"], &["start", "now"]),
];

/// Improves the tips of an error about the command line `words`, which begins with the name of the program.
pub(crate) fn with_tips(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    if error.kind() == ErrorKind::UnknownArgument {
        // Removes clap's tip to write `-- --flag`. A user who followed it would create a directory or a user
        // named `--flag`.
        error.remove(ContextKind::Suggested);
    }
    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(intended) = intended_command(words)
    {
        let tip = format!("use '{intended}'").into();
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
    error
}

/// Returns the command that was probably meant.
fn intended_command(words: &[OsString]) -> Option<String> {
    let lacks_admin = words.get(1)? != "admin";
    let typed = plain_words(words.get(if lacks_admin { 1 } else { 2 }..)?);
    if let Some((_, intended)) = HABITS.iter().find(|(habit, _)| typed.starts_with(habit)) {
        return Some(format!("cairn {intended}"));
    }
    let admin = AdminCommand::augment_subcommands(Command::new("admin"));
    let first = *typed.first()?;
    let pairs = [
        typed.get(1).map(|second| (first, *second)),
        first.split_once('-'),
        first.rsplit_once('-'),
    ];
    let with_verb = pairs.into_iter().flatten().find_map(|(left, right)| {
        noun_and_verb(&admin, left, right).or_else(|| noun_and_verb(&admin, right, left))
    });
    let alone = find_noun(&admin, first).map(Command::get_name);
    let alone = alone.filter(|name| lacks_admin || *name != first);
    let intended = with_verb.or_else(|| alone.map(str::to_owned))?;
    Some(format!("cairn admin {intended}"))
}

/// Returns the words without options, and without the values of the options that may stand before a subcommand.
fn plain_words(words: &[OsString]) -> Vec<&str> {
    let common = TargetArguments::augment_args(Command::new("admin"));
    let takes_value = |name: &str| {
        let mut options = common.get_arguments();
        options.any(|option| option.get_long() == Some(name) && option.get_action().takes_values())
    };
    let mut plain = Vec::new();
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        let word = word.to_str().unwrap_or_default();
        if !word.starts_with('-') {
            plain.push(word);
        } else if word.strip_prefix("--").is_some_and(takes_value) {
            rest.next();
        }
    }
    plain
}

/// Finds a subcommand of `cairn admin` by its singular or its plural.
fn find_noun<'a>(admin: &'a Command, typed: &str) -> Option<&'a Command> {
    admin
        .find_subcommand(typed)
        .or_else(|| admin.find_subcommand(typed.strip_suffix('s')?))
        .or_else(|| admin.find_subcommand(format!("{typed}s")))
}

fn noun_and_verb(admin: &Command, noun: &str, verb: &str) -> Option<String> {
    let noun = find_noun(admin, noun)?;
    let meant = || {
        let (_, meant) = VERBS.iter().find(|(guessed, _)| guessed.contains(&verb))?;
        meant.iter().find_map(|name| noun.find_subcommand(*name))
    };
    let verb = noun.find_subcommand(verb).or_else(meant)?;
    Some(format!("{} {}", noun.get_name(), verb.get_name()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        Arguments::of_words(line.split(' ').map(OsString::from).collect(), false)
    }

    #[test]
    fn guessed_command_fails_and_names_the_right_one() {
        for (line, intended) in [
            ("cairn status", "admin status"),
            ("cairn user list", "admin user list"),
            ("cairn add-disk /mnt/disk5", "admin disk add"),
            ("cairn version", "--version"),
            ("cairn admin info", "admin status"),
            ("minio admin info local", "admin status"),
            ("cairn admin heal local", "admin repair"),
            ("cairn rb photos", "admin bucket delete"),
            ("cairn admin user info alice", "admin user show"),
            ("cairn admin --config F user rm alice", "admin user delete"),
            ("cairn admin bucket add photos", "admin bucket create"),
            ("cairn admin disk delete 1a2b", "admin disk remove"),
            ("cairn admin node show meta-1", "admin node list"),
            ("cairn admin events list", "admin events status"),
            ("cairn admin backup run", "admin backup now"),
            ("cairn admin remove-node meta-1", "admin node remove"),
            ("cairn admin user add bob", "admin user create"),
            ("cairn admin buckets", "admin bucket"),
            ("cairn admin alert test", "admin alerts test"),
            ("cairn admin list users", "admin user list"),
            ("cairn admin create-bucket photos", "admin bucket create"),
            ("cairn admin add-access-key bob", "admin access-key create"),
        ] {
            let error = parse(line).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line}");
            let tip = format!("tip: use 'cairn {intended}'");
            assert!(error.to_string().contains(&tip), "{line}: {error}");
        }
        for line in ["cairn amdin", "cairn admin user lsit", "cairn admin key rm"] {
            let error = parse(line).unwrap_err().to_string();
            assert!(!error.contains("tip: use"), "{line}");
        }
        assert!(parse("minio server status").is_ok());
    }

    #[test]
    fn every_habit_leads_to_a_command() {
        for (_, intended) in HABITS {
            if let Err(error) = parse(&format!("cairn {intended}")) {
                assert_ne!(error.kind(), ErrorKind::InvalidSubcommand, "{intended}");
            }
        }
    }
}
