//! Harness of the conformance tests: an endpoint, AWS SDK clients for it, and a separate bucket for each
//! test.
//!
//! `CAIRN_TEST_ENDPOINT` (an `http://` URL), `CAIRN_TEST_ACCESS_KEY`, `CAIRN_TEST_SECRET_KEY` and
//! `CAIRN_TEST_REGION` select an endpoint of any vendor. Without them, each test process starts a `cairn dev`
//! with six directories, which exits with the process.
//!
//! Where S3 servers differ, a test requests an endpoint with a certain dialect, `aws` or `ceph`. An external
//! endpoint has the dialect in `CAIRN_TEST_DIALECT`, and tests of the other dialect are skipped. Without an
//! external endpoint, a server is started for each dialect.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the server from outside: they read their own environment and the real clock"
)]

mod requests;

use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_credential_types::Credentials;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::{BehaviorVersion, Region, StalledStreamProtectionConfig};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_s3::operation::list_object_versions::ListObjectVersionsOutput;
use aws_sdk_s3::operation::put_object::PutObjectOutput;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{
    BucketVersioningStatus, CompletedMultipartUpload, CompletedPart, EncodingType,
    VersioningConfiguration,
};
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{self, Options, Server};
use cairn_dev_tests::sign::Signer;
use cairn_dev_tests::xml;
use percent_encoding::percent_decode_str;

/// Minimum length of every part of a multipart upload except the last.
pub const MIN_PART_BYTES: u64 = 5 * 1024 * 1024;
/// Bytes per mebibyte.
pub const MIB: u64 = 1024 * 1024;

/// Behaviour of an endpoint where S3 servers differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Behaviour of AWS S3.
    Aws,
    /// Behaviour of Ceph's gateway.
    Ceph,
}

/// Endpoint under test.
#[derive(Debug)]
pub struct Endpoint {
    /// Host and port, as sent in `Host`.
    pub host: String,
    /// Address to connect to.
    pub address: SocketAddr,
    /// Credentials and region that sign requests.
    pub signer: Signer,
    /// Behaviour where S3 servers differ.
    pub dialect: Dialect,
    // The server that this process started, if any. Never dropped: the kernel kills it when this process
    // exits.
    server: Option<(Server, Scratch)>,
}

impl Endpoint {
    /// Opens a new connection.
    ///
    /// # Panics
    /// If the connection fails.
    pub fn connect(&self) -> Connection {
        Connection::connect(self.address)
    }

    /// Signs a request and sends it over a new connection.
    ///
    /// # Panics
    /// If there is no complete response.
    pub fn exchange(&self, request: Request) -> Response {
        let signed = self.sign(request);
        self.connect().exchange(&signed)
    }

    /// Signs a request for this endpoint with the current time.
    pub fn sign(&self, request: Request) -> Request {
        request.signed(&self.signer, &self.host)
    }

    /// Server started by this process; `None` for an endpoint set in the environment.
    pub fn server(&self) -> Option<&Server> {
        self.server.as_ref().map(|(server, _)| server)
    }
}

/// Returns the endpoint of this test process. The first call may start a server.
///
/// # Panics
/// If the environment variables for an endpoint are invalid or incomplete, or if the server does not start.
pub fn endpoint() -> &'static Endpoint {
    static ENDPOINT: OnceLock<Endpoint> = OnceLock::new();
    ENDPOINT.get_or_init(|| match std::env::var("CAIRN_TEST_ENDPOINT") {
        Ok(url) => endpoint_from_url(&url),
        Err(_) => start_endpoint(Dialect::Aws),
    })
}

/// Returns an endpoint with this dialect; `None` if the environment sets an endpoint with the other dialect.
///
/// # Panics
/// See [`endpoint`].
pub fn endpoint_with_dialect(dialect: Dialect) -> Option<&'static Endpoint> {
    static CEPH: OnceLock<Endpoint> = OnceLock::new();
    let first = endpoint();
    if first.dialect == dialect {
        return Some(first);
    }
    if first.server().is_none() {
        cairn_dev_tests::skip::report(format!(
            "the endpoint does not have the dialect {dialect:?}"
        ));
        return None;
    }
    Some(CEPH.get_or_init(|| start_endpoint(dialect)))
}

/// Creates an AWS SDK client that never retries, so that no error is hidden.
///
/// Create one client per test, because all requests of a client must run on the same Tokio runtime.
pub fn sdk_client() -> Client {
    sdk_client_at(endpoint())
}

/// Like [`sdk_client`], for another endpoint.
pub fn sdk_client_at(endpoint: &Endpoint) -> Client {
    let signer = &endpoint.signer;
    let credentials = Credentials::new(
        &signer.access_key,
        &signer.secret_key,
        None,
        None,
        "conformance",
    );
    // The server closes a connection after 20 idle seconds. A test that computes meanwhile would not notice that,
    // and send its next request there, without a retry.
    let http = aws_smithy_http_client::Builder::new().pool_idle_timeout(Duration::from_secs(5));
    // An emulated processor without AES instructions can need more than the default of five seconds for a stripe.
    let stalls = StalledStreamProtectionConfig::enabled().grace_period(Duration::from_mins(1));
    let config = aws_sdk_s3::Config::builder()
        .stalled_stream_protection(stalls.build())
        .behavior_version(BehaviorVersion::latest())
        .http_client(http.build_http())
        .endpoint_url(format!("http://{}", endpoint.host))
        .region(Region::new(signer.region.clone()))
        .credentials_provider(credentials)
        .force_path_style(true)
        .retry_config(RetryConfig::disabled())
        .build();
    Client::from_conf(config)
}

/// Bucket of one test. Dropping it deletes the bucket and its content.
#[derive(Debug)]
pub struct Bucket {
    name: String,
    client: Client,
    endpoint: &'static Endpoint,
}

impl Bucket {
    /// Creates a bucket with a unique name.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub async fn create() -> Self {
        Self::create_at(endpoint()).await
    }

    /// Like [`Bucket::create`], at another endpoint.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub async fn create_at(endpoint: &'static Endpoint) -> Self {
        let bucket = Self::named(unique_name(), endpoint);
        let created = bucket.create_bucket();
        created.send().await.expect("create a bucket");
        bucket
    }

    /// Like [`Bucket::create`], at an endpoint with this dialect; `None` if there is no such endpoint.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub async fn create_with_dialect(dialect: Dialect) -> Option<Self> {
        Some(Self::create_at(endpoint_with_dialect(dialect)?).await)
    }

    /// Like [`Bucket::create`], with object lock enabled.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub async fn with_object_lock() -> Self {
        Self::with_object_lock_at(endpoint()).await
    }

    /// Like [`Bucket::with_object_lock`], at another endpoint.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub async fn with_object_lock_at(endpoint: &'static Endpoint) -> Self {
        let bucket = Self::named(unique_name(), endpoint);
        let create = bucket.create_bucket();
        let created = create.object_lock_enabled_for_bucket(true).send().await;
        created.expect("create a bucket with object lock");
        bucket
    }

    /// Wraps a bucket that the test creates itself. Dropping the value deletes the bucket.
    pub fn named(name: String, endpoint: &'static Endpoint) -> Self {
        Self {
            name,
            client: sdk_client_at(endpoint),
            endpoint,
        }
    }

    /// Like [`Bucket::create`], for a test without a runtime.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub fn create_blocking() -> Self {
        runtime().block_on(Self::create())
    }

    /// Like [`Bucket::create`], with versioning enabled.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub async fn versioned() -> Self {
        let bucket = Self::create().await;
        bucket.set_versioning(BucketVersioningStatus::Enabled).await;
        bucket
    }

    /// Like [`Bucket::versioned`], for a test without a runtime.
    ///
    /// # Panics
    /// If the bucket cannot be created.
    pub fn versioned_blocking() -> Self {
        runtime().block_on(Self::versioned())
    }

    /// Name, unique over all test processes.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Endpoint that has the bucket.
    pub fn endpoint(&self) -> &'static Endpoint {
        self.endpoint
    }

    /// AWS SDK client for the bucket's endpoint.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Writes an object in one request.
    ///
    /// # Panics
    /// If the request fails.
    pub async fn put(&self, key: &str, body: impl Into<ByteStream>) -> PutObjectOutput {
        let put = self.put_object(key);
        let sent = put.body(body.into()).send().await;
        sent.unwrap_or_else(|error| panic!("put {key:?}: {error:?}"))
    }

    /// Reads a whole object.
    ///
    /// # Panics
    /// If the object cannot be read.
    pub async fn get(&self, key: &str) -> Vec<u8> {
        let get = self.get_object(key);
        let sent = get.send().await;
        let object = sent.unwrap_or_else(|error| panic!("get {key:?}: {error:?}"));
        let body = object.body.collect().await;
        let body = body.unwrap_or_else(|error| panic!("read {key:?}: {error:?}"));
        body.to_vec()
    }

    /// Whether a key has a current object.
    ///
    /// # Panics
    /// If the request fails with a status other than 404.
    pub async fn has(&self, key: &str) -> bool {
        let head = self.head_object(key);
        match head.send().await {
            Ok(_) => true,
            Err(error) if status_of(&error) == 404 => false,
            Err(error) => panic!("head {key:?}: {error:?}"),
        }
    }

    /// Lists all keys, over all pages of `ListObjectsV2`.
    ///
    /// # Panics
    /// If a request fails.
    pub async fn keys(&self) -> Vec<String> {
        keys(&self.client, &self.name)
            .await
            .expect("list the bucket")
    }

    /// Sets the versioning status.
    ///
    /// # Panics
    /// If the request fails.
    pub async fn set_versioning(&self, status: BucketVersioningStatus) {
        let configuration = VersioningConfiguration::builder().status(status).build();
        let put = self.put_bucket_versioning();
        let put = put.versioning_configuration(configuration);
        put.send().await.expect("set versioning");
    }

    /// Returns the versioning status.
    ///
    /// # Panics
    /// If the request fails.
    pub async fn versioning(&self) -> Option<BucketVersioningStatus> {
        let get = self.get_bucket_versioning();
        get.send().await.expect("get versioning").status
    }

    /// Returns the first page of versions whose keys have this prefix, in the order of the response. Each row
    /// has the key, the version id, and whether the version is a delete marker.
    ///
    /// # Panics
    /// If the request fails.
    pub fn versions(&self, prefix: &str) -> Vec<(String, String, bool)> {
        let list = Request::new("GET", format!("/{}", self.name)).query("versions", "");
        let response = self.endpoint.exchange(list.query("prefix", prefix));
        assert_eq!(response.status, 200, "{}", response.text());
        let keys = xml::texts(&response.body, "Key");
        let versions = xml::texts(&response.body, "VersionId");
        // The SDK returns versions and delete markers separately, and loses their common order.
        let text = response.text();
        let positions = |element, is_marker| {
            let matches = text.match_indices(element);
            matches.map(move |(at, _)| (at, is_marker))
        };
        let mut is_marker_at: Vec<(usize, bool)> = positions("<Version>", false).collect();
        is_marker_at.extend(positions("<DeleteMarker>", true));
        is_marker_at.sort_unstable();
        assert_eq!(
            (keys.len(), versions.len()),
            (is_marker_at.len(), is_marker_at.len())
        );
        let is_marker_at = is_marker_at.into_iter().map(|(_, is_marker)| is_marker);
        let rows = keys.into_iter().zip(versions).zip(is_marker_at);
        rows.map(|((key, version), is_marker)| (key, version, is_marker))
            .collect()
    }

    /// Creates a multipart upload and returns its id.
    ///
    /// # Panics
    /// If the request fails.
    pub async fn create_upload(&self, key: &str) -> String {
        let create = self.client.create_multipart_upload();
        let created = create.bucket(&self.name).key(key).send().await;
        let created = created.expect("create a multipart upload");
        created.upload_id.expect("an upload has an id")
    }

    /// Uploads a part and returns its entry for `CompleteMultipartUpload`.
    ///
    /// # Panics
    /// If the request fails.
    pub async fn put_part(
        &self,
        key: &str,
        upload: &str,
        number: i32,
        body: impl Into<ByteStream>,
    ) -> CompletedPart {
        let put = self.upload_part(key);
        let put = put.upload_id(upload).part_number(number).body(body.into());
        let sent = put.send().await;
        let sent = sent.unwrap_or_else(|error| panic!("upload part {number}: {error:?}"));
        CompletedPart::builder()
            .part_number(number)
            .set_e_tag(sent.e_tag)
            .build()
    }
}

/// Creates the request body for `CompleteMultipartUpload`.
pub fn completed_upload(parts: Vec<CompletedPart>) -> CompletedMultipartUpload {
    CompletedMultipartUpload::builder()
        .set_parts(Some(parts))
        .build()
}

/// Returns a bucket name that no other test uses, including tests of other processes.
///
/// # Panics
/// If the system clock is before 1970.
pub fn unique_name() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let millis = since.expect("a clock after 1970").as_millis();
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    format!("conformance-{millis:x}-{}-{count}", std::process::id())
}

/// Returns status and error code of a rejected request. The code is empty if the response has none.
///
/// # Panics
/// If the request succeeded or got no response.
#[track_caller]
pub fn refusal<Output, Fault>(result: Result<Output, SdkError<Fault>>) -> (u16, String)
where
    Output: std::fmt::Debug,
    Fault: ProvideErrorMetadata + std::fmt::Debug,
{
    match result {
        Ok(output) => panic!("the request succeeded: {output:?}"),
        Err(SdkError::ServiceError(refused)) => {
            let code = refused.err().code().unwrap_or_default().to_owned();
            (refused.raw().status().as_u16(), code)
        }
        // The SDK has no model for some responses, such as 304.
        Err(SdkError::ResponseError(response)) => (response.raw().status().as_u16(), String::new()),
        Err(error) => panic!("no response: {error:?}"),
    }
}

/// Asserts that a request was rejected with this status and error code.
///
/// # Panics
/// If the request succeeded, got no response or was rejected with another error.
#[track_caller]
pub fn assert_refused<Output, Fault>(
    result: Result<Output, SdkError<Fault>>,
    status: u16,
    code: &str,
) where
    Output: std::fmt::Debug,
    Fault: ProvideErrorMetadata + std::fmt::Debug,
{
    assert_eq!(refusal(result), (status, code.to_owned()));
}

fn status_of<Fault>(error: &SdkError<Fault>) -> u16 {
    error
        .raw_response()
        .map_or(0, |response| response.status().as_u16())
}

fn endpoint_from_url(url: &str) -> Endpoint {
    let host = url
        .strip_prefix("http://")
        .unwrap_or_else(|| panic!("CAIRN_TEST_ENDPOINT is {url:?}, but must start with http://"))
        .trim_end_matches('/');
    let resolved = match host.rsplit_once(':') {
        Some(_) => host.to_socket_addrs(),
        None => (host, 80).to_socket_addrs(),
    };
    let address = resolved.ok().and_then(|mut matches| matches.next());
    let variable = |name: &str| {
        std::env::var(name).unwrap_or_else(|_| panic!("CAIRN_TEST_ENDPOINT is set, but not {name}"))
    };
    Endpoint {
        host: host.to_owned(),
        address: address.unwrap_or_else(|| panic!("{host:?} resolves to no address")),
        signer: Signer {
            access_key: variable("CAIRN_TEST_ACCESS_KEY"),
            secret_key: variable("CAIRN_TEST_SECRET_KEY"),
            region: std::env::var("CAIRN_TEST_REGION")
                .unwrap_or_else(|_| server::REGION.to_owned()),
        },
        dialect: match std::env::var("CAIRN_TEST_DIALECT").as_deref() {
            Ok("ceph") => Dialect::Ceph,
            Ok("aws") | Err(_) => Dialect::Aws,
            Ok(other) => panic!("CAIRN_TEST_DIALECT is {other:?}, expected aws or ceph"),
        },
        server: None,
    }
}

fn start_endpoint(dialect: Dialect) -> Endpoint {
    let (name, setting) = match dialect {
        Dialect::Aws => ("conformance", "aws"),
        Dialect::Ceph => ("conformance-ceph", "ceph"),
    };
    let scratch = Scratch::new(name);
    // Six directories are the minimum for 4+2, the default erasure profile of clusters.
    let options = Options::new(&scratch, scratch.disks(6));
    let options = options.env("CAIRN_S3_DIALECT", setting);
    let server = Server::start(&options);
    Endpoint {
        host: options.s3.to_string(),
        address: options.s3,
        signer: server.signer(),
        dialect,
        server: Some((server, scratch)),
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        let name = std::mem::take(&mut self.name);
        // Runs on a separate thread, because the test's runtime cannot block here. Errors are ignored: a
        // failed test has already reported its own error, and the server's directories are removed when this
        // process exits.
        let endpoint = self.endpoint;
        let removal = thread::spawn(move || runtime().block_on(remove(&name, endpoint)));
        let _ = removal.join();
    }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("build a runtime")
}

async fn remove(name: &str, endpoint: &Endpoint) -> Option<()> {
    let client = sdk_client_at(endpoint);
    // Keys are deleted one by one, because the SDK cannot encode some keys in the XML body of DeleteObjects.
    for key in keys(&client, name).await? {
        let delete = client.delete_object().bucket(name).key(key);
        delete.send().await.ok()?;
    }
    let emptied = client.delete_bucket().bucket(name).send().await;
    if emptied.is_ok() {
        return Some(());
    }
    remove_versions(&client, name).await?;
    client.delete_bucket().bucket(name).send().await.ok()?;
    Some(())
}

async fn remove_versions(client: &Client, name: &str) -> Option<()> {
    loop {
        let list = client.list_object_versions().bucket(name);
        let page = list.encoding_type(EncodingType::Url).send().await.ok()?;
        for (key, version, _) in version_rows(&page) {
            let delete = client.delete_object().bucket(name).key(url_decoded(&key));
            let delete = delete.version_id(version).bypass_governance_retention(true);
            delete.send().await.ok()?;
        }
        if page.is_truncated() != Some(true) {
            return Some(());
        }
    }
}

/// Returns the versions and then the delete markers from one page of an SDK listing. Each row has the key,
/// the version id, and whether it is a delete marker.
pub fn version_rows(page: &ListObjectVersionsOutput) -> Vec<(String, String, bool)> {
    let row = |key: Option<&str>, version: Option<&str>, is_marker| {
        let text = |text: Option<&str>| text.unwrap_or_default().to_owned();
        (text(key), text(version), is_marker)
    };
    let versions = page.versions().iter();
    let markers = page.delete_markers().iter();
    versions
        .map(|version| row(version.key(), version.version_id(), false))
        .chain(markers.map(|marker| row(marker.key(), marker.version_id(), true)))
        .collect()
}

/// Decodes a name from a listing with `encoding-type=url`. There, a space is `+` and a plus is `%2B`.
///
/// # Panics
/// If the decoded name is not UTF-8; keys always are.
pub fn url_decoded(name: &str) -> String {
    let spaced = name.replace('+', " ");
    let decoded = percent_decode_str(&spaced).decode_utf8();
    decoded.expect("a key is UTF-8").into_owned()
}

async fn keys(client: &Client, bucket: &str) -> Option<Vec<String>> {
    let mut keys = Vec::new();
    let mut token = None;
    loop {
        // URL-encoded, because XML cannot represent some characters of keys.
        let list = client.list_objects_v2().bucket(bucket);
        let list = list.encoding_type(EncodingType::Url);
        let page = list.set_continuation_token(token).send().await.ok()?;
        let contents = page.contents.unwrap_or_default();
        let names = contents.iter().filter_map(|object| object.key());
        keys.extend(names.map(url_decoded));
        token = page.next_continuation_token;
        if token.is_none() {
            return Some(keys);
        }
    }
}
