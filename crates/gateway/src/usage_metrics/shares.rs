//! Fair division of the limited places in a table of counters.
//!
//! A place counts for the owner of its subject, and for the user whose request has opened it. Once there is no room, a
//! new subject takes a place from the owner, or within its owner from the user, who has the most. That needs a lead of
//! two, so no place goes back and forth.

use std::collections::BTreeMap;

use cairn_types::account::CanonicalId;

/// Maximum number of subjects of one kind. Each has five series.
pub(super) const SUBJECTS_MAX: usize = 2_000;

/// Maximum number of those subjects that belong to one owner.
pub(super) const OWNER_SUBJECTS_MAX: usize = 500;

/// Party that a place counts for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Claimant<'a> {
    pub(super) owner: &'a CanonicalId,
    /// Name of the signer, which all its sessions share; empty without a signature.
    pub(super) user: &'a str,
}

/// Source of the place for a new subject.
pub(super) enum Room<'a> {
    Free,
    TakenFrom(Claimant<'a>),
}

/// Numbers of the places of all claimants.
#[derive(Clone, Default)]
pub(super) struct Shares {
    total: usize,
    owners: BTreeMap<CanonicalId, OwnerShare>,
}

#[derive(Clone, Default)]
struct OwnerShare {
    total: usize,
    users: BTreeMap<String, usize>,
}

impl Shares {
    /// Returns `None` if the claimant has its share already.
    pub(super) fn room_for(&self, claimant: Claimant<'_>) -> Option<Room<'_>> {
        let own = self.owners.get_key_value(claimant.owner);
        let of_owner = own.map_or(0, |(_, share)| share.total);
        if of_owner < OWNER_SUBJECTS_MAX {
            if self.total < SUBJECTS_MAX {
                return Some(Room::Free);
            }
            let (owner, share) = self.owners.iter().max_by_key(|(_, share)| share.total)?;
            if share.total > of_owner + 1 {
                let (user, _) = share.largest_user()?;
                return Some(Room::TakenFrom(Claimant { owner, user }));
            }
        }
        let (owner, share) = own?;
        let (user, most) = share.largest_user()?;
        let of_user = share.users.get(claimant.user).copied().unwrap_or(0);
        (most > of_user + 1).then_some(Room::TakenFrom(Claimant { owner, user }))
    }

    pub(super) fn add(&mut self, claimant: Claimant<'_>) {
        let share = self.owners.entry(claimant.owner.clone()).or_default();
        *share.users.entry(claimant.user.to_owned()).or_default() += 1;
        share.total += 1;
        self.total += 1;
    }

    /// Frees a place that the claimant has.
    pub(super) fn remove(&mut self, claimant: Claimant<'_>) {
        if let Some(share) = self.owners.get_mut(claimant.owner)
            && let Some(count) = share.users.get_mut(claimant.user)
        {
            *count -= 1;
            share.total -= 1;
            self.total -= 1;
            share.users.retain(|_, count| *count > 0);
        }
        self.owners.retain(|_, share| share.total > 0);
    }
}

impl OwnerShare {
    fn largest_user(&self) -> Option<(&str, usize)> {
        let (user, count) = self.users.iter().max_by_key(|(_, count)| **count)?;
        Some((user, *count))
    }
}
