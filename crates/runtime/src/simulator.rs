//! The point at which a simulation takes the place of the operating system.
//!
//! The server installs no simulator. [`threads`](crate::threads) and [`net`](crate::net) then call the system.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Global like the operating system that it replaces, so that no constructor has to pass it on.
static INSTALLED: OnceLock<&'static dyn Simulator> = OnceLock::new();

/// Connection that is being opened.
pub type Connecting = Pin<Box<dyn Future<Output = io::Result<Box<dyn Socket>>> + Send>>;

/// Threads, sockets and free space of simulated processes. Each call belongs to the process that is running.
pub trait Simulator: Sync {
    /// Starts a thread.
    fn spawn(&self, name: &str, work: Box<dyn FnOnce() + Send>);

    /// Suspends the calling thread until `poll` is ready or the timeout has passed.
    fn wait(&self, poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>, timeout: Option<Duration>);

    /// Listens on `host:port`.
    ///
    /// # Errors
    /// The address is in use, or belongs to another machine.
    fn bind(&self, address: &str) -> io::Result<Box<dyn Listener>>;

    /// Connects to `host:port`.
    fn connect(&self, address: &str) -> Connecting;

    /// Returns the total and the available bytes of the file system of a directory.
    fn file_system(&self, dir: &Path) -> (u64, u64);
}

/// Simulated listening socket.
pub trait Listener: Debug + Send + Sync {
    /// Returns the next connection and the address of its peer.
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Socket>, SocketAddr)>>;

    /// Returns the bound address.
    fn local_addr(&self) -> SocketAddr;
}

/// Simulated TCP connection.
pub trait Socket: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {
    /// Reads bytes without consuming them.
    fn poll_peek(&self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<usize>>;
}

/// Replaces the operating system for the rest of this process. Later calls have no effect.
pub fn install(simulator: &'static dyn Simulator) {
    INSTALLED.get_or_init(|| simulator);
}

/// Returns the simulator; `None` in the server. Private, so that no other crate can behave differently in a simulation.
#[inline]
pub(crate) fn installed() -> Option<&'static dyn Simulator> {
    INSTALLED.get().copied()
}
