//! Delivery of a list of messages in order per key.
//!
//! The messages are divided by key into queues that run in parallel. A queue is sent as a series of batches, each
//! after the acknowledgement of the previous one.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fmt, io};

use bytes::Bytes;
use cairn_config::event_target::{Kind, SettingError, TargetSettings, items, split_login};
use cairn_remote::AddressGuard;
use cairn_runtime::{Secret, SharedClock, SystemClock};
use futures::future::{BoxFuture, join_all};

use crate::credentials::Credentials;
use crate::pool::Pool;
use crate::protocol::{Limits, Receiver};

/// One event or audit record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// `bucket/key`. Messages with the same key arrive in order; those with an empty key in any order.
    pub key: String,
    /// Compact JSON object. In an event, `Records` must be the last member.
    pub body: Bytes,
}

/// Outcome of sending a list of messages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Delivery {
    /// Length of the prefix that the receiver has acknowledged. The outcome of the other messages is unknown.
    pub acknowledged: usize,
    /// Reason why the next message is not acknowledged, without secrets. `None` if all are.
    pub error: Option<String>,
}

/// Client of one receiver, which connects on demand. Clones share their connections.
#[derive(Clone)]
pub struct Target {
    name: Arc<str>,
    pool: Arc<Pool>,
}

/// Messages with their positions in the caller's list.
#[derive(Clone, Default)]
struct Queue<'a> {
    positions: Vec<usize>,
    messages: Vec<&'a Message>,
}

impl Target {
    /// Creates a webhook for a URL that a user gave. `guard` is applied to each connection. Credentials in the URL
    /// are sent by basic authentication. `ca_file` replaces the CAs of the system.
    ///
    /// # Errors
    /// `InvalidInput` if `url` is not an HTTP or HTTPS URL.
    pub fn guarded_webhook(
        url: &str,
        guard: AddressGuard,
        ca_file: Option<&Path>,
    ) -> io::Result<Self> {
        let login = split_login(url);
        let mut settings = TargetSettings::default();
        settings.set("type", Kind::Webhook.to_string());
        settings.set(
            "url",
            login.as_ref().map_or(url, |(bare, ..)| bare).to_owned(),
        );
        let mut receiver = Receiver::new(settings, SystemClock::shared())
            .map_err(|mistake| io::Error::new(io::ErrorKind::InvalidInput, mistake))?;
        receiver.guard = Some(guard);
        if let Some(path) = ca_file {
            receiver.settings.set("ca_file", path.display().to_string());
        }
        if let Some((_, user, password)) = login {
            receiver.settings.set("username", user);
            receiver.settings.set_secret(Secret::new(password));
        }
        Ok(Self::new("push-endpoint", receiver))
    }

    /// Creates a target of the operator. Blocks while it checks the files.
    pub(crate) fn open(
        name: &str,
        settings: &TargetSettings,
        clock: &SharedClock,
    ) -> Result<Self, SettingError> {
        let receiver = Receiver::new(settings.clone(), Arc::clone(clock))?;
        let has_tls = receiver.addresses.iter().any(|address| address.has_tls);
        Credentials::read(settings, has_tls)?;
        Ok(Self::new(name, receiver))
    }

    fn new(name: &str, receiver: Receiver) -> Self {
        Self {
            name: name.into(),
            pool: Arc::new(Pool::new(receiver)),
        }
    }

    /// Returns `NAME` of the section `[events.targets.NAME]`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the protocol.
    pub fn kind(&self) -> Kind {
        self.pool.receiver.kind
    }

    /// Returns `arn:cairn:sqs::NAME:TYPE`.
    pub fn arn(&self) -> String {
        format!("arn:cairn:sqs::{}:{}", self.name, self.kind())
    }

    /// Returns whether the buckets of an account may use the target. `None` is the default account.
    pub fn is_open_to(&self, account: Option<&str>) -> bool {
        let accounts = self.pool.receiver.settings.get("accounts");
        items(accounts.unwrap_or("default"))
            .any(|listed| listed == "*" || listed == account.unwrap_or("default"))
    }

    /// Sends messages until the first failure. Each step has a timeout.
    ///
    /// Cancel safe: dropping the future closes its connections, and leaves the outcome of all messages unknown.
    pub fn send<'a>(&'a self, messages: &'a [Message]) -> BoxFuture<'a, Delivery> {
        Box::pin(async move {
            // After a failure the first message goes alone. Otherwise each retry of a message that the receiver
            // rejects would repeat its successors.
            let probe_len = usize::from(self.pool.is_failing()).min(messages.len());
            let (probe, rest) = messages.split_at(probe_len);
            let mut delivery = self.send_in_parallel(probe).await;
            if delivery.error.is_none() {
                delivery = self.send_in_parallel(rest).await;
                delivery.acknowledged += probe_len;
            }
            self.pool.set_failing(delivery.error.is_some());
            delivery
        })
    }

    async fn send_in_parallel(&self, messages: &[Message]) -> Delivery {
        let limits = &self.pool.limits;
        let count = messages.len().div_ceil(limits.messages).min(limits.queues);
        let queues = divide(messages, count);
        let end = AtomicUsize::new(messages.len());
        let results = join_all(queues.iter().map(|queue| self.send_queue(queue, &end))).await;
        let first_failure = results.into_iter().filter_map(Result::err).min();
        Delivery {
            acknowledged: end.into_inner(),
            error: first_failure.map(|(_, reason)| reason),
        }
    }

    /// Sends at least the messages before the position `end`, which a failure of any queue lowers. The error has
    /// the position of the first unacknowledged message.
    async fn send_queue(
        &self,
        queue: &Queue<'_>,
        end: &AtomicUsize,
    ) -> Result<(), (usize, String)> {
        let mut done = 0;
        while queue
            .positions
            .get(done)
            .is_some_and(|next| *next < end.load(Ordering::Relaxed))
        {
            let batch = first_batch(queue.messages.split_at(done).1, &self.pool.limits);
            let delivery = self.pool.send(batch).await;
            done += delivery.acknowledged;
            if let (Some(reason), Some(&position)) = (delivery.error, queue.positions.get(done)) {
                end.fetch_min(position, Ordering::Relaxed);
                return Err((position, reason));
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.arn())
    }
}

/// Distributes messages over `count` queues in turn, keeping those of one key together.
fn divide(messages: &[Message], count: usize) -> Vec<Queue<'_>> {
    let mut queues = vec![Queue::default(); count];
    let mut queue_of_key = HashMap::new();
    for (position, message) in messages.iter().enumerate() {
        let turn = if count == 1 || message.key.is_empty() {
            position
        } else {
            let next = queue_of_key.len();
            *queue_of_key.entry(&message.key).or_insert(next)
        };
        let queue = queues
            .get_mut(turn % count)
            .expect("a remainder is below the count");
        queue.positions.push(position);
        queue.messages.push(message);
    }
    queues
}

/// Returns the longest prefix that fits into one batch, and at least one message.
pub(crate) fn first_batch<'a>(messages: &'a [&'a Message], limits: &Limits) -> &'a [&'a Message] {
    let mut bytes = 0;
    let mut keys = HashSet::new();
    let fitting = messages.iter().take(limits.messages).take_while(|message| {
        bytes += message.key.len() + message.body.len();
        bytes <= limits.bytes
            && (limits.keeps_order || message.key.is_empty() || keys.insert(&message.key))
    });
    messages.split_at(fitting.count().max(1)).0
}
