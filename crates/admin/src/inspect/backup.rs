//! Checks of the backups: that of the `metadata`, a single server's backup of `everything`, and the `history` of a
//! store that was restored or copied.

pub(crate) mod everything;
pub(crate) mod history;
pub(crate) mod metadata;
