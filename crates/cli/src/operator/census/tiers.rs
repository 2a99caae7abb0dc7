//! Comparison of the cold tiers for `cairn admin fsck`, and the line that describes a tier there and in the scrub.

use anyhow::Result;
use cairn_admin::census::tiers::{ComparisonRequest, ComparisonState, PATH};
use cairn_admin_api::units::{Size, counted};
use cairn_census::tiers::TierCounts;

use crate::operator::Cli;
use crate::operator::progress::{Progress, Unit};
use crate::operator::steps::Driver;

/// Has the tiers that are in use compared with the metadata, and returns their totals.
pub(super) fn compare(cli: &Cli) -> Result<Vec<TierCounts>> {
    let mut request = ComparisonRequest::default();
    let step = async || {
        let state = cli.api.post(PATH, &request).await?;
        if let ComparisonState::Pending(number) = state {
            request.number = Some(number);
        }
        Ok(state)
    };
    let progress = |state: &ComparisonState| {
        matches!(state, ComparisonState::Pending(_))
            .then(|| Progress::left(1, Unit::Items("steps"), "listing the cold tiers"))
    };
    Ok(match Driver::new("fsck").run(step, progress)?.last {
        ComparisonState::Finished(tiers) => tiers,
        ComparisonState::Pending(_) => Vec::new(),
    })
}

/// Describes the totals of a tier in one line.
pub(in crate::operator) fn line(counts: &TierCounts) -> String {
    let versions = counted(counts.versions, "archived version");
    let mut parts = vec![format!("{versions} ({})", Size(counts.bytes))];
    if counts.is_whole() && counts.given_up_versions == 0 {
        parts.push("none missing".to_owned());
    }
    if counts.lost.versions > 0 {
        parts.push(format!("{} missing or damaged", counts.lost.versions));
    }
    if counts.given_up_versions > 0 {
        parts.push(format!("{} lost and given up", counts.given_up_versions));
    }
    if counts.offline_versions > 0 {
        let count = counts.offline_versions;
        parts.push(format!("{count} in the server's own archive"));
    }
    if let Some(error) = &counts.error {
        parts.push(format!("not compared: {error}"));
    } else if counts.unreferenced_copies > 0 {
        let objects = counted(counts.unreferenced_copies, "object");
        let bytes = Size(counts.unreferenced_bytes);
        parts.push(format!("{objects} without a version ({bytes})"));
    }
    format!("tier {}: {}", counts.tier, parts.join(", "))
}
