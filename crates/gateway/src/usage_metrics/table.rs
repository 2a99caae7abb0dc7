//! Counters of one kind of subject, within a limit on their number.
//!
//! A request reads a snapshot of the table without a lock. Only the first request of a subject copies the table.

use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use cairn_runtime::metrics::Counter;
use cairn_runtime::{Metrics, Mutex};
use cairn_types::account::CanonicalId;

use super::shares::{Claimant, Room, Shares};

/// Values of a subject's labels. The second one is empty for a kind with one label.
pub(super) type Labels<'a> = [&'a str; 2];

/// Kind of subject, which has metrics of its own, so that no sum counts a request twice.
#[derive(Clone, Copy)]
pub(super) enum SubjectKind {
    Bucket,
    Owner,
    /// Metrics configuration of a bucket.
    Filter,
}

/// Result of a request that has ended.
#[derive(Clone, Copy)]
pub(crate) struct RequestUsage {
    /// `None` if the client has left before the response.
    pub(crate) status: Option<u16>,
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
}

pub(super) struct UsageTable {
    kind: SubjectKind,
    metrics: Metrics,
    snapshot: ArcSwap<Snapshot>,
    /// Held while the snapshot is replaced, so that it has exactly the subjects that `metrics` has.
    change: Mutex<()>,
    /// Counter of the requests of subjects without a place.
    uncounted: OnceLock<Counter>,
}

#[derive(Clone, Default)]
struct Snapshot {
    /// Sorted by their labels.
    subjects: Vec<Arc<Subject>>,
    shares: Shares,
}

struct Subject {
    labels: [String; 2],
    owner: CanonicalId,
    /// User whose request has opened the place.
    user: String,
    /// In the order of `SERIES`.
    counters: [Counter; 5],
}

/// End of the name of each series of a subject, and its label `class`.
const SERIES: [(&str, Option<&str>); 5] = [
    ("requests_total", None),
    ("errors_total", Some("4xx")),
    ("errors_total", Some("5xx")),
    ("received_bytes_total", None),
    ("sent_bytes_total", None),
];

impl SubjectKind {
    const fn name(self) -> &'static str {
        match self {
            Self::Bucket => "bucket",
            Self::Owner => "owner",
            Self::Filter => "filter",
        }
    }

    const fn label_names(self) -> &'static [&'static str] {
        match self {
            Self::Bucket => &["bucket"],
            Self::Owner => &["owner"],
            Self::Filter => &["bucket", "filter"],
        }
    }
}

impl UsageTable {
    pub(super) fn new(kind: SubjectKind, metrics: Metrics) -> Self {
        Self {
            kind,
            metrics,
            snapshot: ArcSwap::default(),
            change: Mutex::default(),
            uncounted: OnceLock::new(),
        }
    }

    /// Counts a request for a subject, or as uncounted if the subject is new and `claimant` gets no place.
    pub(super) fn count(&self, labels: Labels<'_>, claimant: Claimant<'_>, usage: RequestUsage) {
        let snapshot = self.snapshot.load();
        if let Some(subject) = snapshot.get(labels) {
            subject.count(usage);
        } else if snapshot.shares.room_for(claimant).is_some()
            && let Some(subject) = self.add(labels, claimant)
        {
            subject.count(usage);
        } else {
            let labels = [("kind", self.kind.name())];
            let create = || (self.metrics).counter("cairn_http_uncounted_requests_total", &labels);
            self.uncounted.get_or_init(create).inc();
        }
    }

    /// Returns the labels of all subjects, sorted.
    pub(super) fn labels(&self) -> Vec<[String; 2]> {
        let snapshot = self.snapshot.load();
        let subjects = snapshot.subjects.iter();
        subjects.map(|subject| subject.labels.clone()).collect()
    }

    /// Removes the series of a subject, and frees its place.
    pub(super) fn remove(&self, labels: Labels<'_>) {
        let _change = self.change.lock();
        let mut snapshot = Snapshot::clone(&self.snapshot.load());
        self.remove_from(&mut snapshot, labels);
        self.snapshot.store(Arc::new(snapshot));
    }

    fn remove_from(&self, snapshot: &mut Snapshot, labels: Labels<'_>) {
        if let Ok(place) = snapshot.search(labels) {
            let subject = snapshot.subjects.remove(place);
            snapshot.shares.remove(subject.claimant());
            self.each_series(labels, Metrics::remove_counter);
        }
    }

    fn add(&self, labels: Labels<'_>, claimant: Claimant<'_>) -> Option<Arc<Subject>> {
        let _change = self.change.lock();
        let current = self.snapshot.load();
        if let Some(subject) = current.get(labels) {
            return Some(Arc::clone(subject));
        }
        let room = current.shares.room_for(claimant)?;
        let mut snapshot = Snapshot::clone(&current);
        if let Room::TakenFrom(other) = room {
            let least_used = current.least_used_by(other)?;
            self.remove_from(&mut snapshot, least_used.labels());
        }
        let subject = Arc::new(Subject {
            labels: labels.map(str::to_owned),
            owner: claimant.owner.clone(),
            user: claimant.user.to_owned(),
            counters: self.each_series(labels, Metrics::counter),
        });
        let place = snapshot.search(labels).err()?;
        snapshot.subjects.insert(place, Arc::clone(&subject));
        snapshot.shares.add(claimant);
        self.snapshot.store(Arc::new(snapshot));
        Some(subject)
    }

    /// Calls a method of `Metrics` with the name and the labels of each series of a subject.
    fn each_series<T>(
        &self,
        values: Labels<'_>,
        call: impl Fn(&Metrics, &str, &[(&str, &str)]) -> T,
    ) -> [T; 5] {
        SERIES.map(|(suffix, class)| {
            let names = self.kind.label_names().iter().copied();
            let mut labels: Vec<_> = names.zip(values).collect();
            labels.extend(class.map(|class| ("class", class)));
            let name = format!("cairn_{}_{suffix}", self.kind.name());
            call(&self.metrics, &name, &labels)
        })
    }
}

impl Snapshot {
    fn search(&self, labels: Labels<'_>) -> Result<usize, usize> {
        self.subjects
            .binary_search_by(|subject| subject.labels().cmp(&labels))
    }

    fn get(&self, labels: Labels<'_>) -> Option<&Arc<Subject>> {
        self.subjects.get(self.search(labels).ok()?)
    }

    fn least_used_by(&self, claimant: Claimant<'_>) -> Option<&Arc<Subject>> {
        let subjects = self.subjects.iter();
        let own = subjects.filter(|subject| subject.claimant() == claimant);
        own.min_by_key(|subject| subject.counters.first().map(Counter::get))
    }
}

impl Subject {
    fn labels(&self) -> Labels<'_> {
        self.labels.each_ref().map(String::as_str)
    }

    fn claimant(&self) -> Claimant<'_> {
        Claimant {
            owner: &self.owner,
            user: &self.user,
        }
    }

    fn count(&self, usage: RequestUsage) {
        let amounts = [
            1,
            u64::from(matches!(usage.status, Some(400..500))),
            u64::from(matches!(usage.status, Some(500..))),
            usage.received_bytes,
            usage.sent_bytes,
        ];
        for (counter, amount) in self.counters.iter().zip(amounts) {
            // Adding 0 would still take the counter's cache line from the other cores.
            if amount > 0 {
                counter.inc_by(amount);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage_metrics::shares::{OWNER_SUBJECTS_MAX, SUBJECTS_MAX};

    const USAGE: RequestUsage = RequestUsage {
        status: Some(404),
        received_bytes: 3,
        sent_bytes: 5,
    };

    fn count(table: &UsageTable, owner: &str, filter: usize) {
        count_as(table, owner, "", [owner, &filter.to_string()]);
    }

    fn count_as(table: &UsageTable, owner: &str, user: &str, labels: Labels<'_>) {
        let owner = &CanonicalId::parse(owner).unwrap();
        table.count(labels, Claimant { owner, user }, USAGE);
    }

    #[test]
    fn each_kind_has_its_five_series_until_the_subject_is_removed() {
        for (kind, values, labels) in [
            (SubjectKind::Bucket, ["b", ""], r#"bucket="b""#),
            (SubjectKind::Owner, ["a\\", ""], r#"owner="a\\""#),
            (SubjectKind::Filter, ["b", "f"], r#"bucket="b",filter="f""#),
        ] {
            let metrics = Metrics::new();
            let table = UsageTable::new(kind, metrics.clone());
            count_as(&table, "owner", "", values);
            count_as(&table, "owner", "", values);
            let text = metrics.render();
            for series in [
                format!("requests_total{{{labels}}} 2\n"),
                format!("errors_total{{{labels},class=\"4xx\"}} 2\n"),
                format!("errors_total{{{labels},class=\"5xx\"}} 0\n"),
                format!("received_bytes_total{{{labels}}} 6\n"),
                format!("sent_bytes_total{{{labels}}} 10\n"),
            ] {
                let line = format!("cairn_{}_{series}", kind.name());
                assert!(text.contains(&line), "{line}");
            }
            table.remove(values);
            assert!(!metrics.render().contains(labels));
        }
    }

    #[test]
    fn owner_gets_only_a_share_of_the_limited_places() {
        let metrics = Metrics::new();
        let table = UsageTable::new(SubjectKind::Filter, metrics.clone());
        for owner in ["c", "a", "d", "b"] {
            for filter in 0..=OWNER_SUBJECTS_MAX {
                count(&table, owner, filter);
            }
        }
        count(&table, "e", 0);
        let labels = table.labels();
        assert_eq!(labels.len(), SUBJECTS_MAX);
        assert!(labels.contains(&["e", "0"].map(str::to_owned)));
        let uncounted = "cairn_http_uncounted_requests_total{kind=\"filter\"} 4\n";
        assert!(metrics.render().contains(uncounted));

        table.remove(["a", "7"]);
        count(&table, "b", OWNER_SUBJECTS_MAX);
        count(&table, "a", OWNER_SUBJECTS_MAX);
        let labels = table.labels();
        assert!(labels.contains(&["a", "500"].map(str::to_owned)));
        assert!(!labels.contains(&["b", "500"].map(str::to_owned)));
    }

    #[test]
    fn user_who_has_filled_the_share_of_its_owner_yields_its_least_used_place() {
        let table = UsageTable::new(SubjectKind::Filter, Metrics::new());
        let fill = |first| {
            for bucket in first..OWNER_SUBJECTS_MAX {
                count_as(&table, "owner", "mia", [&bucket.to_string(), "all"]);
            }
        };
        fill(0);
        fill(1);
        count_as(&table, "owner", "root", ["shop", "all"]);
        fill(0);
        let labels = table.labels();
        assert_eq!(labels.len(), OWNER_SUBJECTS_MAX);
        assert!(labels.contains(&["shop", "all"].map(str::to_owned)));
        assert!(!labels.contains(&["0", "all"].map(str::to_owned)));
    }
}
