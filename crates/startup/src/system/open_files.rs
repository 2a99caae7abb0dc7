//! Raises the limit on open files as far as the system allows, and budgets the file descriptors before disks
//! and replicas are opened.
//!
//! A process that runs out of file descriptors loses disks. If it cannot open a file of a disk's index, the
//! disk goes out of service. If it cannot connect to a node, the node's disks appear unavailable. Therefore
//! descriptors are reserved for disks, replicas and connections to other roles. Client connections get the
//! rest.

use cairn_gateway::listen::LINGERING_DIVISOR;
use rustix::process::{Resource, getrlimit, setrlimit};

/// Open files per disk, without `spare_files`: 128 segments, 32 tables of its index, and a few others.
const PER_DISK: u64 = 192;

/// Open files per metadata replica, without `further_tables`: 256 tables, and its logs and locks.
const PER_REPLICA: u64 = 288;

/// Other open files of the process: standard streams, pollers, listeners, and connections to the console.
const PER_PROCESS: u64 = 64 + cairn_admin::listener::MAX_CONNECTIONS as u64;

/// Minimum number of connections for a usable server.
const CONNECTIONS_MIN: u64 = 64;

/// Numbers of disks, replicas and internal connections for which file descriptors are reserved. Client
/// connections get the remaining descriptors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReservedFiles {
    /// Disks of this process, each with 192 descriptors.
    pub disks: usize,
    /// Metadata replicas of this process, each with 288 descriptors.
    pub replicas: usize,
    /// Connections to other roles, each with one descriptor.
    pub role_connections: usize,
}

/// The limit of open files is too low for the disks and the minimum number of connections.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "the limit of open files is {limit}, but disks and connections need {needed}: raise the limit \
     (`ulimit -Hn`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker)"
)]
pub struct TooFewFiles {
    limit: u64,
    needed: u64,
}

/// Raises the soft limit of open files to the hard limit. Returns the resulting limit.
pub fn raise() -> u64 {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // After a failure the old limit still applies, and the next line returns it.
    let _ = setrlimit(Resource::Nofile, limit);
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Raises the limit on open files, and checks that it covers `reserved` plus the minimum number of
/// connections. Used by roles that serve no S3 clients.
///
/// # Errors
/// When the limit is too low even then.
pub fn raise_for(reserved: ReservedFiles) -> Result<(), TooFewFiles> {
    check(raise(), reserved, CONNECTIONS_MIN)
}

/// Returns the number of client connections that `limit` allows, at most `wanted`.
///
/// # Errors
/// When `limit` does not cover `reserved` and a minimum of connections.
pub fn connections(
    limit: u64,
    reserved: ReservedFiles,
    wanted: usize,
) -> Result<usize, TooFewFiles> {
    check(limit, reserved, CONNECTIONS_MIN.min(wanted as u64))?;
    let mut unreserved = limit.saturating_sub(total(reserved));
    if reserved.replicas > 0 {
        let rest =
            unreserved.saturating_sub(further_tables(limit) + cairn_storage::spare_files(limit));
        unreserved = rest.max(unreserved.min(CONNECTIONS_MIN));
    }
    // If only the minimum is left, browsers use the spare descriptors of `PER_PROCESS`.
    let available = unreserved.saturating_sub(browser_connections(limit) as u64);
    let lingering = available / (LINGERING_DIVISOR as u64 + 1);
    let available = (available - lingering).max(unreserved.min(CONNECTIONS_MIN));
    let available = usize::try_from(available).unwrap_or(usize::MAX);
    if available < wanted {
        tracing::warn!(
            wanted,
            connections = available,
            open_files = limit,
            "the limit of open files allows fewer connections than s3.max_connections"
        );
    }
    Ok(available.min(wanted))
}

/// Returns the number of connections to the console's pages that `limit` allows.
pub(crate) fn browser_connections(limit: u64) -> usize {
    usize::try_from(limit / 64)
        .unwrap_or(usize::MAX)
        .clamp(16, 512)
}

/// Returns the number of tables that each of at most `replicas` metadata replicas may keep open.
pub(crate) fn tables_per_replica(limit: u64, replicas: usize) -> u64 {
    256 + further_tables(limit) / replicas as u64
}

/// Returns the number of tables that all replicas together may keep open beyond `PER_REPLICA`.
fn further_tables(limit: u64) -> u64 {
    limit.saturating_sub(16_384) / 4
}

/// Checks that `limit` leaves room for a number of connections.
fn check(limit: u64, reserved: ReservedFiles, connections: u64) -> Result<(), TooFewFiles> {
    let reserved = total(reserved);
    if limit.saturating_sub(reserved) < connections {
        let needed = reserved + CONNECTIONS_MIN;
        return Err(TooFewFiles { limit, needed });
    }
    Ok(())
}

/// Returns the total number of reserved file descriptors.
fn total(reserved: ReservedFiles) -> u64 {
    let files = reserved.disks as u64 * PER_DISK + reserved.replicas as u64 * PER_REPLICA;
    PER_PROCESS + files + reserved.role_connections as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_get_the_files_that_are_not_reserved() {
        let one = ReservedFiles {
            disks: 1,
            replicas: 1,
            role_connections: 0,
        };
        let reserved = PER_PROCESS + PER_DISK + PER_REPLICA;
        assert_eq!(connections(1_048_576, one, 10_000), Ok(10_000));
        assert_eq!(connections(reserved + 16 + 90, one, 10_000), Ok(80));
        assert_eq!(connections(reserved + 64, one, 10_000), Ok(64));
        assert_eq!(connections(reserved + 1, one, 1), Ok(1));
        assert_eq!(connections(u64::MAX, one, 10_000), Ok(10_000));
        let with_roles = |role_connections| ReservedFiles {
            role_connections,
            ..one
        };
        assert_eq!(
            connections(reserved + 16 + 111, with_roles(30), 10_000),
            Ok(72)
        );
        assert!(connections(reserved + 100, with_roles(40), 10_000).is_err());
        let refused = connections(256, one, 10_000).unwrap_err();
        assert!(refused.to_string().contains("256"), "{refused}");
        let twelve = ReservedFiles {
            disks: 12,
            replicas: 5,
            role_connections: 0,
        };
        assert!(connections(1_024, twelve, 10_000).is_err());
        assert_eq!(connections(4_096, twelve, 100), Ok(100));
    }

    #[test]
    fn role_with_too_many_disks_for_the_limit_is_refused() {
        let disks = |disks| ReservedFiles {
            disks,
            ..ReservedFiles::default()
        };
        assert_eq!(check(1_024, disks(4), CONNECTIONS_MIN), Ok(()));
        let refused = check(1_024, disks(5), CONNECTIONS_MIN).unwrap_err();
        assert!(refused.to_string().contains("1024"), "{refused}");
        assert_eq!(check(1_048_576, disks(1_024), CONNECTIONS_MIN), Ok(()));
    }

    #[test]
    fn limit_is_raised_to_the_hard_limit() {
        let hard_limit = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
        assert_eq!(raise(), hard_limit);
    }
}
