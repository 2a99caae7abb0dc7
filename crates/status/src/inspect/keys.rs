//! Checks of keys: the `master` keys of this process, their `copies` in directories and their use by backups, the
//! `root` keys, the token for `vault`, and the `encryption` of new objects.

pub(super) mod copies;
pub(super) mod encryption;
pub(super) mod master;
pub(super) mod root;
pub(crate) mod vault;
