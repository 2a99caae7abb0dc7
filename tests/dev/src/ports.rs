//! Ports for servers that tests start.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

// All test ports are below 32768, because the kernel assigns higher ones to outgoing connections. It could
// assign such a port between the check that the port is free and the server's bind.
const FIRST: u16 = 12_000;
const COUNT: u16 = 20_000;

static NEXT: AtomicU16 = AtomicU16::new(0);

/// Returns a loopback address with a free port. Calls in one process return distinct ports until 20,000 are
/// used.
///
/// # Panics
/// If every port of the range is in use.
pub fn free() -> SocketAddr {
    // Test processes that run at the same time usually start their search at different ports.
    let spread = u16::try_from(std::process::id() % 311).expect("below 311") * 64;
    for _ in 0..COUNT {
        let step = NEXT.fetch_add(1, Ordering::Relaxed) % COUNT;
        let port = FIRST + (spread % COUNT + step) % COUNT;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        if TcpListener::bind(address).is_ok() {
            return address;
        }
    }
    panic!("no free port between {FIRST} and {}", FIRST + COUNT);
}
