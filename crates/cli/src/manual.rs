//! Manual pages and shell completions, generated from the definition of the command line.

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap_complete::Shell;

use crate::help;
use crate::text::write_stdout;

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

/// Runs `cairn completions`: prints the completion script for a shell.
///
/// # Errors
/// When standard output cannot be written.
pub fn print_completions(shell: Shell) -> Result<ExitCode> {
    // The script is buffered, because the generator panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut help::command(), "cairn", &mut script);
    write_stdout(String::from_utf8(script)?)?;
    Ok(ExitCode::SUCCESS)
}
