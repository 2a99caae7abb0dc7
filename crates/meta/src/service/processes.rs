//! Table of the processes that have called this node lately. It exists only in memory.
//!
//! Processes report to every metadata node, but one that is cut off may reach only the leaders. So only the leader of
//! the root group has a complete table, and only after it has led for `SILENCE_TIMEOUT`.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::identity::Role;
use cairn_rpc::proto::meta::ProcessReport;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_types::id::NodeId;
use cairn_types::namespace::OlderPeer;

use crate::node::Node;

/// Time without a call after which a process counts as stopped. It calls every two to four seconds.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which expired entries are removed and the leadership is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time between two checks of a `Streak`. After a longer one, this node itself has been paused, and
/// has missed calls.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(4);

/// Maximum number of processes. A list of that many of the longest reports fits into one message, if
/// at most 100 are from metadata nodes.
pub(super) const PROCESSES_MAX: usize = 4_096;

/// Processes that have called lately. All times are on the monotonic clock.
#[derive(Default)]
pub(crate) struct ProcessTable {
    entries: HashMap<(Role, NodeId), Entry>,
    /// Leadership of the root group, during which no call was missed.
    leadership: Streak,
    /// Different first master keys of gateways and metadata nodes; `None` stands for an unknown key.
    first_keys: BTreeSet<Option<u64>>,
    first_keys_changed_at: Duration,
}

struct Entry {
    called_at: Duration,
    /// Last report, with its time. It expires once other calls have outlasted it by `SILENCE_TIMEOUT`, because they
    /// may come from an older release under the same node id. A stopped process keeps it, and so its name and keys.
    report: Option<(Duration, ProcessReport)>,
}

/// Process in the table.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Process {
    pub(crate) role: Role,
    pub(crate) node: NodeId,
    /// `None` if the process has called, but has not reported lately.
    pub(crate) report: Option<ProcessReport>,
}

/// Time for which a condition has held at every check, within one Raft term.
#[derive(Default)]
pub(crate) struct Streak(Option<Checks>);

#[derive(Clone, Copy)]
struct Checks {
    term: u64,
    first_at: Duration,
    last_at: Duration,
}

/// Keeps the table of a node up to date. Runs forever.
pub(crate) async fn run(node: Arc<Node>) {
    let job = Job::new(
        "check reports of processes",
        Interval::Beat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    );
    job.repeat(node, |node, _| {
        Box::pin(async move {
            let term = node.term_as_root_leader();
            node.processes().check(node.clock().monotonic(), term);
            Ok(Outcome::Done)
        })
    })
    .await;
}

impl ProcessTable {
    /// Records a call, with its report if it is one. A full table records no further processes, and is then
    /// incomplete.
    pub(crate) fn record(
        &mut self,
        now: Duration,
        caller: (Role, NodeId),
        report: Option<ProcessReport>,
    ) {
        let report = report.map(|report| (now, report));
        let called_at = now;
        if let Some(entry) = self.entries.get_mut(&caller) {
            entry.called_at = now;
            if report.is_some() {
                entry.report = report;
            }
        } else if self.entries.len() < PROCESSES_MAX {
            self.entries.insert(caller, Entry { called_at, report });
        } else {
            self.leadership.end();
        }
    }

    /// Checks that a process has not reported a release that is too old.
    pub(crate) fn check_release(&self, caller: (Role, NodeId)) -> Result<(), OlderPeer> {
        let entry = self.entries.get(&caller);
        match entry.and_then(|entry| entry.report.as_ref()) {
            Some((_, report)) => {
                OlderPeer::check(caller.0.name(), &report.name, report.apply_version)
            }
            None => Ok(()),
        }
    }

    /// Removes what has expired. `term` is the term in which this node leads the root group, if it does.
    pub(crate) fn check(&mut self, now: Duration, term: Option<u64>) {
        let is_recent = |at: Duration, now: Duration| now.saturating_sub(at) < SILENCE_TIMEOUT;
        self.entries.retain(|_, Entry { called_at, report }| {
            report.take_if(|(at, _)| !is_recent(*at, *called_at));
            is_recent(*called_at, now)
        });
        match term {
            Some(term) => self.leadership.extend(now, term),
            None => self.leadership.end(),
        }
        let first_keys = self.first_keys();
        if first_keys != self.first_keys {
            self.first_keys = first_keys;
            self.first_keys_changed_at = now;
        }
    }

    /// Returns the processes as of the last check or later, ordered by node id.
    pub(crate) fn list(&self) -> Vec<Process> {
        let entries = self.entries.iter();
        let processes = entries.map(|(&(role, node), entry)| Process {
            role,
            node,
            report: entry.report.as_ref().map(|(_, report)| report.clone()),
        });
        let mut processes: Vec<Process> = processes.collect();
        processes.sort_by_key(|process| process.node);
        processes
    }

    /// Whether every running process had called this node at the last check.
    pub(crate) fn is_complete(&self) -> bool {
        self.leadership.len() >= SILENCE_TIMEOUT
    }

    /// Whether the first master keys of the processes had been unchanged for `SILENCE_TIMEOUT` at `now`, the
    /// time of the last check. A process retries a mutation no longer than that.
    pub(crate) fn are_keys_settled(&self, now: Duration) -> bool {
        now.saturating_sub(self.first_keys_changed_at) >= SILENCE_TIMEOUT
    }

    fn first_keys(&self) -> BTreeSet<Option<u64>> {
        let entries = self.entries.iter();
        let holders = entries.filter(|((role, _), _)| *role != Role::Storage);
        holders
            .map(|(_, entry)| entry.report.as_ref()?.1.master_keys.first().copied())
            .collect()
    }
}

impl Streak {
    /// Records that the condition holds at `now`.
    pub(crate) fn extend(&mut self, now: Duration, term: u64) {
        let continued = self.0.filter(|checks| {
            checks.term == term && now.saturating_sub(checks.last_at) <= PAUSE_TIMEOUT
        });
        self.0 = Some(Checks {
            term,
            first_at: continued.map_or(now, |checks| checks.first_at),
            last_at: now,
        });
    }

    /// Records that the condition does not hold.
    pub(crate) fn end(&mut self) {
        self.0 = None;
    }

    /// Returns the time from the first to the last check.
    pub(crate) fn len(&self) -> Duration {
        let len = |checks: Checks| checks.last_at.saturating_sub(checks.first_at);
        self.0.map_or(Duration::ZERO, len)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use super::*;

    const GATEWAY: (Role, NodeId) = (Role::Gateway, NodeId::new(1));

    #[test]
    fn process_of_a_release_before_the_previous_one_is_refused_by_name_until_it_is_upgraded() {
        let mut table = ProcessTable::default();
        let mut check = |apply_version| {
            let report = ProcessReport {
                name: "gateway-1".to_owned(),
                apply_version,
                ..ProcessReport::default()
            };
            table.record(Duration::ZERO, GATEWAY, Some(report));
            table.check_release(GATEWAY)
        };
        let previous = cairn_types::namespace::PREVIOUS_RELEASE_VERSION;
        let message = check(previous - 1).unwrap_err().to_string();
        assert!(
            message.starts_with("the gateway process gateway-1 runs a release that is too old"),
            "{message}"
        );
        assert_eq!(check(previous), Ok(()));
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn lead(table: &mut ProcessTable, term: u64, seconds: RangeInclusive<u64>) {
        for second in seconds {
            table.check(at(second), Some(term));
        }
    }

    fn with_keys(keys: &[u64]) -> ProcessReport {
        ProcessReport {
            master_keys: keys.to_vec(),
            ..ProcessReport::default()
        }
    }

    #[test]
    fn report_expires_while_other_calls_go_on() {
        let mut table = ProcessTable::default();
        table.record(at(0), GATEWAY, Some(with_keys(&[])));
        for (second, has_report) in [(9, true), (10, false)] {
            table.record(at(second), GATEWAY, None);
            table.check(at(second), None);
            assert_eq!(table.list()[0].report.is_some(), has_report);
        }
    }

    #[test]
    fn stopped_process_has_its_report_for_as_long_as_it_is_listed() {
        let mut table = ProcessTable::default();
        table.record(at(0), GATEWAY, Some(with_keys(&[])));
        table.record(at(5), GATEWAY, None);
        table.check(at(14), None);
        assert!(table.list()[0].report.is_some());
        table.check(at(15), None);
        assert_eq!(table.list(), []);
    }

    #[test]
    fn table_is_incomplete_after_a_start_an_election_and_a_pause() {
        let mut table = ProcessTable::default();
        for (term, start) in [(1, 100), (2, 111), (2, 130)] {
            lead(&mut table, term, start..=start + 9);
            assert!(!table.is_complete(), "term {term} from {start}");
            lead(&mut table, term, start + 10..=start + 10);
            assert!(table.is_complete(), "term {term} from {start}");
        }
        table.check(at(141), None);
        assert!(!table.is_complete());
    }

    #[test]
    fn table_that_turns_a_process_away_is_incomplete() {
        let mut table = ProcessTable::default();
        lead(&mut table, 1, 0..=10);
        for node in 0..=PROCESSES_MAX as u64 {
            assert!(table.is_complete());
            table.record(at(10), (Role::Gateway, NodeId::new(node)), None);
        }
        assert_eq!(table.list().len(), PROCESSES_MAX);
        assert!(!table.is_complete());
    }

    #[test]
    fn keys_are_settled_a_while_after_the_last_process_has_changed_its_first_key() {
        let mut table = ProcessTable::default();
        let mut is_settled = |second: u64, keys: &[u64]| {
            let newcomer = (Role::Gateway, NodeId::new(second + 100));
            table.record(at(second), newcomer, Some(with_keys(&[2, 1])));
            table.record(at(second), GATEWAY, Some(with_keys(keys)));
            table.check(at(second), Some(1));
            table.are_keys_settled(at(second))
        };
        assert!(!is_settled(100, &[1]));
        assert!(!is_settled(109, &[2, 1]));
        assert!(!is_settled(118, &[2, 1]));
        assert!(is_settled(119, &[2]));
    }
}
