//! Meaning of the errors with which Linux reports faults of disks and file systems.
//!
//! The numbers of the block layer are in the table `blk_errors` of the kernel's `block/blk-core.c`. Direct I/O passes
//! them on, while the page cache turns all of them into `EIO`.

use std::io;

use rustix::io::Errno;

/// Cause of a failed call to a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IoFault {
    /// Bad sector or wrong checksum. Other parts of the medium may be intact.
    BadBlock,
    /// Lost connection to the device or to the file server. The data may be intact.
    Disconnected,
    /// Lack of space, inodes or quota.
    Full,
    /// File system that is mounted read-only, often by the kernel after an error.
    ReadOnly,
    /// Lack of file descriptors or memory. It is temporary, and no fault of the disk.
    Exhausted,
    /// Lack of permission.
    Denied,
}

/// Each error with its cause, and with its meaning if Linux's own text hides that.
#[rustfmt::skip]
const ERRORS: [(Errno, IoFault, Option<&str>); 21] = [
    (Errno::IO, IoFault::BadBlock, None),
    (Errno::NODATA, IoFault::BadBlock, Some("the disk has a bad sector")),
    (Errno::ILSEQ, IoFault::BadBlock, Some("a sector does not match the disk's own checksum")),
    (Errno::BADMSG, IoFault::BadBlock, Some("the file system has found a wrong checksum")),
    (Errno::UCLEAN, IoFault::BadBlock, Some("the file system is damaged, and needs a check")),
    (Errno::NODEV, IoFault::Disconnected, Some("the disk is offline or was removed")),
    (Errno::NXIO, IoFault::Disconnected, Some("the disk is offline or was removed")),
    (Errno::NOMEDIUM, IoFault::Disconnected, Some("the disk is offline or was removed")),
    (Errno::NOLINK, IoFault::Disconnected, Some("the cable or the network to the disk has failed")),
    (Errno::TIMEDOUT, IoFault::Disconnected, Some("the disk or the file server did not respond in time")),
    (Errno::REMOTEIO, IoFault::Disconnected, Some("the disk or its controller has rejected the request")),
    (Errno::STALE, IoFault::Disconnected, Some("the file server has lost the file, or the file system must be mounted again")),
    (Errno::NOTCONN, IoFault::Disconnected, Some("the program that serves the file system has ended")),
    (Errno::NOSPC, IoFault::Full, None),
    (Errno::DQUOT, IoFault::Full, None),
    (Errno::ROFS, IoFault::ReadOnly, None),
    (Errno::MFILE, IoFault::Exhausted, None),
    (Errno::NFILE, IoFault::Exhausted, None),
    (Errno::NOMEM, IoFault::Exhausted, None),
    (Errno::ACCESS, IoFault::Denied, None),
    (Errno::PERM, IoFault::Denied, None),
];

impl IoFault {
    /// Returns the cause of an error; `None` if the error is no fault of the disk or the machine.
    pub fn of(error: &io::Error) -> Option<Self> {
        let row = if let Some(errno) = Errno::from_io_error(error) {
            ERRORS.iter().find(|(listed, ..)| *listed == errno)
        } else {
            // An error that was wrapped keeps only its kind. A timeout without a number is one of Cairn's own.
            ERRORS.iter().find(|(listed, fault, _)| {
                *fault != Self::Disconnected && listed.kind() == error.kind()
            })
        };
        row.map(|(_, fault, _)| *fault)
    }

    /// Like [`IoFault::of`], for a message that contains Linux's text of an error. RocksDB passes on only that text.
    pub fn in_message(message: &str) -> Option<Self> {
        find_in_message(message).map(|(fault, _)| fault)
    }

    /// Whether the fault lies outside the stored data, which may be readable once it is mended.
    pub fn spares_data(self) -> bool {
        self != Self::BadBlock
    }
}

/// Returns whether the error means that a part of the medium is unreadable.
pub fn is_bad_block(error: &io::Error) -> bool {
    IoFault::of(error) == Some(IoFault::BadBlock)
}

/// Returns whether the error means that the disk is faulty or lost, and not that the machine is set up wrongly.
pub fn is_disk_fault(error: &io::Error) -> bool {
    matches!(
        IoFault::of(error),
        Some(IoFault::BadBlock | IoFault::Disconnected)
    )
}

/// Returns whether the error means that the disk is full.
pub fn is_full(error: &io::Error) -> bool {
    IoFault::of(error) == Some(IoFault::Full)
}

/// Appends the meaning to a message about a disk that contains one of Linux's misleading texts, such as "No data
/// available" for a bad sector.
pub fn explained(message: String) -> String {
    match find_in_message(&message) {
        Some((_, Some(meaning))) if !message.ends_with(meaning) => format!("{message}: {meaning}"),
        _ => message,
    }
}

/// Finds the error whose text comes last in a message, because paths, which may contain any text, come first.
fn find_in_message(message: &str) -> Option<(IoFault, Option<&'static str>)> {
    let matches = ERRORS.iter().filter_map(|(errno, fault, meaning)| {
        let text = errno.to_string();
        let (text, _number) = text.split_once(" (os error")?;
        Some((message.rfind(text)?, (*fault, *meaning)))
    });
    matches.max_by_key(|(at, _)| *at).map(|(_, row)| row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_and_text_of_an_error_have_the_same_cause() {
        for (errno, fault, _) in ERRORS {
            let error = io::Error::from(errno);
            assert_eq!(IoFault::of(&error), Some(fault), "{error}");
            let message = format!("IO error: While appending to /Bad message/7.log: {error}");
            assert_eq!(IoFault::in_message(&message), Some(fault), "{error}");
        }
    }

    #[test]
    fn error_without_a_number_is_judged_by_its_kind() {
        for (kind, fault) in [
            (io::ErrorKind::StorageFull, Some(IoFault::Full)),
            (io::ErrorKind::ReadOnlyFilesystem, Some(IoFault::ReadOnly)),
            (io::ErrorKind::TimedOut, None),
            (io::ErrorKind::NotFound, None),
            (io::ErrorKind::Other, None),
        ] {
            assert_eq!(IoFault::of(&kind.into()), fault, "{kind}");
        }
        assert_eq!(IoFault::of(&Errno::INVAL.into()), None);
    }

    #[test]
    fn misleading_text_gets_its_meaning_once() {
        let once = explained("read segment: No data available".to_owned());
        assert_eq!(
            once,
            "read segment: No data available: the disk has a bad sector"
        );
        assert_eq!(explained(once.clone()), once);
        let clear = "write segment: No space left on device";
        assert_eq!(explained(clear.to_owned()), clear);
    }
}
