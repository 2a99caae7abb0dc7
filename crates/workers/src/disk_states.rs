//! Queries the storage nodes, records the health of their disks in the root group, and retires disks and
//! nodes that were replaced.

mod absences;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::DiskSummary;
use cairn_cluster_client::topology::Layout;
use cairn_runtime::Mutex;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, NoGroups, Outcome};
use cairn_types::cluster::{DiskCondition, DiskHealth, StorageNode};
use cairn_types::id::{DiskId, NodeId};
use cairn_types::namespace::{MaintenanceMutation, RootMutation};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;

use crate::coordinator::{StepError, Term};
pub(crate) use absences::Absences;
use reports::Verdict;
pub(crate) use reports::{NodeReport, NodeReports};

/// Interval of queries to each storage node.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);

/// Interval of queries while the disks are idle.
const IDLE_QUERY_INTERVAL: Duration = Duration::from_secs(5);

/// Time for which all disks must have been in service and unchanged to count as idle.
const IDLE_GRACE: Duration = Duration::from_mins(1);

/// Time after the start of a round of queries at which the replies are evaluated, even if some are missing.
const ROUND_TIMEOUT: Duration = Duration::from_millis(500);

/// State of the disks as their nodes last reported it. It may be ahead of the conditions in the topology.
#[derive(Debug, Default)]
pub(crate) struct DiskStates {
    /// Disks that serve reads.
    readable: Mutex<BTreeMap<DiskId, DiskSummary>>,
    /// Outline of the disks; `None` until all nodes have been queried.
    outline: watch::Sender<Option<Outline>>,
    /// Result of the last round of queries.
    findings: watch::Sender<Findings>,
    /// Time of the last round that found a disk out of service, or a change of its health or contents.
    active_at: Mutex<Duration>,
}

/// Health of each readable disk, with the incarnation of its node. Any change may cause or end a shortfall.
pub(crate) type Outline = BTreeMap<DiskId, (DiskHealth, u64)>;

/// Changes of the topology that the reports of the nodes call for.
#[derive(Debug, Clone, Default)]
struct Findings {
    verdicts: Vec<(DiskId, Verdict)>,
    replaced_nodes: Vec<NodeId>,
}

impl DiskStates {
    /// Waits until every node has replied or failed to reply.
    pub(crate) async fn await_first_reports(&self) {
        let mut outline = self.outline.subscribe();
        while outline.borrow_and_update().is_none() {
            outline.changed().await.expect("`self` has the sender");
        }
    }

    /// Returns a receiver that is notified when a disk comes, goes, changes its health or is restarted.
    pub(crate) fn changes(&self) -> watch::Receiver<Option<Outline>> {
        self.outline.subscribe()
    }

    /// Returns the health of a disk that serves reads; `None` for any other disk.
    pub(crate) fn health(&self, disk: DiskId) -> Option<DiskHealth> {
        self.readable.lock().get(&disk).map(|disk| disk.health)
    }

    pub(crate) fn is_readable(&self, disk: DiskId) -> bool {
        self.health(disk).is_some()
    }

    /// Returns whether all disks have been in service for a while, with the same health and contents.
    pub(crate) fn is_idle(&self, now: Duration) -> bool {
        now >= *self.active_at.lock() + IDLE_GRACE
    }

    /// Returns the disks that serve reads.
    pub(crate) fn readable(&self) -> Vec<DiskSummary> {
        self.readable.lock().values().cloned().collect()
    }

    /// Returns the ids of the disks that serve reads, ascending.
    pub(crate) fn readable_ids(&self) -> Vec<DiskId> {
        self.readable.lock().keys().copied().collect()
    }

    /// Returns whether a disk that serves reads has this health.
    pub(crate) fn has_any(&self, health: DiskHealth) -> bool {
        let disks = self.readable.lock();
        disks.values().any(|disk| disk.health == health)
    }

    /// Returns the number of damaged cells of each disk that serves reads and has any.
    pub(crate) fn damaged_cells(&self) -> BTreeMap<DiskId, u64> {
        let disks = self.readable.lock();
        let damaged = disks.values().filter(|disk| disk.damaged_cells > 0);
        damaged
            .map(|disk| (disk.disk, disk.damaged_cells))
            .collect()
    }

    /// Returns the changes of health that the last reports call for, and the replaced disks that hold nothing.
    pub(crate) fn due_changes(&self, layout: &Layout) -> (Vec<MaintenanceMutation>, Vec<DiskId>) {
        let mut changes = Vec::new();
        let mut unused = Vec::new();
        for (disk, (health, reason)) in &self.findings.borrow().verdicts {
            let disk = *disk;
            let health = *health;
            if layout.disk(disk).is_none() {
                continue;
            }
            let recorded = layout.condition(disk);
            let was_replaced = health == DiskHealth::Failed && reason == DiskCondition::REPLACED;
            // Other reasons contain numbers that change all the time, so a new one is not worth a commit.
            if health != recorded.health || (was_replaced && !recorded.is_replaced()) {
                let reason = reason.clone();
                changes.push(MaintenanceMutation::SetDiskHealth {
                    disk,
                    health,
                    reason,
                });
            } else if was_replaced && !layout.is_in_use(disk) {
                unused.push(disk);
            }
        }
        (changes, unused)
    }

    /// Evaluates the newest reports of the nodes.
    pub(crate) fn update(
        &self,
        layout: &Layout,
        reports: &mut NodeReports,
        absences: &Absences,
        now: Duration,
    ) {
        let is_complete = reports.fit_to(layout);
        let mut summaries = reports.summaries(layout);
        reports.record_opening(&summaries, now);
        absences.record_opening(|disk| reports.is_opening(disk, now), now);
        let topology = layout.topology();
        let verdicts = topology.disks.iter().filter_map(|disk| {
            let verdict = match summaries.get(&disk.id) {
                Some(summary) => reports.judge_listed(layout, summary, now),
                None => reports.judge_unlisted(layout, disk, now),
            };
            Some((disk.id, verdict?))
        });
        let nodes = topology.nodes.iter();
        let replaced =
            nodes.filter(|node| reports.is_silent(node.id) && node.is_replaced(&topology.nodes));
        self.findings.send_replace(Findings {
            verdicts: verdicts.collect(),
            replaced_nodes: replaced.map(|node| node.id).collect(),
        });

        summaries.retain(|disk, summary| {
            let is_dead = matches!(summary.health, DiskHealth::Failed | DiskHealth::Gone);
            layout.disk(*disk).is_some() && summary.out_of_service.is_none() && !is_dead
        });
        let outline = summaries.iter().map(|(disk, summary)| {
            let incarnation = layout.node_of(*disk).map_or(0, |node| node.incarnation);
            (*disk, (summary.health, incarnation))
        });
        let outline = Some(outline.collect());
        let mut readable = self.readable.lock();
        let is_unchanged = readable
            .values()
            .map(usage)
            .eq(summaries.values().map(usage));
        if !is_unchanged || summaries.len() < topology.disks.len() {
            *self.active_at.lock() = now;
        }
        *readable = summaries;
        drop(readable);
        self.outline.send_if_modified(|known| {
            let is_new = *known != outline && (is_complete || known.is_some());
            if is_new {
                *known = outline;
            }
            is_new
        });
    }
}

/// Returns the part of a disk's summary that stays the same while the store is idle.
fn usage(disk: &DiskSummary) -> (DiskId, DiskHealth, u64, u64) {
    (disk.disk, disk.health, disk.live_bytes, disk.damaged_cells)
}

/// Waits until the disks change. Cancel safe.
pub(crate) async fn until_change(changes: &mut watch::Receiver<Option<Outline>>) {
    // The term owns the sender, and outlives its work.
    let _ = changes.changed().await;
}

/// Keeps `term.disks` and the conditions in the topology up to date, forever.
pub(crate) async fn run(term: &Term<'_>) {
    let commit_failure: Mutex<Option<Failure>> = Mutex::default();
    let committing = async {
        let mut findings = term.disks.findings.subscribe();
        while findings.changed().await.is_ok() {
            let replaced_nodes = findings.borrow_and_update().replaced_nodes.clone();
            let error = commit(term, replaced_nodes).await.err();
            *commit_failure.lock() =
                error.map(|error| Failure::of("record the health of disks", error));
        }
    };
    tokio::join!(query_nodes(term, &commit_failure), committing);
}

/// Queries all nodes in rounds. A node that hangs does not delay the rounds, and is left out until its query
/// has timed out. Each round returns `commit_failure`, which is that of the last commit of verdicts.
async fn query_nodes(term: &Term<'_>, commit_failure: &Mutex<Option<Failure>>) {
    let reports = NodeReports::default();
    let queries = FuturesUnordered::new();
    let pending = BTreeSet::new();
    let job = Job::new(
        "follow the states of disks",
        Interval::Beat(QUERY_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    let state = (term, reports, queries, pending, commit_failure);
    job.repeat(state, |(term, reports, queries, pending, failure), run| {
        Box::pin(async move {
            let layout = term.topology.current();
            for node in &layout.topology().nodes {
                if pending.insert(node.id) {
                    queries.push(query(term, Arc::clone(&layout), node.clone()));
                }
            }
            let replies = async {
                while let Some((node, report)) = queries.next().await {
                    pending.remove(&node);
                    reports.record(node, report);
                }
            };
            // Queries that are still open continue in the next round.
            let _ = tokio::time::timeout(ROUND_TIMEOUT, replies).await;
            let layout = term.topology.current();
            let now = term.now();
            term.disks.update(&layout, reports, term.absences, now);
            if pending.is_empty() && term.disks.is_idle(now) {
                run.wait_next(Interval::Beat(IDLE_QUERY_INTERVAL));
            }
            let failure: Option<Failure> = failure.lock().clone();
            failure.map_or(Ok(Outcome::Done), Err)
        })
    })
    .await;
}

async fn query(term: &Term<'_>, layout: Arc<Layout>, node: StorageNode) -> (NodeId, NodeReport) {
    let since = term.now();
    let report = match term.shards.query_description(&node).await {
        Ok(description) => NodeReport::Reply {
            layout,
            has_unlabelled: !description.unlabelled.is_empty(),
            disks: description.disks,
        },
        Err(_) => NodeReport::Silence { since },
    };
    (node.id, report)
}

/// Commits the verdicts that differ from the topology, and retires what was replaced and holds nothing.
async fn commit(term: &Term<'_>, replaced_nodes: Vec<NodeId>) -> Result<(), StepError> {
    let layout = term.topology.current();
    // The only node of a single server has no address, and exists only internally.
    let node_of = |disk| layout.node_of(disk).filter(|node| !node.address.is_empty());
    let node_name = |disk| node_of(disk).map(|node| node.name.as_str());
    let path_of = |disk| Some(layout.disk(disk)?.site.as_ref()?.path.as_str());
    let log = |change: &MaintenanceMutation| {
        if let MaintenanceMutation::SetDiskHealth {
            disk,
            health,
            reason,
        } = change
        {
            let node = node_name(*disk);
            let health = health.name();
            let path = path_of(*disk);
            tracing::info!(%disk, node, path, health, reason, "health of a disk has changed");
        }
    };
    let (changes, unused) = term.disks.due_changes(&layout);
    term.change_all(&changes, &log).await?;
    for disk in unused {
        term.change(MaintenanceMutation::RetireDisk { disk })
            .await?;
        tracing::info!(%disk, node = node_name(disk), "retired a replaced disk");
    }
    for node in replaced_nodes {
        let layout = term.topology.current();
        let has_disks = layout.topology().disks.iter().any(|disk| disk.node == node);
        if let (Some(replaced), false) = (layout.node(node), has_disks) {
            let retire = RootMutation::RetireStorage { node };
            term.meta.mutate_root(retire).await?;
            term.topology.refresh().await?;
            tracing::info!(id = %node, node = replaced.name, "retired a replaced storage node");
        }
    }
    Ok(())
}
