//! An operator's consent to a change that cannot be undone, after a preview.

use std::io::{self, IsTerminal};

use anyhow::{Result, bail, ensure};
use cairn_admin_api::ErrorCode;
use cairn_admin_api::peer::CommandError;
use clap::Args;

use super::report_line;

/// Options of a command that shows its consequences first.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct Consent {
    /// Only show what would happen.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Go on without a confirmation. Without a terminal, this replaces the answer wherever one is needed.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) yes: bool,
}

impl Consent {
    /// Shows the preview on standard error, and fails unless the operator agrees. With `--yes`, does nothing.
    pub(super) fn require(self, preview: &str) -> Result<()> {
        if self.yes {
            return Ok(());
        }
        confirm(preview, "This cannot be undone. Go on?")
    }

    /// Like `require`, for a command that has something to do without the consent too.
    pub(super) fn is_given(self, preview: &str, question: &str) -> bool {
        self.yes || confirm(preview, question).is_ok()
    }

    /// Calls `attempt` without consent. If the server lists consequences, shows them, and calls it again once the
    /// operator agrees, or at once with `--yes`. So during an upgrade, a server of the previous release never gets
    /// the unknown field.
    pub(super) fn send<T>(
        self,
        mut attempt: impl FnMut(bool) -> Result<Result<T, CommandError>>,
    ) -> Result<T> {
        match attempt(false)? {
            Err(CommandError::Refused {
                code: Some(ErrorCode::Unconfirmed),
                text,
                ..
            }) => {
                if !self.yes {
                    confirm(&text, "Go on?")?;
                }
                Ok(attempt(true)??)
            }
            response => Ok(response?),
        }
    }
}

/// Like [`Consent::send`], for a request that has the operator's `--yes` already.
pub(super) fn send<T>(attempt: impl FnMut(bool) -> Result<Result<T, CommandError>>) -> Result<T> {
    Consent::default().send(attempt)
}

/// Shows the preview on standard error, and fails unless somebody at the terminal agrees.
fn confirm(preview: &str, question: &str) -> Result<()> {
    for line in preview.lines() {
        report_line(line);
    }
    if !is_interactive() {
        bail!("nothing was changed: to go on, repeat the command with --yes");
    }
    prompt(question)
}

pub(super) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Shows a question in the terminal, and fails unless the answer is yes.
pub(super) fn prompt(question: &str) -> Result<()> {
    report_line(&format!("{question} Type yes or no."));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    let is_agreed = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
    ensure!(is_agreed, "nothing was changed");
    Ok(())
}

/// Shows a preview, and waits for the operator's decision, for a command that has `--yes` but no `--dry-run`.
///
/// # Errors
/// When the operator does not agree, or there is neither a terminal nor `--yes`.
pub fn require_consent(yes: bool, preview: &str) -> Result<()> {
    let dry_run = false;
    Consent { dry_run, yes }.require(preview)
}
