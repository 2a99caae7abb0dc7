//! Keys for another S3 server: fixed ones, those in a file that another program renews, or sessions of a role.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_policy::SecretKey;
use cairn_remote::HttpClient;
use cairn_runtime::{SharedClock, SystemClock, error_chain, text, threads};
use cairn_s3::date::parse_iso8601;
use cairn_s3::uri::encode;
use cairn_s3::xml::Reply;
use http::{Request, header};
use threads::spawn_blocking;
use tokio::sync::Mutex;

use crate::{Keys, Rejection};

/// Maximum length of a file or of a response of STS in bytes.
const DOCUMENT_LEN_MAX: usize = 64 * 1024;

/// Timeout for obtaining keys.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Time between two attempts while the keys are missing, expired or rejected.
const URGENT_INTERVAL: Duration = Duration::from_secs(1);

/// Time between two attempts while the old keys still work.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// Time for which the keys from a file are used without another successful read.
const FILE_GRACE: Duration = Duration::from_secs(10);

/// Source of the keys that sign requests. Clones share their session.
#[derive(Debug, Clone)]
pub struct Credentials(Arc<Provider>);

/// Parameters of `AssumeRoleWithWebIdentity`.
#[derive(Debug)]
pub struct WebIdentity {
    /// Server that issues the sessions: AWS STS, or the S3 server itself.
    pub sts: HttpClient,
    /// Role to assume; empty for a service that derives the rights from the token.
    pub role_arn: String,
    /// File with the token, which is read again for each session.
    pub token_file: PathBuf,
}

struct Provider {
    source: Source,
    clock: SharedClock,
    /// Locked during a renewal, so that concurrent requests share one.
    session: Mutex<Session>,
    is_rejected: AtomicBool,
}

#[derive(Debug)]
enum Source {
    Fixed(Arc<Keys>),
    File(PathBuf),
    WebIdentity(Box<WebIdentity>),
}

/// Latest keys, with times of the monotonic clock.
#[derive(Debug, Default)]
struct Session {
    keys: Option<Arc<Keys>>,
    /// Reason why the last attempt gave no keys.
    failure: String,
    earliest_attempt: Duration,
    renewal: Duration,
    expiry: Duration,
}

impl Credentials {
    /// Uses one key, whose id must be printable ASCII.
    pub fn fixed(access_key: &str, secret_key: SecretKey) -> Self {
        let keys = Keys {
            access_key: access_key.to_owned(),
            secret_key,
            session_token: None,
        };
        Self::of_keys(keys)
    }

    /// Uses keys that may be temporary, and never renews them.
    pub fn of_keys(keys: Keys) -> Self {
        Self::new(Source::Fixed(Arc::new(keys)), SystemClock::shared())
    }

    /// Uses the profile `default` in a credentials file of the AWS CLI, and follows changes of the file.
    pub fn file(path: PathBuf, clock: SharedClock) -> Self {
        Self::new(Source::File(path), clock)
    }

    /// Uses sessions of a role, each for half of its lifetime.
    pub fn web_identity(identity: WebIdentity, clock: SharedClock) -> Self {
        Self::new(Source::WebIdentity(Box::new(identity)), clock)
    }

    fn new(source: Source, clock: SharedClock) -> Self {
        Self(Arc::new(Provider {
            source,
            clock,
            session: Mutex::default(),
            is_rejected: AtomicBool::new(false),
        }))
    }

    /// Causes an early renewal, because the session may have been revoked.
    pub(crate) fn note_rejection(&self) {
        self.0.is_rejected.store(true, Ordering::Relaxed);
    }

    /// Returns valid keys, and renews them first if that is due. Cancel safe.
    pub(crate) async fn keys(&self) -> io::Result<Arc<Keys>> {
        let clock = &self.0.clock;
        let mut session = self.0.session.lock().await;
        let now = clock.monotonic();
        if now >= session.earliest_attempt
            && (self.0.is_rejected.swap(false, Ordering::Relaxed) || now >= session.renewal)
        {
            session.renewal = session.expiry.min(now + RETRY_INTERVAL);
            let fetched =
                tokio::time::timeout(RENEWAL_TIMEOUT, Box::pin(self.0.source.fetch(clock))).await;
            session.earliest_attempt = clock.monotonic() + URGENT_INTERVAL;
            match fetched.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok((keys, lifetime)) => {
                    session.keys = Some(keys);
                    session.renewal = now + lifetime / 2;
                    session.expiry = clock
                        .monotonic()
                        .saturating_add(lifetime.max(URGENT_INTERVAL));
                }
                Err(error) => session.failure = error_chain(&error),
            }
        }
        // The kind of the error is never `NotFound`, which callers would attribute to their object.
        let keys = session.keys.clone().filter(|_| now < session.expiry);
        keys.ok_or_else(|| io::Error::other(format!("obtain credentials: {}", session.failure)))
    }
}

impl std::fmt::Debug for Provider {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.source)
    }
}

impl Source {
    /// Returns keys and their lifetime.
    async fn fetch(&self, clock: &SharedClock) -> io::Result<(Arc<Keys>, Duration)> {
        match self {
            Self::Fixed(keys) => Ok((Arc::clone(keys), Duration::MAX)),
            Self::File(path) => {
                let reason = "credentials_file needs aws_access_key_id and aws_secret_access_key under [default]";
                let keys = keys_of_profile(&read(path).await?);
                Ok((keys.ok_or_else(|| io::Error::other(reason))?, FILE_GRACE))
            }
            Self::WebIdentity(identity) => identity.assume_role(clock).await,
        }
    }
}

impl WebIdentity {
    async fn assume_role(&self, clock: &SharedClock) -> io::Result<(Arc<Keys>, Duration)> {
        let token = read(&self.token_file).await?;
        let mut form = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15".to_owned();
        form.extend([
            "&RoleSessionName=cairn&WebIdentityToken=",
            &encode(text::trim(&token)),
        ]);
        if !self.role_arn.is_empty() {
            form.extend(["&RoleArn=", &encode(&self.role_arn)]);
        }
        let request = Request::post("/")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.into())
            .map_err(io::Error::other)?;
        let response = self.sts.send(request, DOCUMENT_LEN_MAX).await?;
        if !response.status().is_success() {
            return Err(io::Error::other(Rejection::new(response.into())));
        }
        let reply = Reply::parse(response.body()).document;
        let names = ["AccessKeyId", "SecretAccessKey", "SessionToken"];
        let keys = keys_of(names.map(|name| reply.find(name)));
        let expiry = reply.find("Expiration").and_then(parse_iso8601);
        let lifetime = expiry.map(|end| Duration::from_millis(end.millis_since(clock.now())));
        keys.zip(lifetime)
            .ok_or_else(|| io::Error::other("the response has no session; check sts_address"))
    }
}

fn keys_of([access_key, secret_key, token]: [Option<&str>; 3]) -> Option<Arc<Keys>> {
    Keys::new(access_key?, SecretKey::new(secret_key?), token).map(Arc::new)
}

/// Reads the profile `default` in a credentials file of the AWS CLI.
fn keys_of_profile(file: &str) -> Option<Arc<Keys>> {
    let lines = file
        .lines()
        .map(str::trim)
        .skip_while(|line| *line != "[default]");
    let lines = lines.skip(1).take_while(|line| !line.starts_with('['));
    let pairs = lines.filter_map(|line| line.split_once('='));
    let names = [
        "aws_access_key_id",
        "aws_secret_access_key",
        "aws_session_token",
    ];
    keys_of(names.map(|name| {
        let pair = pairs
            .clone()
            .find(|(key, _)| key.trim().eq_ignore_ascii_case(name));
        pair.map(|(_, value)| text::unquote(value))
    }))
}

async fn read(path: &Path) -> io::Result<String> {
    let file = path.to_owned();
    let content = spawn_blocking(move || text::read_file(&file, DOCUMENT_LEN_MAX as u64)).await?;
    content.map_err(|error| io::Error::other(format!("read {}: {error}", path.display())))
}
