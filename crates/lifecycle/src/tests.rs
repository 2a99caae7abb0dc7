//! Tests of rules, their stored form and their evaluation.

mod examples;
mod properties;

use std::collections::BTreeMap;

use cairn_types::id::{Order, VersionId};
use cairn_types::namespace::data::{KeyHistory, ObjectSummary, VersionSummary};
use cairn_types::storage_class::{ClassTarget, StorageClass};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use crate::{Conditions, Configuration, Day, Destination, Evaluation, Rule, Work};

const KEY: &str = "logs/a";

/// Key with everything that its evaluation depends on, except for the time.
#[derive(Debug, Clone, Default)]
struct Case {
    configuration: Configuration,
    versioning: Option<Versioning>,
    targets: BTreeMap<StorageClass, ClassTarget>,
    history: KeyHistory,
    deletes_from: Timestamp,
    is_quiet: bool,
    destinations: Vec<Destination>,
}

impl Case {
    fn new(rules: Vec<Rule>, versions: Vec<VersionSummary>) -> Self {
        let mut case = Self::default();
        case.configuration.rules = rules;
        case.history.versions = versions;
        case.versioning = Some(Versioning::Enabled);
        case
    }

    fn start(&self, now: Timestamp) -> Evaluation<'_> {
        let conditions = Conditions {
            configuration: &self.configuration,
            versioning: self.versioning,
            targets: &self.targets,
            day: Day::REAL,
            now,
            deletes_from: self.deletes_from,
            destinations: &self.destinations,
            is_quiet: self.is_quiet,
            review_at: now.plus_millis(86_400_000),
        };
        Evaluation::new(conditions, KEY)
    }

    fn evaluate(&self, now: Timestamp) -> (Work, Option<Timestamp>) {
        let mut evaluation = self.start(now);
        (evaluation.page(&self.history), evaluation.next_due())
    }
}

fn midnight(day: u64) -> Timestamp {
    Timestamp::from_millis(day * 86_400_000)
}

fn noon(day: u64) -> Timestamp {
    midnight(day).plus_millis(43_200_000)
}

/// Returns the id of the version that was written on this day.
fn id(day: u64) -> VersionId {
    VersionId::new(Order::new(day), 0)
}

fn version(day: u64, object: Option<ObjectSummary>) -> VersionSummary {
    VersionSummary {
        version: id(day),
        is_null: false,
        last_modified: noon(day),
        object,
        replication: None,
    }
}
