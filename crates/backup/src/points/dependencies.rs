//! Master keys and imports that the running server depends on, and their comparison with a point.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use cairn_cluster_client::{Accounts, Buckets, MetaClient};
use cairn_crypto::KeyRing;
use cairn_import::{Job, Phase};
use cairn_master_key::{ClusterKeyList, secret_counts};
use futures::TryStreamExt;

use crate::archive::point::{Dependencies, Point};

/// Reads the present dependencies. Cost: all accounts, and the settings of all buckets.
pub(crate) async fn read(meta: &MetaClient, ring: &KeyRing) -> Result<Dependencies> {
    let identities = Accounts::new(meta.clone()).fetch().await;
    let identities = identities.context("read the access keys")?;
    let cluster_keys = ClusterKeyList::new(meta.clone()).refresh().await;
    let cluster_keys = cluster_keys.context("read the cluster keys")?;
    let sealing = secret_counts(&identities, &cluster_keys).into_keys();
    let keys = sealing.chain(ring.ids().first().copied());
    let mut dependencies = Dependencies {
        master_keys: keys.map(|id| id.to_string()).collect(),
        ..Dependencies::default()
    };
    let buckets = Buckets::new(meta.clone());
    let mut all = buckets.all_settings(None);
    while let Some(one) = all.try_next().await.context("read the buckets")? {
        // A malformed job must not stop the backup. The import reports it.
        let Ok(Some(job)) = Job::of(&one.settings) else {
            continue;
        };
        let bucket = one.bucket.name.to_string();
        match job.phase {
            Phase::Copying | Phase::Switched | Phase::Detaching => {
                dependencies.open_imports.insert(bucket);
            }
            Phase::Finished => {
                dependencies.finished_imports.insert(bucket, job.started_ms);
            }
            Phase::Cancelled => {}
        }
    }
    Ok(dependencies)
}

/// Returns the buckets whose imports have ended only after the point.
pub(crate) fn unsaved_imports(point: &Point, present: &Dependencies) -> Vec<String> {
    let Some(saved) = &point.dependencies else {
        return Vec::new();
    };
    let finished = present.finished_imports.iter();
    finished
        .filter(|(bucket, start)| saved.finished_imports.get(*bucket) != Some(start))
        .map(|(bucket, _)| bucket.clone())
        .collect()
}

/// Whether no rotation is under way, and the point needs a master key that the server no longer needs.
pub(crate) fn needs_retired_key(point: &Point, present: &Dependencies, ring: &KeyRing) -> bool {
    let older: BTreeSet<_> = ring.ids().iter().skip(1).map(ToString::to_string).collect();
    present.master_keys.is_disjoint(&older) && !point.master_keys().is_subset(&present.master_keys)
}

/// Returns the master keys that the running server needs and lacks. No backup can do without them, and they have
/// findings of their own.
pub(crate) fn lost_keys(present: &Dependencies, ring: &KeyRing) -> BTreeSet<String> {
    let loaded: BTreeSet<_> = ring.ids().iter().map(ToString::to_string).collect();
    &present.master_keys - &loaded
}
