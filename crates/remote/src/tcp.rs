//! TCP connections: to a host with several addresses, or through a proxy.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairn_runtime::Secret;
use cairn_runtime::net::TcpStream;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::Uri;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::lookup_host;

/// Time after which the next address is tried while earlier attempts go on (RFC 8305).
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum length of the head of a proxy's response in bytes.
const HEAD_LEN_MAX: usize = 8192;

/// HTTP proxy that opens tunnels with `CONNECT`.
#[derive(Debug, Clone)]
pub struct Proxy {
    /// `http://host:port`.
    pub url: Uri,
    /// `user:password` for basic authentication.
    pub login: Option<Secret<String>>,
}

impl Proxy {
    /// Opens a tunnel. An IPv6 `host` must be in brackets.
    pub(crate) async fn tunnel(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let mut request = format!("CONNECT {host}:{port} HTTP/1.1\r\nHost: {host}:{port}\r\n");
        if let Some(login) = &self.login {
            let login = BASE64_STANDARD.encode(login.expose());
            request.extend(["Proxy-Authorization: Basic ", &login, "\r\n"]);
        }
        let opened = self.exchange(&(request + "\r\n")).await;
        opened.map_err(|error| io::Error::other(format!("connect through the proxy: {error}")))
    }

    async fn exchange(&self, request: &str) -> io::Result<TcpStream> {
        let host = self.url.host().unwrap_or_default();
        let mut stream = connect(host, self.url.port_u16().unwrap_or(80)).await?;
        stream.write_all(request.as_bytes()).await?;
        // Byte by byte, because everything after the head belongs to the tunnel.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if head.len() == HEAD_LEN_MAX {
                return Err(io::Error::other("the response is too long"));
            }
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        let line = head.split(char::is_control).next().unwrap_or_default();
        match line.split_once(' ') {
            Some(("HTTP/1.0" | "HTTP/1.1", status)) if status.starts_with('2') => Ok(stream),
            _ => Err(io::Error::other(format!("{line:.200}"))),
        }
    }
}

/// Connects to the first address of `host` that responds, and sets `TCP_NODELAY`. Has no timeout. Cancel safe.
///
/// # Errors
/// When the name cannot be resolved, or all addresses fail.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses = lookup_host((host.trim_matches(['[', ']']), port)).await?;
    connect_to_any(addresses.collect()).await
}

pub(crate) async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut untried = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::other("the host has no address");
    loop {
        attempts.extend(untried.next().map(TcpStream::connect));
        match tokio::time::timeout(ATTEMPT_INTERVAL, attempts.next()).await {
            Ok(Some(Ok(stream))) => return stream.set_nodelay(true).map(|()| stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) => return Err(failure),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    fn bound() -> (SocketAddr, TcpSocket) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        (socket.local_addr().unwrap(), socket)
    }

    #[tokio::test]
    async fn silent_and_closed_addresses_do_not_hide_a_working_one() {
        let [(silent, full), (closed, _reserved), (working, open)] = [bound(), bound(), bound()];
        let _listeners = [full, open].map(|socket| socket.listen(0).unwrap());
        // Linux drops the packets for a listener whose queue is full.
        let _queued = TcpStream::connect(silent).await.unwrap();
        let connecting = connect_to_any(vec![silent, closed, working]);
        let stream = tokio::time::timeout(Duration::from_secs(30), connecting).await;
        let stream = stream.unwrap().unwrap().into_std().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), working);
        let error = connect_to_any(vec![closed]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test]
    async fn proxy_gets_the_login_and_its_refusal_is_quoted() {
        let (address, socket) = bound();
        let listener = socket.listen(1).unwrap();
        let proxy = Proxy {
            url: format!("http://{address}").parse().unwrap(),
            login: Some(Secret::new("a:b".to_owned())),
        };
        let expected = "CONNECT a.test:1 HTTP/1.1\r\nHost: a.test:1\r\nProxy-Authorization: Basic YTpi\r\n\r\n";
        for (status, outcome) in [("200 OK", "Ok(42)"), ("403 Filtered", "403 Filtered")] {
            let serving = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; expected.len()];
                stream.read_exact(&mut request).await.unwrap();
                assert_eq!(request, expected.as_bytes());
                let response = format!("HTTP/1.0 {status}\r\n\r\n*");
                stream.write_all(response.as_bytes()).await.unwrap();
            };
            let reading = async { proxy.tunnel("a.test", 1).await?.read_u8().await };
            let (result, ()) = tokio::join!(reading, serving);
            assert!(format!("{result:?}").contains(outcome), "{result:?}");
        }
    }
}
