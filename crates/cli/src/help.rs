//! Parts of the help beyond the doc comments of the arguments: groups of commands, examples, fields of `--json`,
//! and hints for misplaced commands.

use std::ffi::OsString;
use std::fmt::Write;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory, Subcommand};

use crate::arguments::{AdminCommand, Arguments};

/// Command lines, one per line. Each is shown in the help of the command that it runs.
const EXAMPLES: &str = include_str!("help/examples.txt");

/// Paragraphs on the output of `--json`. The first line of each lists its commands, without `cairn admin`.
const JSON_FIELDS: &str = include_str!("help/json-fields.txt");

/// Longest example that is shown on one line. With its indentation, it fits into 80 columns.
const EXAMPLE_LEN_MAX: usize = 78;

/// Headings of `cairn admin --help`, each with its commands.
#[rustfmt::skip]
const GROUPS: &[(&str, &[&str])] = &[
    ("Everyday commands", &["status", "watch", "bucket", "grant", "revoke", "access", "user", "capacity", "config"]),
    ("Load, slow requests and logs", &["top", "requests", "trace", "activity", "log-level"]),
    ("Access", &["explain", "iam", "account", "provision", "rotate"]),
    ("Objects", &["key", "storage-class", "convert", "events", "replication", "import", "rewind"]),
    ("Disks and nodes", &[
        "disks", "nodes", "add-disk", "replace-disk", "drain", "remove-disk", "add-node", "remove-node",
        "rebalance", "set-weight",
    ]),
    ("Checks and recovery", &[
        "alerts", "repair", "scrub", "census", "fsck", "what-if", "backup", "accept-place", "restore",
        "restore-metadata", "promote", "collector", "clock",
    ]),
    ("Cluster maintenance", &[
        "prepare-stop", "upgrade-without", "ca", "groups", "placement-groups", "move-group", "add-groups",
        "transfer-leader",
    ]),
    ("Test servers", &["reset", "faults"]),
];

/// Commands of `mc`, `mc admin` and the AWS CLI, each with its counterpart. The first match counts.
#[rustfmt::skip]
const HABITS: &[(&[&str], &str)] = &[
    (&["version"], "--version"),
    (&["info"], "admin status"),
    (&["heal"], "admin repair"),
    (&["policy", "attach"], "admin grant"),
    (&["policy"], "admin iam"),
    (&["group"], "admin iam"),
    (&["accesskey"], "admin user key-add"),
    (&["kms"], "admin key"),
    (&["replicate"], "admin replication"),
    (&["decommission"], "admin drain"),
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
    (&["anonymous"], "admin bucket publish"),
    (&["bucket", "ls"], "admin bucket list"),
    (&["bucket", "info"], "admin bucket usage"),
    (&["bucket", "rm"], "admin bucket delete"),
    (&["bucket", "remove"], "admin bucket delete"),
    (&["bucket", "website"], "admin bucket publish"),
    (&["user", "ls"], "admin user list"),
    (&["user", "info"], "admin user show"),
    (&["user", "rm"], "admin user remove"),
    (&["user", "disable"], "admin user set NAME --suspended true"),
    (&["user", "enable"], "admin user set NAME --suspended false"),
    (&["user", "svcacct"], "admin user key-add"),
];

/// Widest help in columns, also on a wider terminal.
const WIDTH_MAX: usize = 100;

/// Returns the definition of the command line with its complete help.
pub(crate) fn command() -> Command {
    with_examples(Arguments::command(), "cairn")
        .max_term_width(WIDTH_MAX)
        .mut_subcommands(|command| match command.get_name() {
            "admin" => with_groups(command),
            _ => command,
        })
}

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

/// Returns the right form of a command that lacks `admin`, or that has its name from another program.
fn intended_command(words: &[OsString]) -> Option<String> {
    let words: Vec<&str> = words
        .iter()
        .skip(1)
        .map_while(|word| word.to_str())
        .collect();
    let typed = words.strip_prefix(&["admin"]).unwrap_or(&words);
    let habit = HABITS.iter().find(|(habit, _)| typed.starts_with(habit));
    let lacks_admin = words
        .first()
        .filter(|name| AdminCommand::has_subcommand(name));
    habit
        .map(|(_, intended)| format!("cairn {intended}"))
        .or_else(|| lacks_admin.map(|name| format!("cairn admin {name}")))
}

/// Adds the examples and the fields of `--json` to all commands below `path`, such as `cairn admin`.
fn with_examples(command: Command, path: &str) -> Command {
    if command.has_subcommands() {
        return command.mut_subcommands(|child| {
            let path = format!("{path} {}", child.get_name());
            with_examples(child, &path)
        });
    }
    let mut text = String::new();
    for example in examples(path) {
        text.push_str("\n  ");
        if example.len() > EXAMPLE_LEN_MAX {
            text.push_str(&example.replace(" --", " \\\n    --"));
        } else {
            text.push_str(example);
        }
    }
    if text.is_empty() {
        return command;
    }
    let header = *command.get_styles().get_header();
    let text = format!("{header}Examples:{header:#}{text}");
    let command = match json_fields(path) {
        Some(fields) => command.after_long_help(format!(
            "{text}\n\n{header}With --json:{header:#}\n{fields}"
        )),
        None => command,
    };
    command.after_help(text)
}

fn examples(path: &str) -> impl Iterator<Item = &'static str> {
    EXAMPLES.lines().filter(move |line| {
        line.strip_prefix(path)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    })
}

fn json_fields(path: &str) -> Option<&'static str> {
    let path = path.strip_prefix("cairn admin ")?;
    JSON_FIELDS.split("\n\n").find_map(|paragraph| {
        let (paths, fields) = paragraph.split_once('\n')?;
        paths.split(", ").any(|one| one == path).then_some(fields)
    })
}

/// Replaces the list of subcommands in the help of `cairn admin` with a list for each of `GROUPS`.
fn with_groups(admin: Command) -> Command {
    let header = *admin.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        let members = names.iter().filter_map(|name| {
            let summary = admin.find_subcommand(name)?.get_about()?;
            Some(Command::new(*name).about(summary.clone()))
        });
        let list = Command::new("group")
            .subcommands(members)
            .disable_help_subcommand(true)
            .max_term_width(WIDTH_MAX)
            .help_template("{subcommands}")
            .render_help();
        // Writing to a string cannot fail.
        let _ = writeln!(template, "{header}{heading}:{header:#}\n{}", list.ansi());
    }
    admin
        .help_template(format!(
            "{template}{header}Options:{header:#}\n{{options}}{{after-help}}"
        ))
        .after_help("`cairn admin COMMAND --help` shows the options of a command, and examples.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        Arguments::of_words(line.split(' ').map(OsString::from).collect(), false)
    }

    /// Returns the help or the error that a command line prints.
    fn printed(line: &str) -> String {
        parse(line).unwrap_err().to_string()
    }

    /// Returns the visible commands below `parent` at any depth, each with its path.
    fn descendants(parent: &Command, path: &str) -> Vec<(String, Command)> {
        let mut found = Vec::new();
        for child in parent.get_subcommands().filter(|one| !one.is_hide_set()) {
            let path = format!("{path} {}", child.get_name());
            found.extend(descendants(child, &path));
            found.push((path, child.clone()));
        }
        found
    }

    /// Returns the paths of the visible commands that have no subcommands.
    fn leaves() -> Vec<String> {
        let all = descendants(&command(), "cairn").into_iter();
        all.filter_map(|(path, command)| (!command.has_subcommands()).then_some(path))
            .collect()
    }

    #[test]
    fn every_admin_command_is_in_exactly_one_group() {
        let cairn = command();
        let commands = cairn.find_subcommand("admin").unwrap().get_subcommands();
        let visible = commands.filter(|command| !command.is_hide_set());
        let mut names: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|group| group.1).copied().collect();
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, names);

        let help = printed("cairn admin --help");
        assert!(help.contains("Everyday commands:\n  status "), "{help}");
        for name in names {
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name}");
        }
    }

    #[test]
    fn every_command_has_a_short_summary() {
        for (path, command) in descendants(&command(), "cairn") {
            let summary = command.get_about().unwrap().to_string();
            assert!(summary.len() <= 76, "{path}: {summary}");
        }
    }

    #[test]
    fn every_command_shows_an_example() {
        for path in leaves() {
            let help = printed(&format!("{path} --help"));
            assert!(help.contains(&format!("Examples:\n  {path}")), "{help}");
        }
    }

    #[test]
    fn every_example_is_valid_and_belongs_to_a_command() {
        let leaves = leaves();
        let shown: Vec<&str> = leaves.iter().flat_map(|path| examples(path)).collect();
        for example in EXAMPLES.lines().filter(|line| !line.is_empty()) {
            assert!(shown.contains(&example), "{example}");
            if let Err(error) = parse(example) {
                panic!("{example}: {error}");
            }
        }
    }

    #[test]
    fn json_fields_are_in_the_long_help_of_their_commands() {
        for paragraph in JSON_FIELDS.split("\n\n") {
            for path in paragraph.lines().next().unwrap().split(", ") {
                let help = printed(&format!("cairn admin {path} --help"));
                assert!(help.contains("With --json:\n  "), "{path}: {help}");
            }
        }
    }

    #[test]
    fn misplaced_command_fails_and_names_the_right_one() {
        for (line, intended) in [
            ("cairn status", "cairn admin status"),
            ("cairn user list", "cairn admin user"),
            ("cairn version", "cairn --version"),
            ("cairn admin info", "cairn admin status"),
            ("minio admin info local", "cairn admin status"),
            ("cairn admin heal local", "cairn admin repair"),
            ("cairn admin user info alice", "cairn admin user show"),
            ("cairn rb photos", "cairn admin bucket delete"),
        ] {
            let error = parse(line).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line}");
            let tip = format!("tip: use '{intended}'");
            assert!(error.to_string().contains(&tip), "{line}: {error}");
        }
        for line in ["cairn amdin", "cairn admin user lsit"] {
            assert!(!printed(line).contains("tip: use"), "{line}");
        }
        assert!(parse("minio server status").is_ok());
    }

    #[test]
    fn reference_names_every_command() {
        let reference = include_str!("../../../docs/reference/commands.md");
        for (path, _) in descendants(&command(), "cairn") {
            if let Some(("cairn" | "cairn admin", _)) = path.rsplit_once(' ') {
                let spans = [format!("`{path}`"), format!("`{path} ")];
                assert!(spans.iter().any(|span| reference.contains(span)), "{path}");
            }
        }
    }
}
