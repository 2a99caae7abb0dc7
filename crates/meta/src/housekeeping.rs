//! Periodic work of a metadata node: clock checks, expiry of records, and purging of logs.

use std::sync::Arc;
use std::time::Duration;

use cairn_catalog::StoreError;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_runtime::{Tasks, error_chain};
use cairn_types::namespace::{DataMutation, Mutation};
use futures::future::join_all;
use openraft::LogIdOptionExt;
use openraft::async_runtime::WatchReceiver;

use crate::group::{Group, ProposeError};
use crate::log::{LogSizes, plan_purge};
use crate::meta::HAND_OVER_TIMEOUT;
use crate::node::Node;
use crate::space::{FeedTotals, limit_feeds};

/// Interval of the clock checks.
const CLOCK_INTERVAL: Duration = Duration::from_millis(200);

/// Interval of the clock checks while all groups are dormant and the clock is right.
const IDLE_CLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of clock checks between repeated warnings about the same problem.
const CHECKS_BETWEEN_WARNINGS: u32 = 150;

/// Interval at which idle groups remove their expired records.
const CHORE_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of cleanup commands per group and interval. Each command removes a thousand rows. With a
/// lower limit, cleaning up after thousands of deleted objects of ten thousand parts each would take days.
const EXPIRY_COMMANDS_MAX: u32 = 100;

/// Interval at which log sizes are measured.
const LOG_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which log sizes are measured while all groups are dormant.
const IDLE_LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Starts the housekeeping tasks of a node. They also cover groups that are started later.
pub(crate) fn start(node: &Arc<Node>, tasks: &Tasks, log_bytes: u64) {
    tasks.spawn_essential("meta clock", check_clock(Arc::clone(node)));
    tasks.spawn_essential("meta group chores", do_chores(Arc::clone(node)));
    tasks.spawn_essential("meta log", keep_logs_short(Arc::clone(node), log_bytes));
}

/// Compares the node's clock with those of its peers, forever.
async fn check_clock(node: Arc<Node>) {
    let blocked_checks = 0_u32;
    let wrong_checks = 0_u32;
    let job = Job::new(
        "check the clock",
        Interval::Pause(CLOCK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    );
    let state = (node, blocked_checks, wrong_checks);
    job.repeat(state, |(node, blocked_checks, wrong_checks), run| {
        Box::pin(async move {
            let count = |checks: u32, again: bool| if again { checks.saturating_add(1) } else { 0 };
            *blocked_checks = count(*blocked_checks, is_blocked_by_clock(node));
            if *blocked_checks % CHECKS_BETWEEN_WARNINGS == 5 {
                tracing::warn!(
                    "too few voters agree with this node's clock: the groups led by this node reject writes"
                );
            }
            *wrong_checks = count(*wrong_checks, is_clock_wrong(node));
            if *wrong_checks % CHECKS_BETWEEN_WARNINGS == 5 {
                tracing::warn!(
                    "this node's clock differs by more than 5 s from most metadata nodes: correct the clock; until then this node leads no group"
                );
            }
            resign_if_clock_is_wrong(node).await;
            if *blocked_checks == 0 && *wrong_checks == 0 && node.is_idle() {
                run.wait_next(Interval::Beat(IDLE_CLOCK_INTERVAL));
            }
            Ok(Outcome::Done)
        })
    })
    .await;
}

/// Limits the feeds, and expires records and unfinished snapshots, forever.
async fn do_chores(node: Arc<Node>) {
    let totals = FeedTotals::default();
    let job = Job::new(
        "expire metadata records",
        Interval::ScaledBeat(CHORE_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    )
    .with_warning("failed to expire records");
    job.repeat((node, totals), |(node, totals), _| {
        Box::pin(async move {
            let budget = node.space().feed_budget();
            let mut result = Ok(Outcome::Done);
            if let Err(error) = limit_feeds(node, budget, totals).await {
                result = Err(Failure::of("measure the feeds", error));
            }
            for group in node.groups() {
                if let Some(mut incoming) = group.incoming_snapshot() {
                    incoming.expire(node.clock().monotonic());
                }
                if let Err(error) = expire_records(node, &group).await {
                    result = Err(Failure::of(format!("group {}", group.id()), error));
                }
            }
            result
        })
    })
    .await;
}

/// Purges the logs, and reports tables that a snapshot could not read, forever.
async fn keep_logs_short(node: Arc<Node>, log_bytes: u64) {
    let job = Job::new(
        "purge the metadata log",
        Interval::Pause(LOG_INTERVAL),
        NoGroups,
        DiskNeed::None,
    );
    job.repeat((node, log_bytes), |(node, log_bytes), run| {
        Box::pin(async move {
            let result = purge_logs(node, *log_bytes).await;
            for group in node.groups() {
                if let Some(cause) = group.tables().take_snapshot_error() {
                    node.report_unreadable(&group, &cause);
                }
            }
            if node.is_idle() {
                run.wait_next(Interval::Beat(IDLE_LOG_INTERVAL));
            }
            result
        })
    })
    .await;
}

/// Whether this node cannot propose commands in some group only because of clock skew: it is the leader and
/// reaches a majority, but too few voters agree with its clock.
fn is_blocked_by_clock(node: &Node) -> bool {
    let groups = node.groups();
    let mut led = groups.iter().filter(|group| group.is_leader());
    led.any(|group| group.has_live_leader() && !node.clock_has_quorum(group))
}

/// Whether, in any group, a majority of the voters disagrees with this node's clock.
fn is_clock_wrong(node: &Node) -> bool {
    let groups = node.groups();
    let mut groups = groups.iter();
    groups.any(|group| node.skew().differs_from_majority(&group.voter_sets()))
}

/// Hands over the leadership of each group in which a majority of the voters disagrees with this node's
/// clock.
async fn resign_if_clock_is_wrong(node: &Node) {
    let mut led = node.groups();
    led.retain(|group| group.is_leader() && node.skew().differs_from_majority(&group.voter_sets()));
    if led.is_empty() {
        return;
    }
    tracing::warn!("this node's clock is wrong: handing over leadership to other nodes");
    join_all(led.iter().map(|group| group.hand_over(HAND_OVER_TIMEOUT))).await;
}

/// Proposes commands that remove a group's expired records, if other commands have not removed them already.
/// They also keep the clock of an idle group current.
pub(crate) async fn expire_records(node: &Node, group: &Group) -> Result<(), String> {
    for _ in 0..EXPIRY_COMMANDS_MAX {
        if !group.is_leader() {
            return Ok(());
        }
        if !needs_command(node, group).map_err(|error| error_chain(&error))? {
            return Ok(());
        }
        let cleanup = Mutation::Data(DataMutation::RunCleanup);
        match node.propose_own(group, cleanup).await {
            Ok(_) => {}
            // The new leader will remove the expired records.
            Err(ProposeError::NotLeader(_) | ProposeError::Discarded) => return Ok(()),
            Err(error @ (ProposeError::Stopped(_) | ProposeError::TooLong(_))) => {
                return Err(error.to_string());
            }
        }
    }
    Ok(())
}

fn needs_command(node: &Node, group: &Group) -> Result<bool, StoreError> {
    let rows = group.tables().freeze();
    let now = node.clock().now();
    let Some(uptime) = node.uptime() else {
        return cairn_catalog::has_pending_cleanup(&rows, now);
    };
    let next = cairn_catalog::next_clock(&rows, group.id(), now, uptime)?;
    Ok(next.is_stale || cairn_catalog::has_pending_cleanup(&rows, next.time)?)
}

/// Returns the index of the first entry that the backup or a follower needs; `u64::MAX` if there is none.
fn first_needed(node: &Node, group: &Group) -> u64 {
    let for_backup = node
        .backup()
        .map(|backup| backup.first_unshipped(group.id()));
    let for_snapshot = node
        .peers()
        .is_sending_snapshot(group.id().get())
        .then_some(0);
    let needs = [for_backup, for_snapshot, group.first_unreplicated()];
    needs.into_iter().flatten().min().unwrap_or(u64::MAX)
}

/// Purges the oldest log entries until all logs together fit into `log_bytes`. Entries that are needed stay
/// while the disk has room. Only entries that a snapshot covers can be purged, so a snapshot is taken first
/// where necessary.
async fn purge_logs(node: &Node, log_bytes: u64) -> JobResult {
    let mut result = Ok(Outcome::Done);
    let groups = node.groups();
    let sizes: Vec<LogSizes> = groups.iter().map(|group| group.log_sizes()).collect();
    let needed: Vec<u64> = groups
        .iter()
        .map(|group| first_needed(node, group))
        .collect();
    let [budget, limit] = [log_bytes, u64::MAX].map(|len| node.space().log_budget(len));
    for (group, upto) in groups.iter().zip(plan_purge(sizes, &needed, budget, limit)) {
        let Some(upto) = upto else { continue };
        let snapshot = group.raft().metrics().borrow_watched().snapshot.index();
        group.wake();
        let trigger = group.raft().trigger();
        let triggered = if snapshot < Some(upto) {
            // A snapshot costs almost nothing. The entries that it covers are purged in the next round.
            trigger.snapshot().await
        } else {
            trigger.purge_log(upto).await
        };
        if let Err(error) = triggered {
            result = Err(Failure::of(format!("group {}", group.id()), error));
        }
    }
    result
}
