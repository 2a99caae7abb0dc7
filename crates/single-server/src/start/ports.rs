//! Ports of the S3 and active storage APIs. They are reserved at the start, but accept connections only when
//! the server can respond.
//!
//! Some test libraries treat an open port as the sign that the server is ready. Reserving the ports early still
//! detects a port that is in use before any file is created. Only for a caller that expects `RustFS` does the S3 port
//! open at once.

use std::io;
use std::net::SocketAddr;

use anyhow::Result;
use cairn_config::Config;
use cairn_gateway::listen::ListenerKind;
use cairn_runtime::net::{LISTEN_BACKLOG, TcpListener};
use cairn_startup::system::sockets::cannot_listen;
use tokio::net::TcpSocket;

use super::plan::Plan;
use super::small_machine;

/// Socket that is bound to its address, but accepts no connections yet.
pub(super) struct ReservedPort {
    socket: TcpSocket,
    /// Bound address. It has the selected port if the configured port was 0.
    pub(super) address: SocketAddr,
    pub(super) kind: ListenerKind,
    /// Options and settings that change the address, for error messages.
    setting: &'static str,
}

impl ReservedPort {
    /// Reserves `s3.address`.
    pub(super) fn main(plan: &Plan) -> Result<Self> {
        let port = Self::new(plan.config.s3.address, "--address, --port or s3.address")?;
        if plan.expects_rustfs {
            // Django's provider for RustFS does not wait, and boto3 gives up on a closed port within 150 ms.
            port.queue_connections()?;
        }
        Ok(port)
    }

    /// Reserves the ports in `dev.extra_ports`, and `active_storage.address`.
    pub(super) fn extra(config: &Config) -> Result<Vec<Self>> {
        let addresses = config
            .dev
            .extra_ports
            .iter()
            .map(|port| SocketAddr::new(config.s3.address.ip(), *port));
        let own_listener = config.active_storage.address()?.map(|address| {
            Ok(Self {
                kind: ListenerKind::ActiveStorage,
                ..Self::new(address, "active_storage.address")?
            })
        });
        addresses
            .map(|address| Self::new(address, "dev.extra_ports"))
            .chain(own_listener)
            .collect()
    }

    /// Lets connections wait until the server accepts them, instead of refusing them.
    fn queue_connections(&self) -> Result<()> {
        let queued = self
            .prepare()
            .and_then(|()| Ok(rustix::net::listen(&self.socket, LISTEN_BACKLOG.into())?));
        queued.map_err(|error| cannot_listen(error, &self.address.to_string(), self.setting))
    }

    /// Starts to accept connections.
    pub(super) fn listen(self) -> Result<TcpListener> {
        let listening = self
            .prepare()
            .and_then(|()| self.socket.listen(LISTEN_BACKLOG.into()))
            .map(TcpListener::from);
        listening.map_err(|error| cannot_listen(error, &self.address.to_string(), self.setting))
    }

    /// Sets the options that connections inherit.
    fn prepare(&self) -> io::Result<()> {
        // This allows the next start to bind the port at once.
        self.socket.set_reuseaddr(true)?;
        small_machine::limit_buffers(&self.socket)
    }

    fn new(address: SocketAddr, setting: &'static str) -> Result<Self> {
        let reserved = bind(address).and_then(|socket| {
            let address = socket.local_addr()?;
            Ok(Self {
                socket,
                address,
                kind: ListenerKind::S3,
                setting,
            })
        });
        reserved.map_err(|error| cannot_listen(error, &address.to_string(), setting))
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    // With `SO_REUSEADDR`, Linux lets other sockets bind the same port until this one listens. So the option is
    // set only for a call that needs it, which is the case while connections of an earlier run are in TIME_WAIT.
    match socket.bind(address) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            socket.set_reuseaddr(false)?;
        }
        bound => bound?,
    }
    Ok(socket)
}
