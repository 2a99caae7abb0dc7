//! Stores the cluster keys, which seal data keys. Neither a key nor a version of one is ever removed.

use cairn_types::encryption::{ClusterKey, KeyVersion};
use cairn_types::namespace::{Refusal, RootReply};

use super::context::CommandContext;
use super::limits::require;
use super::topology;
use crate::error::Error;
use crate::key;
use crate::record::cluster::ClusterKeyRow;

/// Creates a key, or replaces its previous revision.
pub(super) fn put(context: &mut CommandContext<'_>, new: &ClusterKey) -> Result<RootReply, Error> {
    let mut cluster = topology::cluster(context)?;
    check_limits(new)?;
    let row_key = key::root::cluster_key(&new.name);
    let stored = context.get(&row_key)?;
    let revision = stored.as_ref().map_or(0, |row| row.0.revision);
    if revision.checked_add(1) != Some(new.revision) {
        return Err(Refusal::PreconditionFailed.into());
    }
    if let Some(ClusterKeyRow(old)) = stored {
        let keeps_versions = new.versions.len() >= old.versions.len();
        require(keeps_versions, "versions of a key cannot be removed")?;
    } else {
        let count = usize::try_from(cluster.cluster_key_count);
        let has_room = count.is_ok_and(|count| count < ClusterKey::COUNT_MAX);
        require(has_room, "a cluster can have at most 10000 keys")?;
        cluster.cluster_key_count += 1;
        context.put(key::root::cluster(), &cluster);
    }
    context.put(row_key, &ClusterKeyRow(new.clone()));
    Ok(RootReply::Done)
}

fn check_limits(key: &ClusterKey) -> Result<(), Refusal> {
    let is_valid = (1..=ClusterKey::NAME_LEN_MAX).contains(&key.name.len());
    require(is_valid, "the name of a key must have 1 to 128 bytes")?;
    let is_valid = (1..=ClusterKey::VERSIONS_MAX).contains(&key.versions.len());
    require(is_valid, "a key must have 1 to 1000 versions")?;
    let mut lens = key.versions.iter().map(|version| version.sealed.len());
    let is_valid = lens.all(|len| (1..=KeyVersion::SEALED_LEN_MAX).contains(&len));
    require(is_valid, "sealed key material must have 1 to 128 bytes")
}
