//! Tests of mutual TLS over sockets: which peers are refused, and what happens when certificates change.

#![expect(clippy::unwrap_used, reason = "a test panics in its helpers too")]

use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use cairn_rpc::bulk;
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{self, CallerIdentity, Role};
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_rpc::proto::storage::{DescribeRequest, PinBlobsRequest, ReadShardResponse};
use cairn_rpc::socket::{Dialer, listen};
use cairn_rpc::status::outcome;
use cairn_rpc::tls::{Credentials, CredentialsError, NodeName, Tls};
use cairn_runtime::{Metrics, SystemClock, Tasks, error_chain, random};
use cairn_types::id::{ClusterId, NodeId};
use cairn_types::outcome::Outcome;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, SanType,
};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tonic::body::Body;
use tonic::{Code, Status};

const STORAGE: &str = "cairn://test/storage/storage-1";
const GATEWAY: &str = "cairn://test/gateway/gateway-1";
const CALLER: NodeId = NodeId::new(7);
const TIMEOUT: Duration = Duration::from_mins(1);

/// Validity of a certificate that does not expire during a test, in seconds from now.
const LONG: (i64, i64) = (-3_600, 3_600);

struct Ca(CertifiedIssuer<'static, KeyPair>);

impl Ca {
    fn params() -> CertificateParams {
        let mut params = CertificateParams::default();
        let name = format!("CA {}", random::u64());
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    }

    fn new() -> Self {
        Self(CertifiedIssuer::self_signed(Self::params(), KeyPair::generate().unwrap()).unwrap())
    }

    fn intermediate(&self) -> Self {
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::signed_by(Self::params(), key, &self.0).unwrap())
    }

    /// Returns a certificate and its key in PEM.
    fn sign(&self, params: &CertificateParams) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        (certificate.pem(), key.serialize_pem())
    }

    fn credentials(&self, uri: &str, seconds: (i64, i64), trusted: &[&Ca]) -> Credentials {
        let (certificate, key) = self.sign(&params(uri, seconds));
        let trusted: String = trusted.iter().map(|ca| ca.0.pem()).collect();
        load(&trusted, &certificate, &key).unwrap()
    }

    fn tls(&self, uri: &str) -> Tls {
        Tls::new(self.credentials(uri, LONG, &[self]))
    }
}

/// Describes a certificate that is valid between two times, in seconds from now.
fn params(uri: &str, (from, to): (i64, i64)) -> CertificateParams {
    let now = SystemClock::shared().now().as_millis() / 1_000;
    let time = |seconds| {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.saturating_add_signed(seconds))
    };
    let mut params = CertificateParams::default();
    params.not_before = time(from);
    params.not_after = time(to);
    params.subject_alt_names = vec![SanType::URI(uri.try_into().unwrap())];
    params
}

fn load(ca: &str, certificate: &str, key: &str) -> Result<Credentials, CredentialsError> {
    Credentials::new(ca.as_bytes(), certificate.as_bytes(), key.as_bytes())
}

/// Storage service that responds to each call with `NOT_FOUND` and the name in the caller's certificate.
/// `PinBlobs` waits for `release` first. `ReadShard` returns the messages of its request instead.
#[derive(Clone, Default)]
struct Echo {
    calls: Arc<AtomicUsize>,
    release: Arc<Notify>,
}

impl tonic::server::NamedService for Echo {
    const NAME: &'static str = "cairn.storage.v1.Storage";
}

impl tower::Service<http::Request<Body>> for Echo {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let release = Arc::clone(&self.release);
        Box::pin(async move {
            if request.uri().path() == bulk::READ_SHARD {
                return Ok(http::Response::new(request.into_body()));
            }
            if request.uri().path().ends_with("PinBlobs") {
                release.notified().await;
            }
            let holder = identity::holder(&tonic::Request::from_http(request));
            let name = holder.map(|holder| holder.to_string());
            Ok(Status::not_found(name.unwrap_or_default()).into_http())
        })
    }
}

struct Server {
    address: SocketAddr,
    echo: Echo,
}

impl Server {
    async fn start(tls: Option<&Tls>) -> Self {
        let metrics = Metrics::new();
        let echo = Echo::default();
        let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
        let incoming = incoming.with_tls(tls.cloned());
        let router = cairn_rpc::server::builder(&metrics).add_service(echo.clone());
        Tasks::new().spawn("serve", async move {
            router.serve_with_incoming(incoming).await.unwrap();
        });
        Self { address, echo }
    }

    fn channel(&self, tls: Option<&Tls>) -> Channel {
        let address = self.address.to_string();
        let channel = dialer(tls).connect_named(Role::Storage, "storage-1", &address);
        channel.unwrap()
    }

    fn calls(&self) -> usize {
        self.echo.calls.load(Ordering::SeqCst)
    }
}

fn dialer(tls: Option<&Tls>) -> Dialer {
    Dialer::new(&Metrics::new()).with_tls(tls.cloned())
}

fn name(tls: &Tls, node: NodeId, role: Role, name: &str) {
    let name = name.to_owned();
    dialer(Some(tls)).learn_names(&[(node, NodeName { role, name })]);
}

/// Returns the name under which the server has served a call, or the failure of the call.
async fn call_as(channel: &Channel, role: Role) -> Result<String, Status> {
    let caller = CallerIdentity::new(ClusterId::new(1), CALLER, role);
    let mut client = StorageClient::with_interceptor(channel.clone(), caller);
    let reply = tokio::time::timeout(TIMEOUT, client.describe(DescribeRequest {})).await;
    match reply.unwrap().unwrap_err() {
        status if status.code() == Code::NotFound => Ok(status.message().to_owned()),
        status => Err(status),
    }
}

async fn call(channel: &Channel) -> Result<String, Status> {
    call_as(channel, Role::Gateway).await
}

/// Repeats a call until it fails.
async fn first_failure(channel: &Channel) -> Result<String, Status> {
    let failing = async {
        while call(channel).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, failing).await.unwrap();
    call(channel).await
}

/// Asserts that a call has failed for this reason, and certainly had no effect.
#[track_caller]
fn assert_refused(called: Result<String, Status>, reason: &str) {
    let status = called.unwrap_err();
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    let is_unsent = causes.any(<dyn Error>::is::<tonic::ConnectError>);
    let text = error_chain(&status);
    assert!(is_unsent || outcome(&status) == Outcome::Refused, "{text}");
    assert!(text.contains(reason), "{text}");
}

#[tokio::test]
async fn handshake_is_refused_unless_both_sides_are_the_expected_ones() {
    let ca = Ca::new();
    let foreign = Ca::new();
    let trusting = |uri| Tls::new(foreign.credentials(uri, LONG, &[&ca, &foreign]));
    let gateway = || ca.tls(GATEWAY);
    for (server, client, reason) in [
        (
            trusting(STORAGE),
            gateway(),
            "peer's certificate is not signed",
        ),
        (ca.tls(STORAGE), trusting(GATEWAY), "the peer's tls.ca_file"),
        (
            ca.tls(STORAGE),
            ca.tls("cairn://other/gateway/gateway-1"),
            "cluster other",
        ),
        (
            ca.tls("cairn://test/meta/storage-1"),
            gateway(),
            "expected storage node",
        ),
        (
            ca.tls("cairn://test/storage/storage-2"),
            gateway(),
            "node storage-1",
        ),
    ] {
        let server = Server::start(Some(&server)).await;
        assert_refused(call(&server.channel(Some(&client))).await, reason);
        assert_eq!(server.calls(), 0, "{reason}");
    }
    let server = Server::start(Some(&ca.tls("cairn://test/storage/storage-*"))).await;
    let caller = call(&server.channel(Some(&gateway()))).await;
    assert_eq!(caller.unwrap(), GATEWAY);
}

#[tokio::test]
async fn processes_with_and_without_tls_do_not_talk() {
    let ca = Ca::new();
    let server = Server::start(Some(&ca.tls(STORAGE))).await;
    assert!(call(&server.channel(None)).await.is_err());
    assert_eq!(server.calls(), 0);

    let plain = Server::start(None).await;
    let called = call(&plain.channel(Some(&ca.tls(GATEWAY)))).await;
    assert_refused(called, "the peer does not use TLS");
    assert_eq!(plain.calls(), 0);
}

#[tokio::test]
async fn call_must_claim_the_role_and_a_node_of_its_certificate() {
    let ca = Ca::new();
    let tls = ca.tls(STORAGE);
    let server = Server::start(Some(&tls)).await;
    let channel = server.channel(Some(&ca.tls("cairn://test/meta/meta-1")));
    assert_refused(call(&channel).await, "may not call as role gateway");
    for (role, other) in [(Role::Meta, "meta-2"), (Role::Storage, "meta-1")] {
        name(&tls, CALLER, role, other);
        assert_refused(call_as(&channel, Role::Meta).await, "is known as");
    }
    assert_eq!(server.calls(), 0);
    name(&tls, CALLER, Role::Meta, "meta-1");
    call_as(&channel, Role::Meta).await.unwrap();
}

#[tokio::test]
async fn name_of_a_server_is_checked_as_soon_as_it_is_known() {
    let ca = Ca::new();
    let server = Server::start(Some(&ca.tls(STORAGE))).await;
    let tls = ca.tls(GATEWAY);
    let node = NodeId::new(1);
    let address = server.address.to_string();
    let connect = |role| dialer(Some(&tls)).connect_node(role, node, &address);
    let as_meta = connect(Role::Meta).unwrap();
    assert_refused(call(&as_meta).await, "expected a meta node");
    let channel = connect(Role::Storage).unwrap();
    call(&channel).await.unwrap();
    name(&tls, node, Role::Storage, "storage-2");
    assert_refused(call(&channel).await, "known as storage node storage-2");
}

#[tokio::test]
async fn certificate_that_expires_ends_the_use_of_open_connections() {
    let ca = Ca::new();
    let short = |uri| Tls::new(ca.credentials(uri, (-60, 4), &[&ca]));
    let lasting = Server::start(Some(&ca.tls(STORAGE))).await;
    let expiring = Server::start(Some(&short(STORAGE))).await;
    let client = short(GATEWAY);
    let from_expiring = lasting.channel(Some(&client));
    let to_expiring = expiring.channel(Some(&ca.tls(GATEWAY)));
    call(&from_expiring).await.unwrap();
    call(&to_expiring).await.unwrap();

    assert_refused(first_failure(&from_expiring).await, "gateway-1 has expired");
    assert_refused(first_failure(&to_expiring).await, "certificate has expired");
    assert_refused(call(&lasting.channel(Some(&client))).await, "as expired");
    client.replace(ca.credentials(GATEWAY, LONG, &[&ca]));
    call(&from_expiring).await.unwrap();
}

#[tokio::test]
async fn removed_ca_loses_open_connections_but_calls_in_flight_finish() {
    const RENEWED: &str = "cairn://test/gateway/gateway-*";
    let old = Ca::new();
    let new = Ca::new();
    let both = [&old, &new];
    let tls = Tls::new(new.credentials(STORAGE, LONG, &both));
    let server = Server::start(Some(&tls)).await;
    let client = Tls::new(old.credentials(GATEWAY, LONG, &both));
    let channel = server.channel(Some(&client));
    let left_behind = server.channel(Some(&Tls::new(old.credentials(GATEWAY, LONG, &both))));
    call(&left_behind).await.unwrap();

    let mut stub = StorageClient::new(channel.clone());
    let in_flight = stub.pin_blobs(PinBlobsRequest::default());
    let replacing = async {
        while server.calls() < 2 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        client.replace(new.credentials(RENEWED, LONG, &[&new]));
        tls.replace(new.credentials(STORAGE, LONG, &[&new]));
        assert_eq!(call(&channel).await.unwrap(), RENEWED);
        assert_refused(call(&left_behind).await, "not signed by a CA");
        server.echo.release.notify_one();
    };
    let both = futures::future::join(in_flight, replacing);
    let (finished, ()) = tokio::time::timeout(TIMEOUT, both).await.unwrap();
    assert_eq!(finished.unwrap_err().message(), GATEWAY);
}

#[tokio::test]
async fn server_of_a_removed_ca_gets_no_further_call() {
    let old = Ca::new();
    let new = Ca::new();
    let server = Tls::new(old.credentials(STORAGE, LONG, &[&old, &new]));
    let server = Server::start(Some(&server)).await;
    let client = Tls::new(new.credentials(GATEWAY, LONG, &[&old, &new]));
    let channel = server.channel(Some(&client));
    call(&channel).await.unwrap();
    client.replace(new.credentials(GATEWAY, LONG, &[&new]));
    assert_refused(call(&channel).await, "not signed by a CA");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_fails_while_credentials_change_all_the_time() {
    let ca = Ca::new();
    let tls = ca.tls(STORAGE);
    let client = ca.tls(GATEWAY);
    let channel = Server::start(Some(&tls)).await.channel(Some(&client));
    let callers = (0..8).map(async |_| {
        for round in 0..100 {
            if round % 20 == 0 {
                tls.replace(ca.credentials(STORAGE, LONG, &[&ca]));
                client.replace(ca.credentials(GATEWAY, LONG, &[&ca]));
            }
            call(&channel).await.unwrap();
        }
    });
    futures::future::join_all(callers).await;
}

#[tokio::test]
async fn silent_peer_blocks_nobody_and_is_dropped() {
    let ca = Ca::new();
    let server = Server::start(Some(&ca.tls(STORAGE))).await;
    let mut silent = TcpStream::connect(server.address).await.unwrap();
    call(&server.channel(Some(&ca.tls(GATEWAY)))).await.unwrap();
    assert!(silent.try_read(&mut [0]).is_err(), "it is still open");
    tokio::time::pause();
    let closed = tokio::time::timeout(TIMEOUT, silent.read(&mut [0])).await;
    assert_eq!(closed.unwrap().unwrap(), 0);
}

#[tokio::test]
async fn certificate_may_come_from_an_intermediate_ca_whose_clock_is_ahead() {
    let root = Ca::new();
    let intermediate = root.intermediate();
    let tls = |uri| {
        let (certificate, key) = intermediate.sign(&params(uri, (120, 3_600)));
        let chain = certificate + &intermediate.0.pem();
        Tls::new(load(&root.0.pem(), &chain, &key).unwrap())
    };
    let server = Server::start(Some(&tls(STORAGE))).await;
    call(&server.channel(Some(&tls(GATEWAY)))).await.unwrap();
}

#[test]
fn unusable_files_are_refused_with_the_reason() {
    let ca = Ca::new();
    let trusted = ca.0.pem();
    let refusal = |params: &CertificateParams| {
        let (certificate, key) = ca.sign(params);
        load(&trusted, &certificate, &key).unwrap_err()
    };
    let good = params(STORAGE, LONG);
    let mut server_only = good.clone();
    server_only.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let mut two_names = good.clone();
    let second = SanType::URI(GATEWAY.try_into().unwrap());
    two_names.subject_alt_names.push(second);
    let (certificate, key) = ca.sign(&good);
    let (_, other_key) = ca.sign(&good);
    let half = |text: &str| text.split_at(text.len() / 2).0.to_owned();
    let refused = |ca: &str, certificate: &str, key: &str| load(ca, certificate, key).unwrap_err();
    let half_bundle = trusted.clone() + &half(&trusted);
    for (error, reason) in [
        (refusal(&params(STORAGE, (-60, -2))), "has expired"),
        (refusal(&params(STORAGE, (900, 1_800))), "not valid yet"),
        (refusal(&params("spiffe://test/a", LONG)), "exactly one URI"),
        (refusal(&two_names), "exactly one URI"),
        (refusal(&server_only), "client authentication"),
        (
            refused(&trusted, &certificate, &other_key),
            "does not match",
        ),
        (
            refused(&Ca::new().0.pem(), &certificate, &key),
            "not signed",
        ),
        (refused(&half_bundle, &certificate, &key), "CA file"),
        (refused("", &certificate, &key), "CA file"),
        (
            refused(&trusted, &half(&certificate), &key),
            "certificate file",
        ),
        (refused(&trusted, &certificate, &half(&key)), "key file"),
    ] {
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }
}

#[tokio::test]
async fn open_call_delivers_each_message_at_once() {
    let ca = Ca::new();
    let server = Server::start(Some(&ca.tls(STORAGE))).await;
    let channel = server.channel(Some(&ca.tls(GATEWAY)));
    let caller = CallerIdentity::new(ClusterId::new(1), CALLER, Role::Gateway);
    let (sender, mut queue) = tokio::sync::mpsc::channel::<ReadShardResponse>(1);
    let requests = stream::poll_fn(move |cx| queue.poll_recv(cx));
    let call = bulk::call((channel, caller), bulk::READ_SHARD, requests);
    let mut echoes: bulk::Messages<ReadShardResponse> = call.await.unwrap();
    // If each message waited for a ping to flush it, they would take several times the timeout.
    let exchange = async {
        for len in [1, 300, 20_000, 300_000].repeat(20) {
            let message = ReadShardResponse {
                data: vec![7; len].into(),
                ..ReadShardResponse::default()
            };
            sender.send(message).await.unwrap();
            assert_eq!(echoes.next().await.unwrap().unwrap().data.len(), len);
        }
    };
    tokio::time::timeout(TIMEOUT, exchange).await.unwrap();
}
