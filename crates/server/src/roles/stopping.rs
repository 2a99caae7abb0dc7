//! Preparation of a process for its stop, which `cairn admin node prepare-stop` requests.
//!
//! A metadata or storage node first waits for its turn (`turns`), and works normally meanwhile. Then every
//! role reports `stopping`, and hands over or finishes its work (`work`).

mod neighbors;
mod service;
mod turns;
mod work;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin::listener::stop::{StopControl, StopState, StopStatus};
use cairn_admin::{Authenticate, storage_keys};
use cairn_config::{Role, RootCredentials};
use cairn_policy::{CanonicalId, Credential, Identity, SecretKey};
use cairn_runtime::SharedClock;
use cairn_startup::services::root_user;
use cairn_startup::services::root_user::root_check;
use cairn_types::time::Timestamp;
use tokio::sync::watch;

pub(super) use neighbors::{Neighborhood, Neighbors};
pub(super) use service::TurnsService;
pub(super) use work::Work;

/// Request for a stop of this process, and the progress of its preparation. Clones share both.
#[derive(Clone)]
pub(super) struct Stop {
    progress: watch::Sender<Progress>,
    clock: SharedClock,
}

#[derive(Debug, Clone, Default)]
struct Progress {
    /// Whether the role has finished its start, so that a task carries out requests.
    has_started: bool,
    /// Number of requests so far, without repetitions. It identifies `preparation`.
    request_count: u64,
    /// `None` if no stop is requested.
    preparation: Option<Preparation>,
}

/// Requested stop.
#[derive(Debug, Clone)]
struct Preparation {
    /// Time of the request, which orders the nodes that wait.
    requested_at: Timestamp,
    /// Time of the request on the monotonic clock.
    began: Duration,
    /// Longest wait for the turn.
    timeout: Duration,
    step: Step,
    message: String,
    risk: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Waiting,
    /// The node takes its turn, unless its next check finds another node that does the same.
    Claiming,
    Draining,
    Prepared,
}

/// Handle through which one preparation is updated. It has no effect once that preparation is cancelled.
struct Reporter<'a> {
    stop: &'a Stop,
    request_count: u64,
}

impl Stop {
    pub(super) fn new(clock: SharedClock) -> Self {
        Self {
            progress: watch::Sender::default(),
            clock,
        }
    }

    /// Whether the process has stopped taking work.
    pub(super) fn is_stopping(&self) -> bool {
        let progress = self.progress.borrow();
        let preparation = progress.preparation.as_ref();
        preparation.is_some_and(|preparation| preparation.step >= Step::Draining)
    }

    /// Carries out requests for a role that has finished its start. Runs forever. `neighbors` is `None` for a
    /// role that takes no turns.
    pub(super) fn run(
        &self,
        work: Work,
        mut neighbors: Option<Neighbors>,
    ) -> impl Future<Output = ()> + use<> {
        self.progress
            .send_modify(|progress| progress.has_started = true);
        let stop = self.clone();
        async move {
            loop {
                let reporter = tokio::select! {
                    reporter = stop.requested() => reporter,
                    never = watch_neighbors(neighbors.as_mut()) => match never {},
                };
                tracing::info!("preparing to stop");
                tokio::select! {
                    () = reporter.cancelled() => {}
                    never = prepare(&reporter, &work, neighbors.as_mut()) => match never {},
                }
                work.resume();
                tracing::info!("cancelled the preparation to stop");
            }
        }
    }

    /// Waits for a request. Cancel safe.
    async fn requested(&self) -> Reporter<'_> {
        let mut changes = self.progress.subscribe();
        let progress = changes.wait_for(|progress| progress.preparation.is_some());
        let request_count = progress.await.expect("self holds the sender").request_count;
        Reporter {
            stop: self,
            request_count,
        }
    }
}

impl StopControl for Stop {
    fn prepare(&self, timeout: Duration) {
        let now = self.clock.monotonic();
        self.progress.send_modify(|progress| {
            if let Some(preparation) = &mut progress.preparation {
                let waited = now.saturating_sub(preparation.began);
                preparation.timeout = preparation.timeout.min(waited.saturating_add(timeout));
                return;
            }
            // Other nodes count a starting node as down, so it needs no turn.
            let (step, message) = if progress.has_started {
                (Step::Waiting, "preparing to stop")
            } else {
                let message = "the process is still starting, and has no work to finish";
                (Step::Prepared, message)
            };
            progress.request_count += 1;
            progress.preparation = Some(Preparation {
                requested_at: self.clock.now(),
                began: now,
                timeout,
                step,
                message: message.to_owned(),
                risk: None,
            });
        });
    }

    fn cancel(&self) {
        self.progress
            .send_modify(|progress| progress.preparation = None);
    }

    fn status(&self) -> StopStatus {
        let Some(preparation) = self.progress.borrow().preparation.clone() else {
            return StopStatus {
                state: StopState::Serving,
                message: "the process works normally, and is not preparing to stop".to_owned(),
                risk: None,
            };
        };
        StopStatus {
            state: match preparation.step {
                Step::Waiting | Step::Claiming => StopState::Waiting,
                Step::Draining => StopState::Draining,
                Step::Prepared => StopState::Prepared,
            },
            message: preparation.message,
            risk: preparation.risk,
        }
    }
}

impl Reporter<'_> {
    /// Returns the preparation; `None` if it was cancelled.
    fn preparation(&self) -> Option<Preparation> {
        let progress = self.stop.progress.borrow();
        let is_current = progress.request_count == self.request_count;
        progress.preparation.clone().filter(|_| is_current)
    }

    fn update(&self, change: impl FnOnce(&mut Preparation)) {
        self.stop.progress.send_modify(|progress| {
            if progress.request_count == self.request_count
                && let Some(preparation) = &mut progress.preparation
            {
                change(preparation);
            }
        });
    }

    fn set_step(&self, step: Step) {
        self.update(|preparation| preparation.step = step);
    }

    /// Describes the current step to the operator, and logs the description if it is new.
    fn describe(&self, message: &str) {
        self.update(|preparation| {
            if preparation.message != message {
                tracing::info!(step = message, "the preparation to stop has advanced");
                message.clone_into(&mut preparation.message);
            }
        });
    }

    /// Records a reason why the stop may make requests fail. The first reason is kept.
    fn add_risk(&self, risk: String) {
        tracing::warn!(risk, "requests may fail during the stop of this process");
        self.update(|preparation| {
            preparation.risk.get_or_insert(risk);
        });
    }

    /// Waits until the preparation is cancelled. Cancel safe.
    async fn cancelled(&self) {
        let mut changes = self.stop.progress.subscribe();
        let cancelled = changes.wait_for(|progress| {
            progress.request_count != self.request_count || progress.preparation.is_none()
        });
        cancelled.await.expect("self holds the sender");
    }
}

/// Prepares the stop, and then keeps the process prepared until the future is dropped.
async fn prepare(
    reporter: &Reporter<'_>,
    work: &Work,
    mut neighbors: Option<&mut Neighbors>,
) -> Infallible {
    let is_waiting = |preparation: Preparation| preparation.step == Step::Waiting;
    if let Some(neighbors) = &mut neighbors
        && reporter.preparation().is_some_and(is_waiting)
    {
        turns::wait(reporter, neighbors).await;
    }
    reporter.set_step(Step::Draining);
    let outcome = work.drain(reporter).await;
    reporter.describe(&format!("{outcome}: the process can be stopped"));
    reporter.set_step(Step::Prepared);
    tokio::select! {
        never = work.stay_drained() => never,
        never = watch_neighbors(neighbors) => never,
    }
}

async fn watch_neighbors(neighbors: Option<&mut Neighbors>) -> Infallible {
    match neighbors {
        Some(neighbors) => neighbors.watch().await,
        None => std::future::pending().await,
    }
}

/// Creates the check of signatures for requests about this process. It needs no cluster, so it works during the start.
/// A storage node that has the root keys also accepts the storage keys.
pub(super) fn stop_check(
    role: Role,
    own: &RootCredentials,
    region: &str,
    clock: SharedClock,
) -> Authenticate {
    let mut pairs = vec![root_user::key_pair(own)];
    if role == Role::Storage {
        let secret = SecretKey::new(&storage_keys::secret_key(own.secret_key.expose()));
        pairs.push((storage_keys::ACCESS_KEY.to_owned(), secret));
    }
    let id = CanonicalId::parse("root").expect("a word is a valid id");
    let identity = Arc::new(Identity::root(id));
    root_check(region, clock, move |key| {
        let (_, secret) = pairs.iter().find(|(access_key, _)| access_key == key)?;
        Some(Credential {
            secret: secret.clone(),
            identity: Arc::clone(&identity),
        })
    })
}
