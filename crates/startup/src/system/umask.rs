//! Keeps the files of a server from the other users of its machine.

use std::sync::OnceLock;

use rustix::fs::Mode;
use rustix::process::umask;

/// Permissions that no new file or directory gets.
const PRIVATE_UMASK: Mode = Mode::RWXG.union(Mode::RWXO);

/// Umask with which the process was started.
static INHERITED_UMASK: OnceLock<Mode> = OnceLock::new();

/// Makes all files and directories that this process creates, also through libraries, private to its user.
pub fn restrict_umask() {
    INHERITED_UMASK.get_or_init(|| umask(PRIVATE_UMASK));
}

/// Calls `start` with the inherited umask, so that a script of the operator creates its files as it would elsewhere.
/// Files that other threads create meanwhile are inside directories that are private already.
pub fn with_inherited_umask<T>(start: impl FnOnce() -> T) -> T {
    let Some(inherited) = INHERITED_UMASK.get() else {
        return start();
    };
    umask(*inherited);
    let started = start();
    umask(PRIVATE_UMASK);
    started
}
