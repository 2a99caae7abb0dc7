//! Server side of `cairn admin fsck --give-up`.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::ChangeError;
use cairn_census::GivenUp;
use cairn_cluster_client::Blobs;
use cairn_types::id::{BlobId, GroupId};
use serde::{Deserialize, Serialize};

use crate::commands::Admin;

/// Path of the endpoint that takes a [`GiveUpRequest`]. The request may be repeated.
pub const PATH: &str = "/admin/v1/give-up";

/// Number of blobs per query.
const PAGE_LEN: usize = 500;

/// Request to give up lost blobs. It has no effect on a blob while that is readable.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GiveUpRequest {
    /// Ids, as `cairn admin fsck` lists them.
    pub blobs: BTreeSet<String>,
}

/// Adds blobs to the record, and removes those that no version refers to any more.
pub(crate) async fn run(admin: &Admin, request: GiveUpRequest) -> Result<(), ChangeError> {
    let manager = &admin.manager;
    let record = GivenUp::load(&manager.meta).await?;
    let mut by_group: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
    for text in &record.blobs {
        if let Ok(blob) = BlobId::parse(text) {
            by_group.entry(blob.group()).or_default().push(blob);
        }
    }
    let blobs = Blobs::new(manager.meta.clone());
    let mut deleted = BTreeSet::new();
    for group in &manager.layout().await?.topology().data_groups {
        let of_group = by_group.remove(group).unwrap_or_default();
        for page in of_group.chunks(PAGE_LEN) {
            let unreferenced = blobs.unreferenced(*group, page).await?;
            deleted.extend(unreferenced.iter().map(ToString::to_string));
        }
    }
    let fits = GivenUp::change(&manager.meta, |record| {
        let mut all: BTreeSet<String> = record.blobs.difference(&deleted).cloned().collect();
        all.extend(request.blobs.iter().cloned());
        let fits = all.len() <= GivenUp::LEN_MAX;
        if fits {
            record.blobs = all;
        }
        fits
    })
    .await?;
    if !fits {
        return Err(ChangeError::Refused(format!(
            "at most {} objects or parts can be given up: delete those without a lock instead",
            GivenUp::LEN_MAX
        )));
    }
    tracing::info!(blobs = request.blobs.len(), "gave up lost objects");
    Ok(())
}
