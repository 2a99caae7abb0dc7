//! Merges the traces of all gateways. Each gateway has a stream of its own, so a frozen one delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::peer::{self, Lines, NO_RESPONSE};
use cairn_admin_api::status::NodeStatus;
use cairn_request_log::TraceFilter;
use cairn_runtime::Mutex;
use cairn_status::monitor::Monitor;
use futures::stream::{BoxStream, SelectAll};
use futures::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use super::{PROCESS_PATH, SILENCE_TIMEOUT, TraceEvent};
use crate::commands::gather::{DUPLICATE, MissingProcess, PROCESS_TIMEOUT, locate, reason_of};

/// Pause between two searches for gateways that are new or missing.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);

/// Name and console address of a gateway, which stay the same across a restart.
type GatewayKey = (String, String);

/// Item of one of the merged streams.
enum Signal {
    Event(TraceEvent),
    Gateways(Vec<NodeStatus>),
    /// The stream of a gateway has ended, for this reason.
    Lost(GatewayKey, String),
}

struct Relay {
    monitor: Monitor,
    filter: TraceFilter,
    /// Whether the requests of this process are among the sources.
    has_own: bool,
    sources: SelectAll<BoxStream<'static, Signal>>,
    /// Gateways that have a source.
    followed: BTreeSet<GatewayKey>,
    /// Names of the gateways that the client takes for missing.
    missing: BTreeSet<String>,
    instances: Instances,
}

/// Random id of the process behind each open response.
type Instances = Arc<Mutex<BTreeMap<GatewayKey, u64>>>;

/// Source for one other gateway.
struct Link {
    monitor: Monitor,
    filter: TraceFilter,
    gateway: NodeStatus,
    instances: Instances,
    lines: Option<Lines>,
}

/// Returns the events of `own`, and those of all other gateways.
pub(super) fn start(
    monitor: &Monitor,
    filter: TraceFilter,
    own: Option<BoxStream<'static, TraceEvent>>,
) -> BoxStream<'static, TraceEvent> {
    let has_own = own.is_some();
    let first = (monitor.clone(), Duration::ZERO);
    let discovery = stream::unfold(first, |(monitor, pause)| async move {
        sleep(pause).await;
        let gateways = monitor.gateways().await;
        Some((Signal::Gateways(gateways), (monitor, DISCOVERY_INTERVAL)))
    });
    let own = own.map(|events| events.map(Signal::Event).boxed());
    let relay = Relay {
        monitor: monitor.clone(),
        filter,
        has_own,
        sources: own.into_iter().chain([discovery.boxed()]).collect(),
        followed: BTreeSet::new(),
        missing: BTreeSet::new(),
        instances: Arc::default(),
    };
    let events = stream::unfold(relay, |mut relay| async move {
        let signal = relay.sources.next().await?;
        Some((relay.handle(signal), relay))
    });
    events.boxed()
}

impl Relay {
    fn handle(&mut self, signal: Signal) -> TraceEvent {
        match signal {
            Signal::Event(event) => {
                if let TraceEvent::Joined { gateway, .. } = &event {
                    self.missing.remove(gateway);
                }
                return event;
            }
            Signal::Gateways(gateways) => self.follow(gateways),
            Signal::Lost(key, reason) => {
                self.followed.remove(&key);
                self.instances.lock().remove(&key);
                let (process, _) = key;
                if self.missing.insert(process.clone()) {
                    return TraceEvent::Missing(MissingProcess { process, reason });
                }
            }
        }
        TraceEvent::KeepAlive
    }

    /// Adds a source for each gateway that has none.
    fn follow(&mut self, mut gateways: Vec<NodeStatus>) {
        // Among several gateways of its name, this process is recognized only by its response.
        let own_name = self.monitor.own_name();
        let namesakes = gateways.iter().filter(|one| one.name == own_name);
        if self.has_own && namesakes.count() == 1 {
            gateways.retain(|one| one.name != own_name);
        }
        for gateway in gateways {
            if self.followed.insert(key_of(&gateway)) {
                let link = Link {
                    monitor: self.monitor.clone(),
                    filter: self.filter.clone(),
                    gateway,
                    instances: Arc::clone(&self.instances),
                    lines: None,
                };
                self.sources.push(link.into_signals());
            }
        }
    }
}

impl Link {
    /// Returns a stream that ends with `Lost`, or without a signal if the gateway is this process.
    fn into_signals(self) -> BoxStream<'static, Signal> {
        let signals = stream::unfold(Some(self), |link| async move {
            let mut link = link?;
            Some(match link.next_event().await.transpose()? {
                Ok(event) => (Signal::Event(event), Some(link)),
                Err(reason) => (Signal::Lost(key_of(&link.gateway), reason), None),
            })
        });
        signals.boxed()
    }

    async fn next_event(&mut self) -> Result<Option<TraceEvent>, String> {
        let mut lines = match self.lines.take() {
            Some(lines) => lines,
            None => connect(&self.monitor, &self.gateway, &self.filter).await?,
        };
        let event: TraceEvent = lines.read(SILENCE_TIMEOUT).await.map_err(reason_of)?;
        self.lines = Some(lines);
        if let TraceEvent::Joined { gateway, instance } = &event {
            let is_own = *instance == self.monitor.instance;
            if is_own && *gateway == self.gateway.name {
                return Ok(None);
            }
            let mut instances = self.instances.lock();
            if is_own || instances.values().any(|other| other == instance) {
                return Err(DUPLICATE.to_owned());
            }
            instances.insert(key_of(&self.gateway), *instance);
        }
        Ok(Some(event))
    }
}

async fn connect(
    monitor: &Monitor,
    gateway: &NodeStatus,
    filter: &TraceFilter,
) -> Result<Lines, String> {
    let connecting = async {
        let console = monitor.inspector.console_at(locate(gateway).await?);
        let signer = &monitor.inspector.keys.root;
        let now = monitor.inspector.meta.clock().now();
        let request = peer::post(PROCESS_PATH, filter);
        signer.open(&console, request, now).await.map_err(reason_of)
    };
    let connected = timeout(PROCESS_TIMEOUT, connecting).await;
    connected.unwrap_or_else(|_| Err(NO_RESPONSE.to_owned()))
}

fn key_of(gateway: &NodeStatus) -> GatewayKey {
    (gateway.name.clone(), gateway.admin.clone())
}
