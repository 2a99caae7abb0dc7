//! Interface of the protocols, each of which is a submodule.

mod amqp;
mod kafka;
mod mqtt;
mod nats;
mod postgresql;
mod redis;
mod sqs;
mod transport;
mod webhook;

use std::time::Duration;

use cairn_config::event_target::{Address, BATCH_SIZE_MAX, Kind, SettingError, TargetSettings};
use cairn_remote::AddressGuard;
use cairn_runtime::SharedClock;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};

use crate::Message;
use crate::credentials::Credentials;

/// Timeout for a new connection including the login, and for the acknowledgement of a batch.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest pause. It must not outlast a server that has vanished.
const PAUSE_TIMEOUT: Duration = Duration::from_mins(3);

/// Name under which servers list the connections.
const CLIENT_NAME: &str = "cairn";

/// Error of a client library or a server. All are handled alike: the outcome is unknown, and the text is shown.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Future that ends when a batch is acknowledged.
type Sending<'a> = BoxFuture<'a, Result<(), Failure>>;

/// Authenticated session with a server.
pub(crate) trait Connection: Send {
    /// Sends a batch, and succeeds when the server has acknowledged all of it. A protocol that acknowledges single
    /// messages counts their prefix in `acknowledged`, so that a nearly full queue still permits progress.
    ///
    /// The connection is not used again after an error, or after the future was dropped.
    fn send<'a>(&'a mut self, batch: &'a [&'a Message], acknowledged: &'a mut usize)
    -> Sending<'a>;

    /// Returns `false` for a lost connection on which `send` would wait instead of failing.
    fn is_open(&self) -> bool {
        true
    }

    /// Returns the pause that the server has demanded during the last `send`, whether that has failed or not.
    fn take_pause(&mut self) -> Option<Pause> {
        None
    }
}

/// Demand of a server to send nothing for a while, on any connection.
#[derive(Clone)]
pub(crate) struct Pause {
    pub(crate) reason: String,
    pub(crate) end: Shared<BoxFuture<'static, ()>>,
}

impl Pause {
    pub(crate) fn new(reason: String, end: impl Future<Output = ()> + Send + 'static) -> Self {
        let end = tokio::time::timeout(PAUSE_TIMEOUT, end)
            .map(drop)
            .boxed()
            .shared();
        Self { reason, end }
    }
}

/// Checked settings of a target, with the services that connections need.
pub(crate) struct Receiver {
    pub(crate) kind: Kind,
    pub(crate) addresses: Vec<Address>,
    pub(crate) settings: TargetSettings,
    /// `None` for the operator's targets, which may be anywhere.
    pub(crate) guard: Option<AddressGuard>,
    clock: SharedClock,
}

/// Bounds of the batches and the parallelism of a protocol.
pub(crate) struct Limits {
    /// Maximum number of messages in a batch.
    pub(crate) messages: usize,
    /// Maximum length of the keys and bodies in a batch.
    pub(crate) bytes: usize,
    /// Whether a batch may have two messages of one key: the server never stores the second without the first.
    pub(crate) keeps_order: bool,
    /// Maximum number of batches in flight for one caller.
    pub(crate) queues: usize,
    /// Maximum number of batches in flight for all callers.
    pub(crate) connections: usize,
}

/// Parameters of one new connection.
#[derive(Clone, Copy)]
struct Server<'a> {
    receiver: &'a Receiver,
    address: &'a Address,
    credentials: &'a Credentials,
}

impl Receiver {
    pub(crate) fn new(settings: TargetSettings, clock: SharedClock) -> Result<Self, SettingError> {
        let (kind, addresses) = settings.parse()?;
        Ok(Self {
            kind,
            addresses,
            settings,
            guard: None,
            clock,
        })
    }

    /// Connects and logs in, without a timeout. Cancel safe.
    pub(crate) fn connect<'a>(
        &'a self,
        address: &'a Address,
        credentials: &'a Credentials,
    ) -> BoxFuture<'a, Result<Box<dyn Connection>, Failure>> {
        let server = Server {
            receiver: self,
            address,
            credentials,
        };
        match self.kind {
            Kind::Webhook => Box::pin(std::future::ready(webhook::open(server))),
            Kind::Kafka => Box::pin(kafka::connect(server)),
            Kind::Nats => Box::pin(nats::connect(server)),
            Kind::Amqp => Box::pin(amqp::connect(server)),
            Kind::Mqtt => Box::pin(mqtt::connect(server)),
            Kind::Redis => Box::pin(redis::connect(server)),
            Kind::Postgresql => Box::pin(postgresql::connect(server)),
            Kind::Sqs => Box::pin(std::future::ready(sqs::open(server))),
        }
    }
}

impl Limits {
    pub(crate) fn of(kind: Kind, settings: &TargetSettings) -> Self {
        // By default, Kafka and nginx accept requests of 1 MB.
        let (messages, bytes) = match kind {
            Kind::Webhook => (settings.text("batch_size").parse().unwrap_or(1), 900_000),
            Kind::Sqs => (10, 200_000),
            _ => (BATCH_SIZE_MAX, 900_000),
        };
        // The other protocols send a whole batch in one round trip.
        let (queues, connections) = if kind.is_http() { (16, 32) } else { (1, 4) };
        let keeps_order = !matches!(kind, Kind::Nats | Kind::Amqp | Kind::Sqs);
        Self {
            messages,
            bytes,
            keeps_order,
            queues,
            connections,
        }
    }
}

impl<'a> Server<'a> {
    /// Returns the value of a setting, or an empty text.
    fn setting(self, key: &str) -> &'a str {
        self.receiver.settings.text(key)
    }

    fn username(self) -> Option<&'a str> {
        self.receiver.settings.get("username")
    }

    /// Returns the password, token or secret key.
    fn secret(self) -> Option<&'a str> {
        Some(self.credentials.secret.as_ref()?.expose())
    }
}

/// Applies [`STEP_TIMEOUT`].
pub(crate) async fn in_time<T>(
    step: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let result = tokio::time::timeout(STEP_TIMEOUT, step).await;
    result.map_err(|_| format!("no reply within {} s", STEP_TIMEOUT.as_secs()))?
}
