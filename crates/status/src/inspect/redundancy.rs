//! Checks of the data's redundancy: the last `census` with the state of repair, and the `survival` of further losses.
//! The latter is the weakest `margin` of the metadata and of all `placement_groups`. `profile` finds a better
//! erasure profile.

pub(super) mod census;
mod margin;
pub(super) mod placement_groups;
pub mod profile;
pub mod survival;
