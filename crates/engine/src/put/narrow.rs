//! Narrow blobs: small blobs with two data shards, so that a read takes two disks instead of `k`.
//!
//! A narrow blob has as many parity shards as the other blobs of its placement group, on a subset of the same
//! members. So it survives every loss that they survive, wherever the members move.

use cairn_runtime::random;
use cairn_types::cluster::Profile;
use cairn_types::encryption::encrypted_len;

use super::body::BodyFormat;
use super::stripe::BlobLength;
use crate::engine::SharedEngine;
use crate::placement::Placement;

/// Returns the stored length up to which the next blob is narrow; 0 if it cannot be. A narrow blob has one stripe.
pub(super) fn len_max(
    shared: &SharedEngine,
    placement: &Placement,
    format: &BodyFormat,
    length: BlobLength,
) -> u64 {
    let limit = shared.config.narrow_len_max;
    let narrow = placement.profile.narrow();
    if limit == 0 || narrow == placement.profile {
        return 0;
    }
    let limit = match format {
        BodyFormat::Plain => limit,
        BodyFormat::Encrypt(..) | BodyFormat::Packages => encrypted_len(limit),
    };
    let limit = limit.min(u64::from(placement.cell_len) * narrow.k() as u64);
    let is_large = matches!(length, BlobLength::Exactly(len) if len > limit);
    if is_large {
        return 0;
    }
    limit
}

/// Returns the shard numbers of a new blob by cell index. `profile` is that of the placement, or its narrow form.
pub(super) fn choose_shards(
    shared: &SharedEngine,
    placement: &Placement,
    profile: Profile,
) -> Vec<u8> {
    let mut shards: Vec<u8> = (0..=u8::MAX).take(placement.profile.width()).collect();
    if profile == placement.profile {
        return shards;
    }
    // Unavailable members are needed only if disks have failed since the group was chosen.
    let is_unavailable =
        |shard: &u8| placement.unavailable.get(usize::from(*shard)) != Some(&false);
    shards.sort_by_key(is_unavailable);
    let available = shards.partition_point(|shard| !is_unavailable(shard));
    shards.truncate(available.max(profile.width()));
    let layout = shared.topology.current();
    shards.sort_by_key(|shard| {
        let node = layout.node_of(*placement.group.members.get(usize::from(*shard))?)?;
        Some((&node.location.zone, &node.location.host, node.id))
    });
    let count = profile.width();
    sample(&shards, count, random::below(shards.len() * count))
}

/// Picks `count` members at equal distances on a circle, from a `start` below `members.len() * count`.
///
/// Over all starts, each member gets each place in the result equally often. And each run of neighbors, such as a
/// zone, gets its proportional share of every result, rounded up or down. This is circular systematic sampling.
fn sample(members: &[u8], count: usize, start: usize) -> Vec<u8> {
    let len = members.len();
    assert!(count <= len, "each shard has a member of its own");
    let picks = (0..count).map(|pick| (start + pick * len) / count % len);
    picks.filter_map(|at| members.get(at).copied()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_write_quorum_is_sampled_evenly_over_members_cells_and_domains() {
        for pool in Profile::ALL
            .into_iter()
            .filter(|pool| pool.narrow() != *pool)
        {
            let count = pool.narrow().width();
            for len in pool.write_quorum()..=pool.width() {
                let members: Vec<u8> = (0..).take(len).collect();
                let mut uses = vec![vec![0; count]; len];
                for start in 0..len * count {
                    let picked = sample(&members, count, start);
                    for (cell, member) in picked.iter().enumerate() {
                        uses[usize::from(*member)][cell] += 1;
                    }
                    for domain in (1..len).flat_map(|size| members.windows(size)) {
                        let inside = picked.iter().filter(|member| domain.contains(member));
                        assert!(inside.count() <= (domain.len() * count).div_ceil(len));
                    }
                }
                assert_eq!(uses, vec![vec![count; count]; len], "{len} of {pool}");
            }
        }
    }
}
