//! `cairn admin provision`.

use std::path::Path;

use anyhow::{Context, Result, bail};
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::printable;
use cairn_provisioning::api::{
    APPLY_PATH, APPLY_WITHOUT_LOSSES_PATH, ApplyRequest, BARRIER_PATH, CHECK_PATH, PREVIEW_PATH,
};
use cairn_provisioning::{Effect, EntryPreview, Plan, Provisioned};
use cairn_s3::dialect::Dialect;
use serde::Serialize;

use super::consent::Consent;
use super::{Cli, block_on, report_line};

const QUESTION: &str = "The changes that need consent cannot be undone. All others are made in any case, unless you \
                        press Ctrl-C. Make these too?";

/// Result of one entry with the settings that it has changed, in the format of `--json`.
#[derive(Serialize)]
struct AppliedEntry {
    #[serde(flatten)]
    result: Provisioned,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changes: Vec<String>,
}

/// Checks a provisioning file against the cluster, and then applies its entries in order. The server refuses each
/// loss without consent, so the question about those of the preview comes before the first change.
pub(super) fn run(cli: &Cli, file: &Path, consent: Consent) -> Result<()> {
    // The cluster's dialect is not available here. The file is read with the more lenient one, and the server
    // checks it again with its own.
    let plan = Plan::read(&[file.to_owned()], &[], Dialect::Ceph)?;
    for warning in &plan.warnings {
        report_line(&format!("cairn: warning: {warning}"));
    }
    if plan.declarations.is_empty() {
        let text = || {
            format!(
                "{} has no entries, so there is nothing to change",
                file.display()
            )
        };
        return cli.print(&plan.declarations, text);
    }
    let previews = block_on(check_and_preview(cli, &plan))??;
    if consent.dry_run {
        return cli.print(&previews, || {
            let lines: String = previews.iter().map(preview_text).collect();
            lines + "nothing was changed: run the command without --dry-run to apply the file"
        });
    }
    let has_losses = previews.iter().any(|preview| !preview.losses.is_empty());
    // All changes are shown, because a refusal still makes those without losses.
    let changing = previews
        .iter()
        .filter(|preview| preview.effect != Effect::None || !preview.losses.is_empty());
    let changes: String = changing.map(preview_text).collect();
    if has_losses && !consent.is_given(&changes, QUESTION) {
        return apply_without_losses(cli, &plan);
    }
    let mut applied = Vec::new();
    let ended = apply(cli, &plan, previews, consent, &mut applied);
    let text = || -> String {
        let entries = applied.iter();
        entries
            .map(|entry| with_changes(entry.result.done(), &entry.changes))
            .collect()
    };
    if ended.is_err() && !applied.is_empty() {
        report_line(text().trim_end());
    }
    ended?;
    cli.print(&applied, text)
}

/// Fails if the cluster rejects an entry.
async fn check_and_preview(cli: &Cli, plan: &Plan) -> Result<Vec<EntryPreview>> {
    let entries = &plan.declarations;
    if let Some(rejection) = without_change(cli.api.post(CHECK_PATH, entries).await)? {
        bail!(plan.describe(&rejection));
    }
    without_change(cli.api.post(PREVIEW_PATH, entries).await)
}

/// Converts the response of an endpoint that changes nothing.
fn without_change<T>(response: Result<T, CommandError>) -> Result<T> {
    match response {
        Ok(value) => Ok(value),
        Err(CommandError::Unknown { url, reason }) => {
            bail!("no response from {url} ({reason}): nothing was changed");
        }
        Err(error) => Err(error.into()),
    }
}

/// Makes the changes that need no consent, so that no revocation waits for a yes, and then fails with the others.
fn apply_without_losses(cli: &Cli, plan: &Plan) -> Result<()> {
    let request = cli
        .api
        .post_slow(APPLY_WITHOUT_LOSSES_PATH, &plan.declarations);
    let left_out: Vec<String> = block_on(request)??;
    for change in &left_out {
        report_line(&format!("left out: {}", printable::line(change)));
    }
    bail!(
        "only the changes that need no consent were made: for the others, repeat the command with --yes"
    )
}

/// Applies the entries, and adds each result to `applied`, which is therefore complete after a failure too.
fn apply(
    cli: &Cli,
    plan: &Plan,
    previews: Vec<EntryPreview>,
    consent: Consent,
    applied: &mut Vec<AppliedEntry>,
) -> Result<()> {
    let mut previews = previews.into_iter();
    for entry in &plan.declarations {
        let preview = previews.next();
        let is_agreed = preview
            .as_ref()
            .is_some_and(|preview| !preview.losses.is_empty());
        let yes = consent.yes || is_agreed;
        let done = Consent { yes, ..consent }.send(|yes| {
            let entry = entry.clone();
            block_on(cli.api.post(APPLY_PATH, &ApplyRequest { entry, yes }))
        });
        let result: Provisioned =
            done.with_context(|| format!("cannot provision {}", entry.subject()))?;
        let preview = preview.filter(|_| result.is_changed());
        let changes = preview.map_or_default(|preview| preview.changes);
        applied.push(AppliedEntry { result, changes });
    }
    if applied.iter().any(|entry| entry.result.needs_barrier())
        && let Err(error) = block_on(cli.api.get::<()>(BARRIER_PATH))?
    {
        bail!("all entries are applied, but may take two seconds to reach all gateways: {error}");
    }
    Ok(())
}

fn preview_text(preview: &EntryPreview) -> String {
    let subject = &preview.subject;
    let head = match preview.effect {
        Effect::Create => format!("would create {subject}"),
        Effect::Update => format!("would update {subject}"),
        Effect::Delete => format!("would delete {subject}"),
        Effect::None => format!("{subject} needs no change"),
    };
    let losses = preview.losses.iter();
    let mut lines = preview.changes.clone();
    lines.extend(losses.map(|loss| format!("needs consent: {loss}")));
    with_changes(&head, &lines)
}

/// Returns the lines of an entry, with its changes indented below `head`.
fn with_changes(head: &str, changes: &[String]) -> String {
    let mut text = format!("{head}\n");
    for change in changes {
        text.extend(["  ", &printable::line(change), "\n"]);
    }
    text
}
