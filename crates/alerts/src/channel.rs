//! Ways to the operator.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use cairn_config::alerts::WebhookFormat;
use cairn_runtime::Mutex;
use futures::future::BoxFuture;

use crate::endpoint::Endpoint;
use crate::mail::Mailer;
use crate::webhook::{Webhook, alertmanager};
use crate::{Notice, SendError, heartbeat};

/// Timeout of one attempt to deliver a message or a heartbeat.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Mail, or one webhook. Keeps no connection between messages.
#[derive(Clone)]
pub struct Channel {
    name: String,
    transport: Replaceable<Transport>,
    /// State of a webhook to Alertmanager, which outlasts a replacement of the transport.
    earlier: Arc<Mutex<alertmanager::EarlierResults>>,
}

/// Value that clones share, and that is replaced when its secret files were read again.
type Replaceable<T> = Arc<Mutex<Arc<T>>>;

enum Transport {
    Mail(Mailer),
    Webhook(Webhook),
}

/// URL of a service that raises an alarm when the requests stop.
#[derive(Clone)]
pub struct Heartbeat(Replaceable<Endpoint>);

impl Channel {
    pub(crate) fn mail(mailer: Mailer) -> Self {
        Self {
            name: "mail".to_owned(),
            transport: replaceable(Transport::Mail(mailer)),
            earlier: Arc::default(),
        }
    }

    pub(crate) fn webhook(name: &str, webhook: Webhook) -> Self {
        Self {
            name: format!("webhook {name}"),
            transport: replaceable(Transport::Webhook(webhook)),
            earlier: Arc::default(),
        }
    }

    /// Makes this channel and its clones send as `newer` does.
    pub(crate) fn replace(&self, newer: &Self) {
        *self.transport.lock() = newer.transport();
    }

    fn transport(&self) -> Arc<Transport> {
        self.transport.lock().clone()
    }

    /// Returns `mail` or `webhook NAME`, which is unique among the channels.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the recipients and the mail server, or the format and the server of a webhook.
    pub fn destination(&self) -> String {
        match &*self.transport() {
            Transport::Mail(mailer) => mailer.destination(),
            Transport::Webhook(webhook) => webhook.destination(),
        }
    }

    /// Returns the interval at which the receiver needs a notice while any alert is active, even without changes;
    /// `None` if the receiver needs only changes.
    pub fn refresh_interval(&self) -> Option<Duration> {
        match &*self.transport() {
            Transport::Webhook(webhook) if webhook.format == WebhookFormat::Alertmanager => {
                Some(alertmanager::REFRESH_INTERVAL)
            }
            _ => None,
        }
    }

    /// Makes one attempt to deliver a notice, within [`SEND_TIMEOUT`]. Sends nothing if the notice has no news for
    /// this receiver. Cancel safe: dropping the future closes its connection.
    ///
    /// # Errors
    /// When the receiver cannot be reached, or rejects the message or one of its recipients.
    pub fn send<'a>(&'a self, notice: &'a Notice) -> BoxFuture<'a, Result<(), SendError>> {
        let is_refresh = self.refresh_interval().is_some() && !notice.active.is_empty();
        Box::pin(async move {
            if notice.changes.is_empty() && !notice.is_test && !is_refresh {
                return Ok(());
            }
            let transport = self.transport();
            match &*transport {
                Transport::Mail(mailer) => mailer.send(notice).await,
                Transport::Webhook(webhook) => {
                    let endpoint = &webhook.endpoint;
                    endpoint.in_time(webhook.send(notice, &self.earlier)).await
                }
            }
        })
    }
}

impl Heartbeat {
    pub(crate) fn new(endpoint: Endpoint) -> Self {
        Self(replaceable(endpoint))
    }

    /// Makes this heartbeat and its clones go where `newer` goes.
    pub(crate) fn replace(&self, newer: &Self) {
        *self.0.lock() = newer.endpoint();
    }

    fn endpoint(&self) -> Arc<Endpoint> {
        self.0.lock().clone()
    }

    /// Returns the server of the URL.
    pub fn destination(&self) -> String {
        self.endpoint().server.clone()
    }

    /// Sends one `GET`, within [`SEND_TIMEOUT`]. Cancel safe.
    ///
    /// # Errors
    /// When the server cannot be reached, does not respond with a status from 200 to 299, or reports that it has
    /// ignored the request.
    pub fn send(&self) -> BoxFuture<'_, Result<(), SendError>> {
        let endpoint = self.endpoint();
        Box::pin(async move { endpoint.in_time(heartbeat::send(&endpoint)).await })
    }
}

fn replaceable<T>(value: T) -> Replaceable<T> {
    Arc::new(Mutex::new(Arc::new(value)))
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.destination())
    }
}

impl fmt::Debug for Heartbeat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "heartbeat ({})", self.destination())
    }
}
