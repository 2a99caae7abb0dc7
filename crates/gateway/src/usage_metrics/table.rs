//! Counters of one kind of subject, within a limit on their number.
//!
//! A request reads a snapshot of the table without a lock. Only the first request of a subject copies the table.

use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use cairn_runtime::metrics::Counter;
use cairn_runtime::{Metrics, Mutex};
use cairn_types::account::CanonicalId;

/// Maximum number of subjects of one kind. Each has five series.
const SUBJECTS_MAX: usize = 2_000;

/// Maximum number of those subjects that belong to one owner, so that no owner takes the places of all others.
const OWNER_SUBJECTS_MAX: usize = 500;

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
    /// Owner of each subject, sorted.
    owners: Vec<CanonicalId>,
}

struct Subject {
    labels: [String; 2],
    owner: CanonicalId,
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

    /// Counts a request for a subject of `owner`, or as uncounted if the subject is new and has no place.
    pub(super) fn count(&self, labels: Labels<'_>, owner: &CanonicalId, usage: RequestUsage) {
        let snapshot = self.snapshot.load();
        if let Some(subject) = snapshot.get(labels) {
            subject.count(usage);
        } else if snapshot.has_room(owner)
            && let Some(subject) = self.add(labels, owner)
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
        let Ok(place) = snapshot.search(labels) else {
            return;
        };
        let subject = snapshot.subjects.remove(place);
        let place = snapshot.owners_before(&subject.owner);
        snapshot.owners.remove(place);
        self.snapshot.store(Arc::new(snapshot));
        self.each_series(labels, Metrics::remove_counter);
    }

    fn add(&self, labels: Labels<'_>, owner: &CanonicalId) -> Option<Arc<Subject>> {
        let _change = self.change.lock();
        let current = self.snapshot.load();
        let place = match current.search(labels) {
            Ok(place) => return current.subjects.get(place).cloned(),
            Err(place) => current.has_room(owner).then_some(place)?,
        };
        let subject = Arc::new(Subject {
            labels: labels.map(str::to_owned),
            owner: owner.clone(),
            counters: self.each_series(labels, Metrics::counter),
        });
        let mut snapshot = Snapshot::clone(&current);
        snapshot.subjects.insert(place, Arc::clone(&subject));
        snapshot
            .owners
            .insert(current.owners_before(owner), owner.clone());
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
            .binary_search_by(|subject| subject.labels.each_ref().map(String::as_str).cmp(&labels))
    }

    fn get(&self, labels: Labels<'_>) -> Option<&Arc<Subject>> {
        self.subjects.get(self.search(labels).ok()?)
    }

    fn owners_before(&self, owner: &CanonicalId) -> usize {
        self.owners.partition_point(|other| other < owner)
    }

    fn has_room(&self, owner: &CanonicalId) -> bool {
        let taken = self.owners.partition_point(|other| other <= owner) - self.owners_before(owner);
        self.subjects.len() < SUBJECTS_MAX && taken < OWNER_SUBJECTS_MAX
    }
}

impl Subject {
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

    const USAGE: RequestUsage = RequestUsage {
        status: Some(404),
        received_bytes: 3,
        sent_bytes: 5,
    };

    fn count(table: &UsageTable, owner: &str, filter: usize) {
        let id = CanonicalId::parse(owner).unwrap();
        table.count([owner, &filter.to_string()], &id, USAGE);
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
            let owner = CanonicalId::parse("owner").unwrap();
            table.count(values, &owner, USAGE);
            table.count(values, &owner, USAGE);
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
        assert_eq!(table.labels().len(), SUBJECTS_MAX);
        let uncounted = "cairn_http_uncounted_requests_total{kind=\"filter\"} 5\n";
        assert!(metrics.render().contains(uncounted));

        table.remove(["a", "7"]);
        count(&table, "b", OWNER_SUBJECTS_MAX);
        count(&table, "a", OWNER_SUBJECTS_MAX);
        let labels = table.labels();
        assert!(labels.contains(&["a", "500"].map(str::to_owned)));
        assert!(!labels.contains(&["b", "500"].map(str::to_owned)));
    }
}
