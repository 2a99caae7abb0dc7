//! Connections of one target: reuse, timeouts, reconnection and failover.
//!
//! A connection serves one batch at a time. After a failure, a timeout or a cancellation it is closed, so a late
//! reply is never taken for the acknowledgement of another batch. While a server demands a pause, nothing is sent
//! and no connection is opened.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use cairn_config::event_target::Address;
use cairn_runtime::{Mutex, Secret, error_chain, threads, timer_now};
use futures::FutureExt;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

use crate::credentials::Credentials;
use crate::protocol::{Connection, Failure, Limits, Pause, Receiver, STEP_TIMEOUT, in_time};
use crate::{Delivery, Message};

/// Age at which a connection is replaced. Firewalls drop idle connections without notice from four minutes on, and
/// a new connection picks up new secrets and partitions.
const RECONNECT_INTERVAL: Duration = Duration::from_mins(3);

/// Time for which a batch waits for the end of a pause before it fails with the reason.
const PAUSE_GRACE: Duration = Duration::from_secs(5);

/// Timeout for a free connection.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of connections of a user's webhook. Users can create many, and each connection holds a socket.
const USER_CONNECTIONS_MAX: usize = 4;

/// Maximum number of characters of an error, which can quote the server.
const ERROR_LEN_MAX: usize = 400;

/// Bounded set of connections to one receiver.
pub(crate) struct Pool {
    pub(crate) receiver: Receiver,
    pub(crate) limits: Limits,
    permits: Semaphore,
    idle: Mutex<Vec<PooledConnection>>,
    /// At most one for each permit.
    pauses: Mutex<Vec<Pause>>,
    /// Index of the address that is tried first.
    preferred: AtomicUsize,
    is_failing: AtomicBool,
}

struct PooledConnection {
    connection: Box<dyn Connection>,
    expiry: Instant,
    /// Text to remove from errors.
    secret: Option<Secret<String>>,
}

impl Pool {
    pub(crate) fn new(receiver: Receiver) -> Self {
        let mut limits = Limits::of(receiver.kind, &receiver.settings);
        if receiver.guard.is_some() {
            limits.queues = USER_CONNECTIONS_MAX;
            limits.connections = USER_CONNECTIONS_MAX;
        }
        Self {
            permits: Semaphore::new(limits.connections),
            receiver,
            limits,
            idle: Mutex::default(),
            pauses: Mutex::default(),
            preferred: AtomicUsize::new(0),
            is_failing: AtomicBool::new(false),
        }
    }

    /// Returns whether the last delivery ended with an error.
    pub(crate) fn is_failing(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    pub(crate) fn set_failing(&self, is_failing: bool) {
        self.is_failing.store(is_failing, Ordering::Relaxed);
    }

    /// Sends a batch that is within the limits. Cancel safe.
    pub(crate) async fn send(&self, batch: &[&Message]) -> Delivery {
        let failed = |reason| Delivery {
            acknowledged: 0,
            error: Some(reason),
        };
        let Ok(_permit) = timeout(QUEUE_TIMEOUT, self.permits.acquire()).await else {
            return failed("all connections wait for replies of the server".to_owned());
        };
        let deadline = timer_now() + PAUSE_GRACE;
        while let Some(pause) = self.pause() {
            if timeout_at(deadline, pause.end).await.is_err() {
                return failed(pause.reason);
            }
        }
        if let Some(reused) = self.take_idle() {
            let deadline = timer_now() + STEP_TIMEOUT;
            let delivery = self.exchange(reused, batch).await;
            // The server may have closed the idle connection. The HTTP client handles that case itself.
            if delivery.acknowledged > 0
                || self.receiver.kind.is_http()
                || timer_now() >= deadline
                || self.pause().is_some()
            {
                return delivery;
            }
        }
        match self.connect().await {
            Ok(new) => self.exchange(new, batch).await,
            Err(reason) => failed(format!("cannot connect: {reason}")),
        }
    }

    async fn exchange(&self, mut pooled: PooledConnection, batch: &[&Message]) -> Delivery {
        let mut acknowledged = 0;
        let sent = in_time(pooled.connection.send(batch, &mut acknowledged)).await;
        self.pauses.lock().extend(pooled.connection.take_pause());
        let error = sent
            .err()
            .map(|failure| describe(&failure, pooled.secret.as_ref()));
        if error.is_none() {
            acknowledged = batch.len();
            self.idle.lock().push(pooled);
        } else {
            // The other connections have the same server and the same secret.
            self.idle.lock().clear();
        }
        Delivery {
            acknowledged,
            error,
        }
    }

    /// Tries each address once, beginning with the one that was tried last.
    async fn connect(&self) -> Result<PooledConnection, String> {
        let addresses = &self.receiver.addresses;
        let rotation = addresses
            .iter()
            .enumerate()
            .cycle()
            .skip(self.preferred.load(Ordering::Relaxed));
        let mut reasons = Vec::new();
        for (index, address) in rotation.take(addresses.len()) {
            self.preferred.store(index, Ordering::Relaxed);
            match self.connect_to(address).await {
                Ok(pooled) => return Ok(pooled),
                Err(reason) if reasons.contains(&reason) => {}
                Err(reason) => reasons.push(reason),
            }
        }
        Err(reasons.join("; "))
    }

    async fn connect_to(&self, address: &Address) -> Result<PooledConnection, String> {
        let settings = self.receiver.settings.clone();
        let has_tls = address.has_tls;
        let reading = threads::spawn_blocking(move || Credentials::read(&settings, has_tls));
        let credentials = in_time(async { Ok(reading.await??) }).await;
        let credentials = credentials.map_err(|failure| describe(&failure, None))?;
        let connection = in_time(self.receiver.connect(address, &credentials)).await;
        let secret = credentials.secret;
        Ok(PooledConnection {
            connection: connection.map_err(|failure| describe(&failure, secret.as_ref()))?,
            expiry: timer_now() + RECONNECT_INTERVAL,
            secret,
        })
    }

    /// Returns a pause that has not ended.
    fn pause(&self) -> Option<Pause> {
        let mut pauses = self.pauses.lock();
        pauses.retain(|pause| pause.end.clone().now_or_never().is_none());
        pauses.last().cloned()
    }

    fn take_idle(&self) -> Option<PooledConnection> {
        let mut idle = self.idle.lock();
        let now = timer_now();
        idle.retain(|pooled| now < pooled.expiry && pooled.connection.is_open());
        idle.pop()
    }
}

/// Formats a failure as one short line without the secret, which a server can quote.
fn describe(failure: &Failure, secret: Option<&Secret<String>>) -> String {
    let mut text = error_chain(failure.as_ref());
    if let Some(secret) = secret.filter(|secret| !secret.expose().is_empty()) {
        text = text.replace(secret.expose(), "***");
    }
    let line = text.replace(char::is_control, " ");
    line.chars().take(ERROR_LEN_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_of_a_server_is_one_short_line_without_the_secret() {
        let failure = format!("unknown command\nAUTH hush {}", "x".repeat(1000)).into();
        let text = describe(&failure, Some(&Secret::new("hush".to_owned())));
        assert!(text.starts_with("unknown command AUTH *** x"), "{text}");
        assert_eq!(text.len(), ERROR_LEN_MAX);
    }

    /// Connection that acknowledges each batch, and then demands a pause.
    struct Throttled;

    impl Connection for Throttled {
        fn send<'a>(
            &'a mut self,
            _: &'a [&'a Message],
            _: &'a mut usize,
        ) -> futures::future::BoxFuture<'a, Result<(), Failure>> {
            Box::pin(async { Ok(()) })
        }

        fn take_pause(&mut self) -> Option<Pause> {
            Some(Pause::new(
                "quota".to_owned(),
                tokio::time::sleep(PAUSE_GRACE * 3 / 2),
            ))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn batch_before_a_pause_counts_and_the_next_one_waits() {
        let settings = crate::tests::settings("type=kafka url=kafka://broker.invalid topic=a");
        let pool =
            Pool::new(Receiver::new(settings, cairn_runtime::SystemClock::shared()).unwrap());
        pool.idle.lock().push(PooledConnection {
            connection: Box::new(Throttled),
            expiry: timer_now() + RECONNECT_INTERVAL,
            secret: None,
        });
        let message = Message {
            key: String::new(),
            body: "{}".into(),
        };
        for expected in [(1, None), (0, Some("quota")), (1, None)] {
            let delivery = pool.send(&[&message]).await;
            assert_eq!((delivery.acknowledged, delivery.error.as_deref()), expected);
        }
    }
}
