//! Position of a count between its steps.
//!
//! Its text is a list of ascending blob ids, each of which continues its placement group. The groups after the last
//! id are not begun, and all others are finished.

use cairn_admin_api::ChangeError;
use cairn_types::id::{BlobId, PlacementGroupId};

use super::{StepEnd, parse_blob};

/// Placement groups that a step has yet to begin or to continue.
pub(super) struct Cursor {
    /// First blob id to count in each group, ascending.
    starts: std::vec::IntoIter<BlobId>,
    /// Highest group that this step or an earlier one has reached.
    reached: Option<PlacementGroupId>,
}

impl Cursor {
    /// Parses the position, which is `None` in the first step. `groups` must ascend.
    pub(super) fn parse(
        text: Option<&str>,
        groups: impl Iterator<Item = PlacementGroupId>,
    ) -> Result<Self, ChangeError> {
        let mut starts = Vec::new();
        for id in text.into_iter().flat_map(|text| text.split(',')) {
            starts.push(parse_blob(id)?);
        }
        let reached = starts.last().copied().map(BlobId::placement_group);
        starts.retain(|start| *start != BlobId::last_in(start.placement_group()));
        starts.extend(
            groups
                .filter(|id| Some(*id) > reached)
                .map(BlobId::first_in),
        );
        Ok(Self {
            starts: starts.into_iter(),
            reached,
        })
    }

    /// Removes and returns the starts of up to `count` groups.
    pub(super) fn take(&mut self, count: usize) -> Vec<BlobId> {
        let starts: Vec<BlobId> = self.starts.by_ref().take(count).collect();
        self.reached = self
            .reached
            .max(starts.last().copied().map(BlobId::placement_group));
        starts
    }

    /// Whether `take` has returned all groups.
    pub(super) fn is_empty(&self) -> bool {
        self.starts.as_slice().is_empty()
    }

    /// Returns the end of a step whose unfinished scans are at `positions`; `None` if nothing is left to count.
    pub(super) fn pause(&self, mut positions: Vec<BlobId>) -> Option<StepEnd> {
        let groups_left = (positions.len() + self.starts.len()) as u64;
        let reached = self.reached.filter(|_| groups_left > 0)?;
        let waiting = self.starts.as_slice().iter().copied();
        positions.extend(waiting.take_while(|start| start.placement_group() <= reached));
        if positions.last().copied().map(BlobId::placement_group) != Some(reached) {
            // No blob has this id, so it marks the group as finished.
            positions.push(BlobId::last_in(reached));
        }
        let ids: Vec<String> = positions.iter().map(BlobId::to_string).collect();
        Some(StepEnd::Paused {
            next: ids.join(","),
            groups_left,
        })
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::GroupId;

    use super::*;

    #[test]
    fn next_step_continues_open_groups_and_repeats_no_finished_one() {
        let id = PlacementGroupId::new;
        let middle = |group| BlobId::new(id(group), GroupId::new(1), 5, 0);
        for mut open in [vec![], vec![middle(2)], vec![middle(1), middle(4)]] {
            let mut cursor = Cursor::parse(None, (1..=5).map(id)).unwrap();
            assert_eq!(cursor.take(4).len(), 4);
            let Some(StepEnd::Paused { next, .. }) = cursor.pause(open.clone()) else {
                panic!("a group is left");
            };

            let mut cursor = Cursor::parse(Some(&next), (1..=5).map(id)).unwrap();

            open.push(BlobId::first_in(id(5)));
            assert_eq!(cursor.take(4), open);
            assert!(cursor.pause(Vec::new()).is_none());
        }
    }
}
