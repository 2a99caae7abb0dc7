//! `cairn admin trace`: the requests of all gateways, as they end.
//!
//! The process that gets the command holds a response open to each gateway, and merges them into its own. All of
//! it lives in the stream, so a client that leaves ends the subscriptions on all gateways.

mod relay;

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_request_log::{Recorder, Subscription, TraceFilter};
use cairn_runtime::timer_now;
use cairn_status::monitor::Monitor;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use super::Admin;
use super::gather::MissingProcess;
use super::requests::GatewayRequest;

/// Path that takes a [`TraceFilter`], and returns one [`TraceEvent`] per line until the client leaves.
pub const PATH: &str = "/admin/v1/trace";

/// Path that returns the events of one gateway.
pub(crate) const PROCESS_PATH: &str = "/admin/v1/process-trace";

/// Time without an event after which the sender counts as frozen.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time between two signs of life of a gateway.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Line of a trace.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum TraceEvent {
    /// A request has ended.
    Request(Box<GatewayRequest>),
    /// The requests of a gateway are included from now on.
    Joined {
        /// Name of the gateway; empty on one server.
        gateway: String,
        /// Random id of its process.
        instance: u64,
    },
    /// The requests of a gateway are missing, until it joins again.
    Missing(MissingProcess),
    /// A gateway has left out requests, because they came faster than the client read them.
    Dropped {
        /// Name of the gateway; empty on one server.
        gateway: String,
        /// Number of requests.
        count: u64,
    },
    /// Sign of life, or an event of a later release.
    #[serde(other)]
    KeepAlive,
}

/// Source of traces.
#[derive(Clone)]
pub struct Tracer {
    /// Finds the gateways, and names the disks.
    pub monitor: Monitor,
    /// Requests of this process; `None` if it is no gateway.
    pub recorder: Option<Recorder>,
}

/// Subscription to the requests of this process.
struct OwnRequests {
    monitor: Monitor,
    subscription: Subscription,
    keep_alive_at: Instant,
}

impl Tracer {
    pub(crate) fn of(admin: &Admin) -> Self {
        let outbound = admin.outbound.as_ref();
        Self {
            monitor: admin.monitor.clone(),
            recorder: outbound.map(|outbound| outbound.recorder.clone()),
        }
    }

    /// Returns the events of all gateways. The stream has no end, and an event at least every three seconds.
    ///
    /// # Errors
    /// `Refused` if this gateway has too many traces.
    pub fn all(&self, filter: TraceFilter) -> Result<BoxStream<'static, TraceEvent>, ChangeError> {
        let own = self.recorder.is_some().then(|| self.own(filter.clone()));
        Ok(relay::start(&self.monitor, filter, own.transpose()?))
    }

    /// Returns the events of this gateway, beginning with `Joined`.
    pub(crate) fn own(
        &self,
        filter: TraceFilter,
    ) -> Result<BoxStream<'static, TraceEvent>, ChangeError> {
        let recorder = self.recorder.as_ref().ok_or(ChangeError::NeedsGateway)?;
        let requests = OwnRequests {
            monitor: self.monitor.clone(),
            subscription: recorder.subscribe(filter).map_err(ChangeError::refused)?,
            keep_alive_at: timer_now() + KEEP_ALIVE_INTERVAL,
        };
        let joined = TraceEvent::Joined {
            gateway: self.monitor.own_name(),
            instance: self.monitor.instance,
        };
        let events = stream::unfold(requests, |mut requests| async move {
            Some((requests.next_event().await, requests))
        });
        Ok(stream::iter([joined]).chain(events).boxed())
    }
}

impl OwnRequests {
    async fn next_event(&mut self) -> TraceEvent {
        if timer_now() < self.keep_alive_at
            && let Ok(request) = timeout_at(self.keep_alive_at, self.subscription.next()).await
        {
            let request = GatewayRequest::new(&self.monitor, Arc::unwrap_or_clone(request));
            return TraceEvent::Request(Box::new(request));
        }
        self.keep_alive_at = timer_now() + KEEP_ALIVE_INTERVAL;
        match self.subscription.take_dropped() {
            0 => TraceEvent::KeepAlive,
            count => TraceEvent::Dropped {
                gateway: self.monitor.own_name(),
                count,
            },
        }
    }
}
