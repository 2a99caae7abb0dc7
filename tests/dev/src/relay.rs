//! Relay that makes a Cairn pass for a server of another make.

use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

/// Starts a relay to `target` that runs as long as `runtime`, and returns its address. Its responses have `make` in
/// the header `Server`, and confirm no replica. They must be short ASCII texts.
///
/// # Panics
/// `make` is not as long as `Cairn`, or no port is free.
pub fn disguise(runtime: &Runtime, target: SocketAddr, make: &'static str) -> SocketAddr {
    assert_eq!(make.len(), "Cairn".len());
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
    let listener = listener.expect("loopback has a free port");
    let address = listener.local_addr().expect("the listener is bound");
    runtime.spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, target, make));
        }
    });
    address
}

async fn relay(mut client: TcpStream, target: SocketAddr, make: &str) -> std::io::Result<u64> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    let (mut requests, mut to_client) = client.split();
    let (responses, mut to_server) = server.split();
    let mut responses = BufReader::new(responses);
    let rewrite = async {
        while let piece @ [_, ..] = responses.fill_buf().await? {
            let text = String::from_utf8_lossy(piece)
                .replace(": Cairn\r", &format!(": {make}\r"))
                .replace(": accepted\r", ": ........\r");
            responses.consume(text.len());
            to_client.write_all(text.as_bytes()).await?;
        }
        Ok(0)
    };
    tokio::select! {
        ended = tokio::io::copy(&mut requests, &mut to_server) => ended,
        ended = rewrite => ended,
    }
}
