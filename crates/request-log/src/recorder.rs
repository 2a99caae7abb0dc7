//! Recent requests of a process, in memory: a live trace, slow and failed requests, and the busiest callers.
//!
//! Every request calls `begin` and `end`, which take the lock of one thread's partition and normally allocate nothing.
//! A request becomes text only if it has failed or taken long, or while somebody subscribes.

mod busiest;
mod failures;
mod running;
mod slow;
mod subscription;
mod tally;
mod traced;

use std::cmp::Reverse;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Duration;

use cairn_runtime::phases::Phases;
use cairn_runtime::{Mutex, SharedClock};

use crate::RequestRecord;
pub use busiest::{BUSIEST_LEN_MAX, BUSIEST_WINDOW_MAX, Busiest, Busy, UsageNames};
use busiest::{RecentUsage, UsageSums};
use failures::RecentFailures;
pub use failures::{FailedRequest, FailureCause};
use running::RunningList;
pub use running::RunningRequest;
use slow::SlowRequests;
use subscription::Subscribers;
pub use subscription::{
    InvalidStatus, SUBSCRIBERS_MAX, StatusRange, Subscription, TooManySubscribers, TraceFilter,
};
pub use tally::Usage;
pub use traced::{SlowestDisk, TracedRequest};

/// Number of separately locked parts of the counts. Each thread uses one, so that threads seldom meet.
const PARTITIONS: usize = 16;

/// Maximum number of running requests that are listed.
const RUNNING_MAX: usize = 100;

/// Time after which a request counts among the busiest although it has not ended.
const ONGOING_USAGE_GRACE: Duration = Duration::from_secs(1);

/// Records of the requests of one process. Clones share the records.
#[derive(Clone)]
pub struct Recorder(Arc<SharedRecorder>);

struct SharedRecorder {
    clock: SharedClock,
    /// Creation of the recorder, on the monotonic clock.
    created: Duration,
    slow_threshold: Duration,
    partitions: [PaddedPartition; PARTITIONS],
    subscribers: Arc<Subscribers>,
    slow: Mutex<SlowRequests>,
    failures: Mutex<RecentFailures>,
}

/// Partition that shares no cache line with another.
#[derive(Default)]
#[repr(align(128))]
struct PaddedPartition(Mutex<Partition>);

#[derive(Default)]
struct Partition {
    running: RunningList,
    usage: RecentUsage,
}

/// Place of a running request in a [`Recorder`], to be passed to `end` once.
#[derive(Debug)]
#[must_use = "the place stays taken until `end` is called"]
pub struct Registration {
    partition: usize,
    slot: usize,
}

impl Recorder {
    /// Creates an empty recorder, for which requests are slow from `slow_threshold`.
    pub fn new(clock: SharedClock, slow_threshold: Duration) -> Self {
        Self(Arc::new(SharedRecorder {
            created: clock.monotonic(),
            clock,
            slow_threshold,
            partitions: Default::default(),
            subscribers: Arc::default(),
            slow: Mutex::default(),
            failures: Mutex::default(),
        }))
    }

    /// Registers a request that has arrived at the monotonic time `started`.
    pub fn begin(&self, request: Weak<dyn RunningRequest>, started: Duration) -> Registration {
        let partition = own_partition();
        let slot = self.partition(partition).running.insert(request, started);
        Registration { partition, slot }
    }

    /// Removes a request that has ended at the monotonic time `now`, and counts its usage if it has any.
    pub fn end(
        &self,
        registration: &Registration,
        now: Duration,
        usage: Option<(UsageNames<'_>, Usage)>,
    ) {
        let mut partition = self.partition(registration.partition);
        partition.running.remove(registration.slot);
        if let Some((names, usage)) = usage {
            partition.usage.add(now, &names, &usage);
        }
    }

    /// Whether a subscriber needs the headers of requests.
    pub fn needs_headers(&self) -> bool {
        self.0.subscribers.need_headers()
    }

    /// Whether a request without a failure has to be passed to `record`.
    pub fn needs_record(&self, phases: &Phases) -> bool {
        !self.0.subscribers.is_empty() || slow::is_long(phases, self.0.slow_threshold)
    }

    /// Passes a request that has ended to the subscribers, and keeps it if it has failed or taken long.
    pub fn record(&self, record: &RequestRecord, cause: Option<FailureCause>) {
        let shared = &*self.0;
        let mut request = TracedRequest::of(record, shared.slow_threshold);
        request.message = cause.as_ref().and_then(FailureCause::message);
        let request = Arc::new(request);
        if let Some(cause) = cause {
            shared.failures.lock().add(Arc::clone(&request), cause);
        }
        if slow::is_long(&request.phases, shared.slow_threshold) {
            let now = shared.clock.monotonic();
            let turn = shared.slow.lock().add(Arc::clone(&request), now);
            if let Some(turn) = turn {
                turn.log(&request);
            }
        }
        // Last, so that an id from a trace is found at once.
        shared.subscribers.publish(&request);
    }

    /// Starts to collect the requests that end from now on and match `filter`.
    ///
    /// # Errors
    /// The process has [`SUBSCRIBERS_MAX`] subscribers.
    pub fn subscribe(&self, filter: TraceFilter) -> Result<Subscription, TooManySubscribers> {
        self.0.subscribers.add(filter)
    }

    /// Returns the time from which a request counts as slow.
    pub fn slow_threshold(&self) -> Duration {
        self.0.slow_threshold
    }

    /// Returns the latest errors of clients and of the server, newest first.
    pub fn failures(&self) -> Vec<FailedRequest> {
        self.0.failures.lock().list()
    }

    /// Returns the kept requests that were slow, took long or ended with a server error, newest first.
    pub fn kept(&self) -> Vec<TracedRequest> {
        let mut kept: Vec<_> = self.0.slow.lock().requests().cloned().collect();
        for failed in self.0.failures.lock().server_errors() {
            if !kept.iter().any(|slow| Arc::ptr_eq(slow, failed)) {
                kept.push(Arc::clone(failed));
            }
        }
        kept.sort_by_key(|request| Reverse(request.time_ms));
        kept.into_iter().map(Arc::unwrap_or_clone).collect()
    }

    /// Returns up to 100 requests that have been running for the threshold or longer, apart from time that they were
    /// idle. Slow ones come first, and then the longest.
    pub fn running(&self) -> Vec<TracedRequest> {
        let mut running: Vec<_> = self.long_running().collect();
        running.sort_by_key(|request| Reverse((request.is_slow, request.duration_us)));
        running.truncate(RUNNING_MAX);
        running
    }

    /// Returns the kept, failed or long-running request with this `x-amz-request-id`, in either letter case.
    pub fn find(&self, id: &str) -> Option<TracedRequest> {
        let has_id = |request: &TracedRequest| request.request_id.eq_ignore_ascii_case(id);
        // In this order, a request that ends meanwhile is hardly ever missed.
        self.long_running().find(has_id).or_else(|| {
            let slow = self.0.slow.lock();
            let failures = self.0.failures.lock();
            let mut all = slow.requests().chain(failures.requests());
            let found = all.find(|request| has_id(request))?;
            Some(TracedRequest::clone(found))
        })
    }

    /// Returns the usage in the current minute and in the whole minutes of `window` before it, which is limited to
    /// [`BUSIEST_WINDOW_MAX`]. A request counts in the minute of its end, or with its progress while it runs.
    pub fn busiest(&self, window: Duration) -> Busiest {
        let shared = &*self.0;
        let now = shared.clock.monotonic();
        let start = busiest::window_start(now, window);
        let mut sums = UsageSums::default();
        for partition in &shared.partitions {
            partition.0.lock().usage.add_to(&mut sums, start);
        }
        for request in self.running_for(ONGOING_USAGE_GRACE) {
            request.with_usage(&mut |names, usage| sums.add_request(names, usage));
        }
        let covered_ms = cairn_runtime::millis(now.saturating_sub(start.max(shared.created)));
        sums.finish(shared.clock.now().as_millis().saturating_sub(covered_ms))
    }

    fn long_running(&self) -> impl Iterator<Item = TracedRequest> {
        let threshold = self.0.slow_threshold;
        let requests = self.running_for(threshold).into_iter();
        requests
            .filter_map(|request| request.progress())
            .filter(move |record| slow::is_long(&record.timing.phases, threshold))
            .map(move |record| TracedRequest::of_running(&record, threshold))
    }

    fn running_for(&self, duration: Duration) -> Vec<Arc<dyn RunningRequest>> {
        let Some(latest) = self.0.clock.monotonic().checked_sub(duration) else {
            return Vec::new();
        };
        // No result may be dropped under the lock: it could be the last reference, which calls `end`.
        let mut requests = Vec::new();
        for partition in &self.0.partitions {
            requests.extend(partition.0.lock().running.started_by(latest));
        }
        requests
    }

    fn partition(&self, index: usize) -> MutexGuard<'_, Partition> {
        let partition = self.0.partitions.get(index);
        partition
            .expect("`own_partition` is below `PARTITIONS`")
            .0
            .lock()
    }
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recorder").finish_non_exhaustive()
    }
}

/// Returns the partition of the calling thread.
fn own_partition() -> usize {
    static THREADS: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static PARTITION: usize = THREADS.fetch_add(1, Ordering::Relaxed) % PARTITIONS;
    }
    PARTITION.with(|partition| *partition)
}

#[cfg(test)]
mod tests;
