//! Tests of the HTTP client against a server on the loopback interface.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use cairn_runtime::Tasks;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::{AddressGuard, HttpClient, Proxy};

/// Server that responds to every request with `value`.
struct Server {
    http: HttpClient,
    state: Arc<ServerState>,
}

#[derive(Default)]
struct ServerState {
    connections: AtomicUsize,
    /// Whether the next request closes its connection without a response.
    hangs_up: AtomicBool,
}

impl Server {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let http = HttpClient::new(endpoint.parse().unwrap(), Path::new("")).unwrap();
        let state = Arc::<ServerState>::default();
        let served = Arc::clone(&state);
        let tasks = Tasks::new();
        tasks.clone().spawn("accept", async move {
            while let Ok((stream, _)) = listener.accept().await {
                served.connections.fetch_add(1, Ordering::Relaxed);
                tasks.spawn("serve", serve(stream, Arc::clone(&served)));
            }
        });
        Self { http, state }
    }

    fn connections(&self) -> usize {
        self.state.connections.load(Ordering::Relaxed)
    }
}

async fn serve(stream: TcpStream, state: Arc<ServerState>) {
    let service = service_fn(|_: Request<Incoming>| async {
        if state.hangs_up.swap(false, Ordering::Relaxed) {
            return Err(io::Error::other("hang up"));
        }
        Ok(Response::new(Full::new(Bytes::from_static(b"value"))))
    });
    let serving = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    serving.await.ok();
}

#[tokio::test]
async fn broken_idle_connection_is_replaced_and_long_response_is_an_error() {
    let server = Server::start().await;
    let request = || Request::get("/key").body(Bytes::new()).unwrap();
    server.http.send(request(), 5).await.unwrap();
    server.state.hangs_up.store(true, Ordering::Relaxed);
    let response = server.http.send(request(), 5).await.unwrap();
    assert_eq!(response.body(), "value");
    assert_eq!(server.connections(), 2);
    assert!(server.http.send(request(), 4).await.is_err());
}

#[tokio::test]
async fn guarded_client_connects_to_loopback_only_if_that_network_is_allowed() {
    let server = Server::start().await;
    let request = || Request::get("/key").body(Bytes::new()).unwrap();
    let authority = server.http.host();
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        let authority = authority.to_str().unwrap().replace("127.0.0.1", host);
        let client = HttpClient::new(
            format!("http://{authority}").parse().unwrap(),
            Path::new(""),
        );
        let url = format!("http://{authority}").parse().unwrap();
        let client = client.unwrap().guarded(AddressGuard::default());
        let client = client.proxied(Proxy { url, login: None });
        let error = client.send(request(), 1024).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied, "{host}");
    }
    let guard = AddressGuard::new(&["127.0.0.1/32".parse().unwrap()]);
    let client = server.http.clone().guarded(guard);
    client.send(request(), 1024).await.unwrap();
    assert_eq!(server.connections(), 1);
}

#[tokio::test]
async fn only_a_complete_response_outlasts_the_failure_of_its_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let client = HttpClient::new(url.parse().unwrap(), Path::new("")).unwrap();
    for (rest, is_complete) in [
        ("content-length: 3\r\n\r\nok", false),
        ("transfer-encoding: chunked\r\n\r\n2\r\nok\r\n", false),
        ("content-length: 2\r\n\r\nok", true),
    ] {
        let serving = async {
            // The rest of the request stays unread, so closing resets the connection.
            let (mut stream, _) = listener.accept().await?;
            stream.read_u8().await?;
            let response = format!("HTTP/1.1 200 OK\r\n{rest}");
            stream.write_all(response.as_bytes()).await
        };
        let (response, _) = tokio::join!(client.send(Request::new(Bytes::new()), 9), serving);
        assert_eq!(response.is_ok(), is_complete, "{rest}");
    }
}
