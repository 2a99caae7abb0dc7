//! Parts of the help beyond the doc comments of the arguments: groups of commands, examples, fields of `--json`,
//! and tips for guessed commands.

mod tips;

use std::fmt::Write;

use clap::{Command, CommandFactory};

use crate::arguments::Arguments;

pub(crate) use tips::with_tips;

/// Command lines, one per line. Each is shown in the help of the command that it runs.
const EXAMPLES: &str = include_str!("help/examples.txt");

/// Paragraphs on the output of `--json`. The first line of each lists its commands, without `cairn admin`.
const JSON_FIELDS: &str = include_str!("help/json-fields.txt");

/// Longest example that is shown on one line. With its indentation, it fits into 80 columns.
const EXAMPLE_LEN_MAX: usize = 78;

/// Headings of `cairn admin --help`, each with its commands.
#[rustfmt::skip]
pub(crate) const GROUPS: &[(&str, &[&str])] = &[
    ("Everyday commands", &["status", "watch", "bucket", "grant", "revoke", "access", "user", "disk", "capacity", "config"]),
    ("Load, slow requests and logs", &["top", "requests", "trace", "activity", "log-level"]),
    ("Access", &["access-key", "explain", "iam", "account", "provision", "rotate"]),
    ("Objects", &["key", "storage-class", "convert", "events", "replication", "import", "rewind"]),
    ("Checks and recovery", &[
        "alerts", "repair", "scrub", "census", "fsck", "what-if", "backup", "restore-metadata", "accept-place",
        "collector", "clock",
    ]),
    ("Clusters", &["node", "rebalance", "ca", "metadata-group", "placement-group"]),
    ("Test servers", &["reset", "faults"]),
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
    let header = *command.get_styles().get_header();
    let examples = (!text.is_empty()).then(|| format!("{header}Examples:{header:#}{text}"));
    let command = match json_fields(path) {
        Some(fields) => {
            let fields = format!("{header}With --json:{header:#}\n{fields}");
            let parts: Vec<_> = examples.iter().cloned().chain([fields]).collect();
            command.after_long_help(parts.join("\n\n"))
        }
        None => command,
    };
    match examples {
        Some(examples) => command.after_help(examples),
        None => command,
    }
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
        .after_help("A noun alone, such as `disk`, shows its state. `cairn admin COMMAND --help` shows verbs, options and examples.")
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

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
    fn noun_alone_runs_its_default_verb() {
        let needs_verb = ["cairn admin iam", "cairn admin ca", "cairn admin what-if"];
        for (path, noun) in descendants(&command(), "cairn") {
            if path != "cairn admin" && noun.has_subcommands() && !needs_verb.contains(&&*path) {
                assert!(parse(&path).is_ok(), "{path}");
            }
        }
    }
}
