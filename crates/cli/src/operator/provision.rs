//! `cairn admin provision`.

use std::path::Path;

use anyhow::{Context, Result, bail};
use cairn_admin_api::peer::CommandError;
use cairn_provisioning::api::{APPLY_PATH, APPLY_USER_PATH, BARRIER_PATH, CHECK_PATH};
use cairn_provisioning::declaration::Declaration;
use cairn_provisioning::{Plan, Provisioned};
use cairn_s3::dialect::Dialect;
use http::StatusCode;

use super::{Cli, block_on, report_line};

/// Checks a provisioning file against the cluster, and then applies its entries in order.
pub(super) fn run(cli: &Cli, file: &Path) -> Result<()> {
    // The cluster's dialect is not available here. The file is read with the more lenient one, and the server
    // checks it again with its own.
    let plan = Plan::read(&[file.to_owned()], &[], Dialect::Ceph)?;
    for warning in &plan.warnings {
        report_line(&format!("cairn: warning: {warning}"));
    }
    let results = block_on(apply(cli, &plan))??;
    cli.print(&results, || {
        let lines: Vec<&str> = results.iter().map(Provisioned::done).collect();
        lines.join("\n")
    })
}

async fn apply(cli: &Cli, plan: &Plan) -> Result<Vec<Provisioned>> {
    let entries = &plan.declarations;
    if entries.is_empty() {
        return Ok(Vec::new());
    }
    match cli.api.change(CHECK_PATH, entries).await {
        Ok(None) => {}
        Ok(Some(rejection)) => bail!(plan.describe(&rejection)),
        // A server of an earlier release does not have the check, but it can provision users.
        Err(CommandError::Refused {
            status: StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED,
            ..
        }) => {
            if !entries
                .iter()
                .all(|entry| matches!(entry, Declaration::User(_)))
            {
                bail!(
                    "the server runs an earlier release, which can only create and update users: upgrade it first"
                );
            }
        }
        Err(CommandError::Unknown { url, reason }) => {
            bail!("no response from {url} ({reason}): nothing was changed");
        }
        Err(error) => return Err(error.into()),
    }
    let mut results = Vec::new();
    for entry in entries {
        let done = match entry {
            // Servers of earlier releases have only this endpoint.
            Declaration::User(spec) => cli.api.change(APPLY_USER_PATH, spec).await,
            _ => cli.api.change(APPLY_PATH, entry).await,
        };
        results.push(done.with_context(|| format!("cannot provision {}", entry.subject()))?);
    }
    if results.iter().any(Provisioned::needs_barrier) {
        match cli.api.get(BARRIER_PATH).await {
            // A server of an earlier release has no barrier.
            Ok(())
            | Err(CommandError::Refused {
                status: StatusCode::NOT_FOUND,
                ..
            }) => {}
            Err(error) => bail!(
                "all entries are applied, but may take two seconds to reach all gateways: {error}"
            ),
        }
    }
    Ok(results)
}
