//! Short form of the counts of placement groups, for work records.

use serde::{Deserialize, Serialize};

use super::GroupCensus;

/// Counts of placement groups, each within 1/32 of its value, in about 7 bytes of JSON per group.
///
/// Each run of consecutive ids is a list of its first id, and one number per group. From its lowest bits, the number
/// has the codes of `member_bytes`, `blobs`, `short_blobs` and `most_lost`, in ten bits each.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundedGroups(Vec<Vec<u64>>);

impl RoundedGroups {
    pub(crate) fn new<'a>(groups: impl Iterator<Item = &'a GroupCensus>) -> Self {
        let mut runs = Vec::<Vec<u64>>::new();
        let mut next_id = 0;
        for one in groups {
            let id = u64::from(one.group);
            let values = [
                one.most_lost as u64,
                one.short_blobs,
                one.blobs,
                one.member_bytes,
            ];
            let number = values
                .into_iter()
                .fold(0, |bits, value| bits << 10 | code_of(value));
            match runs.last_mut() {
                Some(run) if id == next_id => run.push(number),
                _ => runs.push(vec![id, number]),
            }
            next_id = id + 1;
        }
        Self(runs)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn expand(&self) -> Vec<GroupCensus> {
        let mut groups = Vec::new();
        for (first, numbers) in self.0.iter().filter_map(|run| run.split_first()) {
            let ids = (*first..u64::MAX).map_while(|id| u32::try_from(id).ok());
            for (group, number) in ids.zip(numbers) {
                let field = |index: u32| value_of((number >> (10 * index)) & 0x3ff);
                groups.push(GroupCensus {
                    group,
                    member_bytes: field(0),
                    blobs: field(1),
                    short_blobs: field(2),
                    most_lost: usize::try_from(field(3)).unwrap_or(usize::MAX),
                });
            }
        }
        groups
    }
}

/// Encodes the position and the five leading bits of a value. Values below 32 are their own code.
fn code_of(value: u64) -> u64 {
    let shift = (value | 16).ilog2() - 4;
    u64::from(shift) * 16 + (value >> shift)
}

/// Returns the middle of the values with this code.
fn value_of(code: u64) -> u64 {
    let shift = (code / 16).saturating_sub(1);
    ((code - shift * 16) << shift) | ((1 << shift) / 2)
}
