//! Ports for servers that tests start.
//!
//! A port is not in use while its server restarts, or before it starts. So a test process reserves blocks of
//! ports until it exits, and other test processes keep out of them.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};
use std::sync::{LazyLock, Mutex, PoisonError};

// All test ports are below 32768, because the kernel assigns higher ones to outgoing connections. It could
// assign such a port between the check that the port is free and the server's bind.
const FIRST: u16 = 16_000;
const BLOCK_LEN: u16 = 200;
const BLOCKS: u16 = 80;

/// Returns a loopback address with a free port. No two calls return the same port.
///
/// # Panics
/// If every port of the range is in use.
pub fn free() -> SocketAddr {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        let mut addresses = unused
            .by_ref()
            .map(|port| (Ipv4Addr::LOCALHOST, port).into());
        if let Some(address) = addresses.find(|address| TcpListener::bind(address).is_ok()) {
            return address;
        }
        *unused = reserve_block();
    }
}

/// Returns the value of `CLUSTER_PORTS` for the clusters that this process starts with `deploy/local/cluster`.
///
/// # Panics
/// If every block is reserved.
pub fn for_clusters() -> &'static str {
    static PORTS: LazyLock<String> = LazyLock::new(|| {
        let block = reserve_block();
        format!("{}-{}", block.start, block.end - 1)
    });
    &PORTS
}

/// Reserves a block by binding an abstract Unix socket, which the kernel releases when this process exits.
fn reserve_block() -> Range<u16> {
    // Processes start at different blocks, so that the connections of the last test have time to close.
    let spread = u16::try_from(std::process::id() % u32::from(BLOCKS)).expect("below BLOCKS");
    for step in 0..BLOCKS {
        let start = FIRST + (spread + step) % BLOCKS * BLOCK_LEN;
        let name = net::SocketAddr::from_abstract_name(format!("cairn-test-ports-{start}"));
        if let Ok(reservation) = UnixDatagram::bind_addr(&name.expect("a short name")) {
            std::mem::forget(reservation);
            return start..start + BLOCK_LEN;
        }
    }
    panic!("all ports from {FIRST} on are reserved by other tests");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_block_is_not_reserved_again() {
        assert_ne!(reserve_block(), reserve_block());
    }
}
