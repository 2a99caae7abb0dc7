//! `cairn salvage`: rebuilds damaged metadata that no other copy can replace.

use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};
use cairn_meta::{Salvage, SalvageReport};
use cairn_runtime::SystemClock;

/// Last lines after a salvage that has begun a new history.
const QUIET: &str = "\
The store may have gone back in time, so it is quiet: it expires nothing, and holds back replication,
events, imports, cold tiers and backups. Check its objects, and then run `cairn admin promote`.
";

/// Risks that the operator has accepted.
#[derive(Debug, Clone, Copy)]
pub struct Consent {
    /// Whether changes may be lost: `--accept-loss`.
    pub accepts_loss: bool,
    /// Whether the other voters are given up: `--only-copy`.
    pub is_only_copy: bool,
}

/// Rebuilds the metadata in `dir`, and installs the result. Returns the lines for the operator.
///
/// # Errors
/// When the files cannot be rebuilt or moved, or the result needs a consent that is lacking.
pub fn run(dir: &Path, consent: Consent) -> Result<String> {
    let salvage = Salvage::prepare(dir)
        .with_context(|| format!("cannot salvage {}, which is unchanged", dir.display()))?;
    let report = salvage.report();
    if report.had_other_voters && !consent.is_only_copy {
        bail!(
            "nothing was changed: the metadata has other copies. If a majority of all copies is intact, this one \
             is replaced at its next start. If a majority is lost for good, see --only-copy in `cairn salvage --help`"
        );
    }
    if let Some(loss) = loss(report)
        && !consent.accepts_loss
    {
        bail!(
            "nothing was changed: {loss}. The backup may have them: see `cairn recover --help`. \
             To continue without them, first copy all data \
             directories to a safe place, then add --accept-loss"
        );
    }
    let summary = summary(report);
    let may_go_back = report.had_other_voters || loss(report).is_some();
    if may_go_back {
        let begun = salvage.begin_history(SystemClock::shared().now());
        begun.with_context(|| format!("cannot salvage {}, which is unchanged", dir.display()))?;
    }
    let aside = salvage
        .install()
        .with_context(|| format!("move the rebuilt files into {}", dir.display()))?;
    Ok(format!(
        "{summary}\nThe original files are in {}. Start the server again.\n{}",
        aside.display(),
        if may_go_back { QUIET } else { "" }
    ))
}

/// Adds recovery advice to an error about damaged metadata that cannot be restored from other copies.
pub fn with_advice(error: &anyhow::Error) -> anyhow::Error {
    anyhow!(
        "{error:#}. Keep this directory: too few other copies are available to replace it. Start with the other \
         copies if there are any; otherwise run `cairn recover`, or for a cluster `cairn-cluster recover`, which \
         keeps the original files"
    )
}

/// Warns that metadata with known damage is in use.
pub fn warn_of_damage(dir: &Path, reason: &str) {
    tracing::warn!(dir = %dir.display(), reason, "using damaged metadata, because too few other copies are available; see `cairn recover --help`");
}

/// Describes the missing changes, if there are any.
fn loss(report: &SalvageReport) -> Option<String> {
    match report.lost_changes {
        _ if report.is_loss_unknown => {
            Some("an unknown number of the newest changes cannot be recovered".to_owned())
        }
        0 => None,
        count => Some(format!("{count} of the newest changes cannot be recovered")),
    }
}

fn summary(report: &SalvageReport) -> String {
    let mut lines = Vec::new();
    for (file, offset) in &report.corrected_bits {
        lines.push(format!(
            "Corrected a flipped bit at byte {offset} of {}.",
            file.display()
        ));
    }
    for reason in &report.remaining_damage {
        lines.push(format!("Still damaged: {reason}"));
    }
    if !report.remaining_damage.is_empty() {
        lines.push(
            "Requests for the damaged rows fail. To get them back from the backup, see `cairn admin restore-metadata --help`."
                .to_owned(),
        );
    }
    let outcome = loss(report).unwrap_or_else(|| "all changes in its log are applied".to_owned());
    lines.push(format!("Rebuilt the metadata: {outcome}."));
    lines.join("\n")
}
