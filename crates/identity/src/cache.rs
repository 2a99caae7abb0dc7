//! Caches with a limit in bytes, and the cache of parsed policies.

use std::hash::RandomState;
use std::sync::Arc;

use cairn_policy::policy::{Attachment, Policy};
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

/// Memory for parsed policies, in addition to those of cached signers.
const POLICY_BYTES: usize = 8 * 1024 * 1024;

/// Memory that the cache itself needs for an entry, estimated.
const ENTRY_BYTES: usize = 128;

/// Number of independently locked parts. It is small, because an entry has to fit into one part.
const SHARDS: usize = 4;

/// Concurrent cache that keeps the most used values.
pub(crate) struct SizedCache<V>(Cache<String, (Arc<V>, usize), StatedSize, RandomState>);

#[derive(Clone)]
struct StatedSize;

impl<V> Weighter<String, (V, usize)> for StatedSize {
    fn weight(&self, key: &String, (_, bytes): &(V, usize)) -> u64 {
        (ENTRY_BYTES + key.len() + bytes) as u64
    }
}

impl<V> SizedCache<V> {
    pub(crate) fn new(capacity_bytes: usize) -> Self {
        let options = OptionsBuilder::new()
            .shards(SHARDS)
            .estimated_items_capacity(capacity_bytes / 4096)
            .weight_capacity(capacity_bytes as u64)
            .build()
            .expect("both capacities are set");
        Self(Cache::with_options(
            options,
            StatedSize,
            RandomState::new(),
            DefaultLifecycle::default(),
        ))
    }

    pub(crate) fn get(&self, key: &str) -> Option<Arc<V>> {
        self.0.get(key).map(|(value, _)| value)
    }

    /// Adds or replaces a value that takes `bytes` of memory, and returns it.
    pub(crate) fn insert(&self, key: &str, value: V, bytes: usize) -> Arc<V> {
        let value = Arc::new(value);
        self.0.insert(key.to_owned(), (Arc::clone(&value), bytes));
        value
    }
}

/// Parsed policies by their documents. An entry can never be outdated.
pub(crate) struct PolicyCache(SizedCache<Policy>);

impl PolicyCache {
    pub(crate) fn new() -> Self {
        Self(SizedCache::new(POLICY_BYTES))
    }

    /// Parses a stored identity policy. An unreadable one denies everything, because it may have a denial.
    pub(crate) fn parse(&self, name: &str, document: &str) -> Arc<Policy> {
        self.0.get(document).unwrap_or_else(|| {
            let parsed = Policy::parse(document.as_bytes(), Attachment::LaxIdentity);
            let policy = parsed.unwrap_or_else(|error| {
                tracing::error!(policy = name, %error, "failed to parse a stored policy");
                Policy::deny_all()
            });
            let bytes = policy.memory_bytes();
            self.0.insert(document, policy, bytes)
        })
    }
}
