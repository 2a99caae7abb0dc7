//! Parts of the manual's reference that only the program can list. `xtask docs` puts them into the pages.

use std::fmt::Write;

use cairn_admin_api::status::findings_markdown;
use clap::{Arg, ArgAction, Command, CommandFactory, ValueEnum};

use crate::arguments::Arguments;
use crate::help::GROUPS;

/// Generated part of a page in the manual's reference.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum ReferencePart {
    /// Every command with its purpose and options.
    Commands,
    /// Every kind of problem and warning with its cure.
    Findings,
    /// Every setting with its default.
    Settings,
}

impl ReferencePart {
    /// Formats the part as Markdown, without wrapping lines.
    pub(super) fn markdown(self) -> String {
        match self {
            Self::Commands => commands(),
            Self::Findings => findings_markdown(),
            Self::Settings => settings(),
        }
    }
}

fn settings() -> String {
    let mut text = String::new();
    for (name, default) in cairn_config::documented_defaults() {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{name}: {default}");
    }
    text
}

/// Formats a table for each group of commands.
fn commands() -> String {
    let cairn = Arguments::command();
    let (admin, others): (Vec<&Command>, Vec<&Command>) = cairn
        .get_subcommands()
        .partition(|command| command.get_name() == "admin");
    let mut text = section("Servers and tools", "cairn", &others);
    for (heading, names) in GROUPS {
        let members: Vec<&Command> = names
            .iter()
            .filter_map(|name| admin.first()?.find_subcommand(name))
            .collect();
        text.push_str(&section(heading, "cairn admin", &members));
    }
    text
}

/// Formats the table of some commands below `parent`, such as `cairn admin`.
fn section(heading: &str, parent: &str, commands: &[&Command]) -> String {
    let mut text = format!("## {heading}\n\n| command | purpose | options |\n|---|---|---|\n");
    for command in commands {
        push_rows(&mut text, parent, command);
    }
    text + "\n"
}

/// Appends the rows of a command and of all commands below it, without the hidden ones.
fn push_rows(text: &mut String, parent: &str, command: &Command) {
    if command.is_hide_set() {
        return;
    }
    let path = format!("{parent} {}", command.get_name());
    let mut usage = vec![path.clone()];
    let mut options = Vec::new();
    for argument in command.get_arguments() {
        match argument.get_long() {
            _ if argument.is_hide_set() => {}
            Some(name) => options.push(format!("`--{name}`")),
            None => usage.push(placeholder(argument)),
        }
    }
    let purpose = command.get_about().map(ToString::to_string);
    let cells = [
        format!("`{}`", usage.join(" ")),
        purpose.unwrap_or_default(),
        options.join(" "),
    ];
    let cells = cells.map(|cell| cell.replace('|', "\\|"));
    // Writing to a string cannot fail.
    let _ = writeln!(text, "| {} |", cells.join(" | "));
    for child in command.get_subcommands() {
        push_rows(text, &path, child);
    }
}

/// Formats a positional argument, such as `BUCKET` or `[DISK…]`.
fn placeholder(argument: &Arg) -> String {
    let names = argument.get_value_names().unwrap_or_default();
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    let mut text = names.join(" ");
    if matches!(argument.get_action(), ArgAction::Append) {
        text.push('…');
    }
    if argument.is_required_set() {
        text
    } else {
        format!("[{text}]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_the_reference_are_current() {
        let commands = include_str!("../../../../docs/reference/commands.md");
        let findings = include_str!("../../../../docs/reference/findings.md");
        for (part, name, page) in [
            (ReferencePart::Commands, "commands", commands),
            (ReferencePart::Findings, "findings", findings),
        ] {
            let (_, rest) = page.split_once(&format!("<!-- {name}:begin -->")).unwrap();
            let (written, _) = rest.split_once(&format!("<!-- {name}:end -->")).unwrap();
            let current = part.markdown();
            assert!(
                written.split_whitespace().eq(current.split_whitespace()),
                "the page of the {name} is out of date: run `make docs`"
            );
        }
    }

    #[test]
    fn row_has_the_arguments_and_the_visible_options() {
        let disks = Arg::new("disks").value_name("DISK");
        let command = Command::new("drain")
            .about("Empty disks")
            .arg(Arg::new("node").value_name("NODE|HOST").required(true))
            .arg(disks.action(ArgAction::Append))
            .arg(Arg::new("wait").long("wait"))
            .arg(Arg::new("old").long("old").hide(true))
            .subcommand(Command::new("inner").hide(true));
        let mut text = String::new();

        push_rows(&mut text, "cairn", &command);

        assert_eq!(
            text,
            "| `cairn drain NODE\\|HOST [DISK…]` | Empty disks | `--wait` |\n"
        );
    }
}
