//! Send buffers for long distances.
//!
//! A connection sends at most one buffer per round trip. Linux lets the buffer grow with the measured delay, but only
//! up to the last value of `net.ipv4.tcp_wmem`. A program may request twice `net.core.wmem_max`, which is more on some
//! systems and far less on others. A request ends the automatic growth, so it is made only once that has reached its
//! limit, and only if it gains something.

use std::io;
use std::sync::LazyLock;

use socket2::{Domain, SockRef, Socket, Type};

use crate::process;

/// `None` if the system grants no more than it does automatically.
static LIMITS: LazyLock<Option<Limits>> = LazyLock::new(Limits::of_system);

/// Sizes of send buffers in bytes, as the kernel reports them.
#[derive(Debug, Clone, Copy)]
struct Limits {
    /// Size at which the automatic growth ends.
    automatic_len: u32,
    /// Larger size that the system grants on request.
    granted_len: usize,
}

/// Enlarges the send buffer of `stream` if its automatic growth has ended. Cost: at most one system call otherwise.
pub(super) fn enlarge(stream: &tokio::net::TcpStream) {
    if let Some(limits) = *LIMITS
        && let Err(error) = limits.enlarge(&SockRef::from(stream))
    {
        tracing::debug!(%error, "failed to enlarge a send buffer");
    }
}

impl Limits {
    fn of_system() -> Option<Self> {
        let sizes = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_wmem").ok()?;
        let automatic_len: u32 = sizes.split_whitespace().nth(2)?.parse().ok()?;
        // Many containers do not show `wmem_max`, but a socket reports its effect.
        let trial = Socket::new(Domain::IPV4, Type::STREAM, None).ok()?;
        request(&trial, largest_len(process::memory_bytes())).ok()?;
        let granted_len = trial.send_buffer_size().ok()?;
        (granted_len > automatic_len as usize).then_some(Self {
            automatic_len,
            granted_len,
        })
    }

    fn enlarge(self, socket: &Socket) -> io::Result<()> {
        if socket.send_buffer_size()? != self.automatic_len as usize {
            return Ok(());
        }
        // Only bytes in flight may use the additional room. So a near or stalled peer takes no more memory.
        socket.set_tcp_notsent_lowat(self.automatic_len)?;
        request(socket, self.granted_len)
    }
}

/// Requests a buffer of `len` bytes. Linux doubles the value of the option: see socket(7).
fn request(socket: &Socket, len: usize) -> io::Result<()> {
    socket.set_send_buffer_size(len / 2)
}

/// Returns the largest buffer in bytes for a process with this memory. 64 MiB carry 5 Gbit/s over 100 ms.
fn largest_len(memory_bytes: u64) -> usize {
    usize::try_from((memory_bytes / 128).min(64 << 20)).expect("at most 64 MiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_buffer_follows_the_memory() {
        for (memory_mib, len_mib) in [(512, 4), (1024, 8), (512 << 10, 64)] {
            assert_eq!(largest_len(memory_mib << 20), len_mib << 20);
        }
    }

    #[test]
    fn buffer_is_enlarged_only_at_the_end_of_its_automatic_growth() {
        let limits = Limits {
            automatic_len: 64 << 10,
            granted_len: 128 << 10,
        };
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        for (before, after) in [(32 << 10, 32 << 10), (64 << 10, 128 << 10)] {
            request(&socket, before).unwrap();
            limits.enlarge(&socket).unwrap();
            assert_eq!(socket.send_buffer_size().unwrap(), after);
        }
        assert_eq!(socket.tcp_notsent_lowat().unwrap(), 64 << 10);
    }
}
