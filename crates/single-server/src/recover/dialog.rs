//! Prints proposals, reads the operator's answers, and collects the result for `--json`.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use anyhow::Result;
use cairn_admin_api::status::Finding;
use cairn_admin_api::units::Time;
use cairn_cli::arguments::RecoverArguments;
use cairn_cli::operator::{print, report_line};
use cairn_startup::restore;
use serde::Serialize;

/// Exit code if something is left to do.
const EXIT_OPEN: u8 = 2;

/// Change for which the operator's consent is needed.
#[derive(Debug, Default, Serialize)]
pub(super) struct Proposal {
    /// Name for scripts.
    pub(super) way: &'static str,
    /// Sentences on what has happened.
    pub(super) findings: Vec<String>,
    pub(super) steps: Vec<String>,
    pub(super) losses: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Time in milliseconds since 1970 up to which all acknowledged changes are kept; `None` if no time is lost.
    pub(super) until_ms: Option<u64>,
    pub(super) is_agreed: bool,
}

/// Step that only the operator can take.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum Need {
    /// The disk of a directory, or an empty one in its place, has to be mounted.
    Disk { path: String },
    /// The operator's copy of the master key is needed.
    MasterKey,
    /// The place of a backup of this store has to be named.
    Backup,
    /// The server has to stop, so that its files can be examined.
    Stop,
    /// The server has to restart, so that it tries a failed disk again.
    Restart,
}

/// Output of `--json`.
#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    proposals: Vec<Proposal>,
    /// Files and folders with what was replaced.
    kept: Vec<String>,
    /// Work that is left for the operator.
    open: Vec<String>,
    /// Steps that only the operator can take, for scripts. The text describes them too.
    pub(super) needs: Vec<Need>,
    /// Problems and warnings of a running store to which nothing was done.
    pub(super) findings: Vec<Finding>,
    /// Whether the store is known to be the real one; `None` if it has not run.
    pub(super) is_real: Option<bool>,
    /// Number of versions that cannot be read; `None` if they were not counted.
    pub(super) unreadable_versions: Option<u64>,
}

/// Conversation of one run.
pub(super) struct Dialog<'a> {
    pub(super) arguments: &'a RecoverArguments,
    pub(super) report: Report,
}

impl Proposal {
    pub(super) fn named(way: &'static str) -> Self {
        Self {
            way,
            ..Self::default()
        }
    }

    pub(super) fn new(way: &'static str, step: &str) -> Self {
        Self {
            steps: vec![step.to_owned()],
            ..Self::named(way)
        }
    }

    /// Adds the loss of the changes after a time in milliseconds since 1970.
    pub(super) fn going_back_to(mut self, until_ms: u64) -> Self {
        self.until_ms = Some(until_ms);
        self.losses.push(format!(
            "Any changes after {}: later uploads are gone, and objects and keys that were deleted later are back.",
            Time(until_ms)
        ));
        self
    }

    fn text(&self) -> String {
        let section =
            |heading: &str, lines: &[String]| format!("{heading}:\n  {}", lines.join("\n  "));
        let mut parts = vec![
            section("What has happened", &self.findings),
            section("What to do", &self.steps),
        ];
        parts.push(if self.losses.is_empty() {
            "This loses nothing.".to_owned()
        } else {
            section("What this loses", &self.losses)
        });
        parts.extend(
            self.warnings
                .iter()
                .map(|warning| format!("Warning: {warning}")),
        );
        parts.join("\n")
    }
}

impl<'a> Dialog<'a> {
    pub(super) fn new(arguments: &'a RecoverArguments) -> Self {
        let report = Report::default();
        Self { arguments, report }
    }

    /// Returns the function that prints lines for people. With `--json`, they go to standard error.
    pub(super) fn printer(arguments: &RecoverArguments) -> fn(&str) {
        if arguments.json {
            report_line
        } else {
            restore::print
        }
    }

    pub(super) fn show(&self, text: &str) {
        Self::printer(self.arguments)(text);
    }

    /// Shows a proposal, and returns whether the operator agrees. After a first yes, only a loss needs another.
    pub(super) fn propose(&mut self, mut proposal: Proposal) -> Result<bool> {
        self.show(&proposal.text());
        let is_implied =
            self.arguments.yes || (proposal.losses.is_empty() && self.agreed_count() > 0);
        proposal.is_agreed = !self.arguments.dry_run && (is_implied || self.confirm("Go on?")?);
        let is_agreed = proposal.is_agreed;
        self.report.proposals.push(proposal);
        if !is_agreed {
            self.leave_open(if self.arguments.dry_run {
                "This was not done. To do it, run the command without --dry-run."
            } else {
                "This was not done. To do it, run the command in a terminal, or with --yes."
            });
        }
        Ok(is_agreed)
    }

    /// Returns the number of proposals to which the operator has agreed.
    pub(super) fn agreed_count(&self) -> usize {
        let proposals = self.report.proposals.iter();
        proposals.filter(|proposal| proposal.is_agreed).count()
    }

    /// Returns the answer to a question in a terminal. Elsewhere, the answer is no.
    pub(super) fn confirm(&self, question: &str) -> Result<bool> {
        if self.arguments.json || !io::stdin().is_terminal() {
            return Ok(false);
        }
        loop {
            report_line(&format!("{question} Type yes or no."));
            let mut answer = String::new();
            let len = io::stdin().read_line(&mut answer)?;
            match answer.trim().to_lowercase().as_str() {
                "y" | "yes" => return Ok(true),
                "n" | "no" => return Ok(false),
                _ if len == 0 => return Ok(false),
                _ => {}
            }
        }
    }

    /// Shows work that is left for the operator.
    pub(super) fn leave_open(&mut self, text: &str) {
        self.show(text);
        self.report.open.push(text.to_owned());
    }

    /// Shows the places of the files that were replaced.
    pub(super) fn name_kept(&mut self, paths: Vec<PathBuf>) {
        for path in paths {
            let path = path.display().to_string();
            self.show(&format!("Kept the former files in {path}"));
            self.report.kept.push(path);
        }
    }

    /// Whether there was nothing to propose or to leave open.
    pub(super) fn is_uneventful(&self) -> bool {
        self.report.proposals.is_empty() && self.report.open.is_empty()
    }

    /// Whether no work is left for the operator.
    pub(super) fn is_complete(&self) -> bool {
        self.report.open.is_empty()
    }

    /// Prints the JSON before an error, if it was requested and names what the operator has to supply.
    pub(super) fn print_needs(&self) -> Result<()> {
        if self.arguments.json && !self.report.needs.is_empty() {
            print(true, &self.report, String::new)?;
        }
        Ok(())
    }

    /// Prints the JSON if it was requested, and returns the exit code.
    pub(super) fn finish(self) -> Result<u8> {
        if self.arguments.json {
            print(true, &self.report, String::new)?;
        }
        Ok(if self.is_complete() { 0 } else { EXIT_OPEN })
    }
}
