//! Relay of TCP connections that stalls a transfer at a chosen point.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use crate::fixture::runtime;

pub(super) struct Relay {
    pub(super) address: SocketAddr,
    /// Bytes that may still pass, in both directions together.
    allowance: watch::Sender<u64>,
    _runtime: Runtime,
}

impl Relay {
    pub(super) fn start(target: SocketAddr) -> Self {
        let runtime = runtime();
        let allowance = watch::Sender::new(u64::MAX);
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let shared = allowance.clone();
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, target, shared.clone()));
            }
        });
        Self {
            address,
            allowance,
            _runtime: runtime,
        }
    }

    pub(super) fn allow(&self, bytes: u64) {
        self.allowance.send_replace(bytes);
    }

    pub(super) fn is_stalled(&self) -> bool {
        *self.allowance.borrow() == 0
    }
}

async fn relay(mut client: TcpStream, target: SocketAddr, allowance: watch::Sender<u64>) {
    let Ok(mut server) = TcpStream::connect(target).await else {
        return;
    };
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    tokio::select! {
        () = forward(from_client, to_server, &allowance) => {}
        () = forward(from_server, to_client, &allowance) => {}
    }
}

async fn forward(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, allowance: &watch::Sender<u64>) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(len @ 1..) = from.read(&mut buffer).await {
        allowance.send_modify(|left| *left = left.saturating_sub(len as u64));
        allowance
            .subscribe()
            .wait_for(|left| *left > 0)
            .await
            .unwrap();
        if to.write_all(&buffer[..len]).await.is_err() {
            return;
        }
    }
}
