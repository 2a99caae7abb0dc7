//! Checks of the backups: that of the `metadata`, that of `everything`, the `gaps` that they leave, and the `history`
//! of a store that was restored or copied.

pub(crate) mod everything;
pub(crate) mod gaps;
pub(crate) mod history;
pub(crate) mod metadata;
pub(crate) mod restore;
pub(crate) mod views;
