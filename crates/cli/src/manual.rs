//! Manual pages, shell completions and the manual's reference, generated from the program's own definitions.

mod reference;

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Command, ValueHint};
use clap_complete::Shell;

use crate::help;
use crate::text::write_stdout;

pub use reference::ReferencePart;

/// Words in the names of values that may be paths, although their type is text.
const PATH_NAMES: [&str; 5] = ["DIR", "DISK", "FILE", "PATH", "PLACE"];

/// Runs `cairn manpage`: writes `cairn.1`, and one page for each subcommand, into `directory`.
///
/// # Errors
/// When a file cannot be written.
pub fn write_pages(directory: &Path) -> Result<ExitCode> {
    fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(help::command(), directory))
        .with_context(|| format!("cannot write the manual pages into {}", directory.display()))?;
    Ok(ExitCode::SUCCESS)
}

/// Runs `cairn reference`: prints a generated part of the manual as Markdown.
///
/// # Errors
/// When standard output cannot be written.
pub fn print_reference(part: ReferencePart) -> Result<ExitCode> {
    write_stdout(part.markdown())?;
    Ok(ExitCode::SUCCESS)
}

/// Runs `cairn completions`: prints the completion script for a shell.
///
/// # Errors
/// When standard output cannot be written.
pub fn print_completions(shell: Shell) -> Result<ExitCode> {
    // The script is buffered, because the generator panics if a write fails.
    let mut script = Vec::new();
    let mut command = with_value_hints(help::command());
    clap_complete::generate(shell, &mut command, "cairn", &mut script);
    write_stdout(String::from_utf8(script)?)?;
    Ok(ExitCode::SUCCESS)
}

/// Marks the values that are not paths, for which the scripts would otherwise offer file names.
fn with_value_hints(command: Command) -> Command {
    let marked = command.mut_args(|argument| {
        let names = argument.get_value_names().unwrap_or_default();
        let is_path = |name: &str| {
            name.split(|one: char| !one.is_alphabetic())
                .any(|word| PATH_NAMES.contains(&word))
        };
        if argument.get_action().takes_values()
            && argument.get_value_hint() == ValueHint::Unknown
            && !names.iter().any(|name| is_path(name))
        {
            argument.value_hint(ValueHint::Other)
        } else {
            argument
        }
    });
    marked.mut_subcommands(with_value_hints)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_are_completed_with_file_names() {
        let cairn = with_value_hints(help::command());
        let hint = |path: &[&str], id: &str| {
            let find = |parent: &Command, name| parent.find_subcommand(name).unwrap().clone();
            let command = path
                .iter()
                .fold(cairn.clone(), |parent, name| find(&parent, *name));
            let mut arguments = command.get_arguments();
            arguments
                .find(|one| one.get_id() == id)
                .unwrap()
                .get_value_hint()
        };
        let publish = ["admin", "bucket", "publish"];
        assert_eq!(hint(&publish, "index"), ValueHint::Other);
        assert_eq!(hint(&publish, "from"), ValueHint::AnyPath);
        cairn.clone().debug_assert();
    }
}
