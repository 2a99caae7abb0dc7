//! Reasons to doubt that the replicas of a start have all changes. Does no I/O.

use std::collections::BTreeSet;

use cairn_startup::refusal::RefusalCause;

use super::roster::Roster;

/// Reason why a server does not go on with its replicas unless an operator accepts that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    /// The server has gone on without these replicas.
    Outdated,
    /// The replicas are only half of the voters, and no witness shows that the other half has not gone on alone.
    Unwitnessed,
}

impl Doubt {
    /// Judges the `running` replicas. `is_half` is set if they are only half of the voters.
    pub(super) fn find(
        roster: &Roster,
        witness: Option<&Roster>,
        running: &BTreeSet<u64>,
        is_half: bool,
    ) -> Option<Self> {
        let excludes = |copy: &Roster| {
            is_half && !copy.holders.is_empty() && copy.holders.is_disjoint(running)
        };
        let is_ahead = |witness: &Roster| {
            witness.era > roster.era || excludes(witness) || is_old_copy(roster, witness)
        };
        if excludes(roster) || witness.is_some_and(is_ahead) {
            return Some(Self::Outdated);
        }
        // A majority shares a directory with any half that has gone on alone, and so has the roster of that half.
        let listed = roster.directories.iter();
        let known = listed.filter(|directory| !directory.is_removed && directory.has_label());
        let is_majority = 2 * known
            .clone()
            .filter(|directory| directory.is_present())
            .count()
            > known.count();
        let has_gone_on = !roster.holders.is_empty() && roster.holders.is_subset(running);
        (is_half && witness.is_none() && !is_majority && !has_gone_on).then_some(Self::Unwitnessed)
    }

    /// Returns the refusal of a start without the directories `missing`.
    pub(super) fn refusal(self, missing: &str, is_new_copy: bool) -> anyhow::Error {
        let cause = match self {
            Self::Outdated => format!(
                "the metadata in these directories is outdated, because the server went on without them on {missing}: \
                 make that available again"
            ),
            Self::Unwitnessed if is_new_copy => partial_copy(missing),
            Self::Unwitnessed => format!(
                "serve.state_directory has no record of this store, so the server may have gone on without these \
                 directories on {missing}: make that available again"
            ),
        };
        let message = format!(
            "{cause}. If it is lost for good, run `cairn recover`, which gives up all changes that only it has"
        );
        match self {
            Self::Outdated => RefusalCause::Metadata.error(message),
            Self::Unwitnessed => anyhow::Error::msg(message),
        }
    }
}

/// Returns the refusal of a copy that lacks the directories `missing`.
pub(super) fn partial_copy(missing: &str) -> String {
    format!(
        "these directories are an incomplete copy of a store, without {missing}: correct a mistyped path, or copy \
         all its directories, also those from `cairn admin disk add`, and name all the copies"
    )
}

/// Whether even the newest roster lacks a revision that one of the present directories once had.
pub(super) fn is_old_copy(roster: &Roster, witness: &Roster) -> bool {
    let present = roster
        .directories
        .iter()
        .filter(|directory| directory.is_present());
    let mut received = present.filter_map(|directory| witness.entry_of(directory)?.revision);
    !roster.lineage.continues(&witness.lineage)
        && received.any(|revision| !roster.lineage.contains(revision))
}
