//! Checks of the backups: that of the `metadata`, that of `everything`, the `gaps` that they leave, the `places`
//! that the settings no longer name, and the `history` of a store that was restored or copied.

pub mod everything;
pub mod gaps;
pub mod history;
pub mod metadata;
pub mod places;
pub mod restore;
pub mod views;
