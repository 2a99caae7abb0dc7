//! The controller's copy of its resources: a complete list, which a watch keeps current.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, JobResult, NoGroups, Outcome};
use futures::future;
use tokio::sync::Notify;

use crate::kubernetes::{ApiError, ApiServer, Update};
use crate::options::Options;
use crate::plan::is_own;
use crate::resource::access::Access;
use crate::resource::bucket::Bucket;
use crate::resource::{Resource, Spec};
use crate::selection::{Selection, WAITING_MAX};

/// Length of one watch, in intervals between passes. It bounds the time for which a dead connection goes unnoticed, and
/// the rate at which a crowded namespace causes lists.
const WATCH_INTERVALS: u32 = 6;
const WATCH_TIMEOUT_MIN: Duration = Duration::from_secs(2);
const WATCH_TIMEOUT_MAX: Duration = Duration::from_secs(30);

/// Pause between two watches, in case that something ends each at once.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);

/// Own resources of both kinds.
pub(crate) struct Cache {
    pub(crate) buckets: KindCache<Bucket>,
    pub(crate) accesses: KindCache<Access>,
    changes: Notify,
}

/// Own resources of one kind.
pub(crate) struct KindCache<S> {
    /// `None` before the first list, and after a list has failed.
    selection: RefCell<Option<Selection<S>>>,
    /// Failure of the last list or watch.
    failure: RefCell<Option<String>>,
}

/// Inputs of the lists and watches.
#[derive(Clone, Copy)]
struct Source<'a> {
    api: &'a ApiServer,
    options: &'a Options,
    changes: &'a Notify,
}

impl Cache {
    pub(crate) fn new() -> Self {
        Self {
            buckets: KindCache::new(),
            accesses: KindCache::new(),
            changes: Notify::new(),
        }
    }

    /// Keeps the cache current until the future is dropped.
    pub(crate) async fn follow(&self, api: &ApiServer, options: &Options) {
        let source = Source {
            api,
            options,
            changes: &self.changes,
        };
        future::join(self.buckets.follow(source), self.accesses.follow(source)).await;
    }

    /// Waits until a resource has changed since the previous wait. Cancel safe.
    pub(crate) async fn changed(&self) {
        self.changes.notified().await;
    }
}

impl<S: Spec> KindCache<S> {
    fn new() -> Self {
        Self {
            selection: RefCell::new(None),
            failure: RefCell::new(None),
        }
    }

    /// Returns the resources, oldest first; `None` unless they are complete.
    pub(crate) fn resources(&self) -> Option<Vec<Rc<Resource<S>>>> {
        self.selection.borrow().as_ref().map(Selection::resources)
    }

    /// Returns the failed request and the crowded namespaces, for the log.
    pub(crate) fn failures(&self) -> Vec<String> {
        let mut failures = Vec::from_iter(self.failure.borrow().clone());
        let selection = self.selection.borrow();
        for namespace in selection.iter().flat_map(Selection::crowded) {
            failures.push(format!(
                "serve the namespace {namespace}: more than {WAITING_MAX} of its {} wait or are refused, or the cluster has too many, so the younger ones get no status",
                S::PLURAL
            ));
        }
        failures
    }

    /// Lists, and then watches for as long as that works. Without the right to watch, this lists at each interval.
    async fn follow(&self, source: Source<'_>) {
        let interval = Interval::Pause(source.options.interval);
        let job = Job::new("list resources", interval, NoGroups, DiskNeed::None)
            .at_once()
            .with_own_finding();
        job.repeat_locally(future::pending::<()>, async |_| {
            self.list_and_watch(source).await
        })
        .await;
    }

    async fn list_and_watch(&self, source: Source<'_>) -> JobResult {
        let mut selection = Selection::new();
        let add = |resource| {
            store(&mut selection, source.options, resource);
        };
        let listed = source.api.list::<S>(add).await;
        self.selection.replace(listed.is_ok().then_some(selection));
        source.changes.notify_one();
        let failure = match listed {
            Err(error) => Some(format!("list {}: {error}", S::PLURAL)),
            Ok(version) => match self.watch(source, version).await {
                Err(error) if !error.is_expired() => Some(format!("watch {}: {error}", S::PLURAL)),
                _ => None,
            },
        };
        self.failure.replace(failure.clone());
        failure.map_or(Ok(Outcome::Done), |failure| Err(failure.into()))
    }

    /// Applies all changes after a list. Returns when there is room for resources that only a new list can bring back.
    async fn watch(&self, source: Source<'_>, version: Option<String>) -> Result<(), ApiError> {
        let mut version =
            version.ok_or_else(|| ApiError::Invalid("the list has no version".to_owned()))?;
        let period = source.options.interval.saturating_mul(WATCH_INTERVALS);
        let period = period.clamp(WATCH_TIMEOUT_MIN, WATCH_TIMEOUT_MAX);
        loop {
            let mut watch = source.api.watch::<S>(version, period).await?;
            self.failure.replace(None);
            let mut has_changed = false;
            while let Some(update) = watch.next().await? {
                if self.apply(source.options, update) {
                    has_changed = true;
                    source.changes.notify_one();
                }
            }
            if has_changed && self.has_room_for_left_out() {
                return Ok(());
            }
            version = watch.version;
            tokio::time::sleep(RENEWAL_INTERVAL).await;
        }
    }

    /// Applies one change, and returns whether it concerns this controller.
    fn apply(&self, options: &Options, update: Update<S>) -> bool {
        let mut selection = self.selection.borrow_mut();
        selection.as_mut().is_some_and(|selection| match update {
            Update::Stored(resource) => store(selection, options, resource),
            Update::Deleted(resource) => selection.remove(&resource.metadata),
        })
    }

    fn has_room_for_left_out(&self) -> bool {
        let selection = self.selection.borrow();
        selection
            .as_ref()
            .is_some_and(Selection::has_room_for_left_out)
    }
}

/// Stores an own resource, or removes one that is no longer own. Returns whether it did either.
fn store<S: Spec>(selection: &mut Selection<S>, options: &Options, resource: Resource<S>) -> bool {
    if !is_own(options, &resource) {
        return selection.remove(&resource.metadata);
    }
    let limit = options
        .rule(&resource.metadata.namespace)
        .map_or(0, S::limit);
    selection.put(resource, limit);
    true
}
