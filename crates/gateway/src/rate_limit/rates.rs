//! Accounts and buckets whose rates apply to a request.

use std::num::{NonZeroU32, NonZeroU64};

use cairn_types::account::CanonicalId;
use cairn_types::id::BucketId;
use cairn_types::settings::Quota;

/// Holder of a quota.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Subject {
    /// Account, standalone user or namespace.
    Account(CanonicalId),
    Bucket(BucketId),
}

/// Subjects that have a rate, each once and in the order in which they are charged. Empty rates take no memory.
#[derive(Default)]
pub(crate) struct Rates(Vec<(Subject, Quota)>);

impl Subject {
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Self::Account(_) => "account",
            Self::Bucket(_) => "bucket",
        }
    }

    /// Returns the name of the token bucket at the leader.
    pub(super) fn name(&self) -> String {
        match self {
            Self::Account(owner) => format!("account/{}", owner.as_str()),
            Self::Bucket(bucket) => format!("bucket/{bucket}"),
        }
    }
}

impl Rates {
    pub(super) fn add(&mut self, quota: Quota, subject: impl FnOnce() -> Subject) {
        if quota.limits_rate() {
            let subject = subject();
            if !self.contains(&subject) {
                self.0.push((subject, quota));
            }
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the union with `other`.
    pub(super) fn and(mut self, other: Self) -> Self {
        for (subject, quota) in other.0 {
            self.add(quota, || subject);
        }
        self
    }

    /// Removes the subjects of `other`.
    pub(crate) fn without(mut self, other: &Self) -> Self {
        self.0.retain(|(subject, _)| !other.contains(subject));
        self
    }

    /// Returns the limits on requests per second.
    pub(super) fn of_requests(&self) -> Vec<(&Subject, NonZeroU32)> {
        let limits = self.0.iter();
        limits
            .filter_map(|(subject, quota)| Some((subject, quota.requests_per_second?)))
            .collect()
    }

    /// Returns the limits on bytes per second.
    pub(super) fn of_bytes(&self) -> impl Iterator<Item = (&Subject, NonZeroU64)> {
        let limits = self.0.iter();
        limits.filter_map(|(subject, quota)| Some((subject, quota.bytes_per_second?)))
    }

    fn contains(&self, subject: &Subject) -> bool {
        self.0.iter().any(|(other, _)| other == subject)
    }
}
