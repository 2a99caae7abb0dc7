//! Usage by name, in bounded memory however many names there are.
//!
//! Each name earns credit by its load. When the table is full, the median credit is subtracted from all names, and
//! those without credit are forgotten. Each such purge takes at least `NAMES_MAX / 2` times the median from a total
//! that cannot exceed the load, which bounds the error.
//!
//! Source: the summary of Misra and Gries, with weights and with purges by the median.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Maximum number of names in a table. The count of a name is then too low by at most 1/64 of all load.
const NAMES_MAX: usize = 128;

/// Load of a request itself, in microseconds.
const REQUEST_LOAD: u64 = 1000;

/// Number of bytes that are as much load as a microsecond.
const BYTES_PER_LOAD: u64 = 64;

/// Sums over requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    /// Number of requests.
    pub requests: u64,
    /// Number of requests that have failed.
    pub errors: u64,
    /// Bytes of the requests' bodies.
    pub received_bytes: u64,
    /// Bytes of the responses' bodies.
    pub sent_bytes: u64,
    /// Microseconds in all phases but `client` and `idle`.
    pub time_us: u64,
}

/// Table whose usage for a name is never too high, and lacks at most `2 / NAMES_MAX` of the load of all names.
///
/// A tree needs no hashing, and takes only a comparison or two while there are few names.
pub(super) struct Tally<K>(BTreeMap<K, TallyRow>);

struct TallyRow {
    /// Usage since the name has last entered the table.
    usage: Usage,
    credit: u64,
}

impl Usage {
    pub(super) fn add(&mut self, other: &Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
        self.received_bytes = self.received_bytes.saturating_add(other.received_bytes);
        self.sent_bytes = self.sent_bytes.saturating_add(other.sent_bytes);
        self.time_us = self.time_us.saturating_add(other.time_us);
    }

    /// Combines requests, bytes and time into one number, so that excess in any of them stands out.
    pub(super) const fn load(&self) -> u64 {
        let bytes = self.received_bytes.saturating_add(self.sent_bytes);
        let of_requests = self.requests.saturating_mul(REQUEST_LOAD);
        of_requests
            .saturating_add(bytes / BYTES_PER_LOAD)
            .saturating_add(self.time_us)
    }
}

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Tally<K> {
    /// Counts usage. Allocates only for a name that is not in the table.
    pub(super) fn add<Q>(&mut self, name: &Q, usage: &Usage)
    where
        K: Borrow<Q>,
        Q: Ord + ToOwned<Owned = K> + ?Sized,
    {
        let credit = usage.load();
        if let Some(row) = self.0.get_mut(name) {
            row.usage.add(usage);
            row.credit = row.credit.saturating_add(credit);
            return;
        }
        if self.0.len() == NAMES_MAX {
            self.purge();
        }
        let usage = *usage;
        self.0.insert(name.to_owned(), TallyRow { usage, credit });
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (&K, &Usage)> {
        self.0.iter().map(|(name, row)| (name, &row.usage))
    }

    fn purge(&mut self) {
        let mut credits: Vec<u64> = self.0.values().map(|row| row.credit).collect();
        let (_, &mut median, _) = credits.select_nth_unstable(NAMES_MAX / 2);
        self.0.retain(|_, row| {
            row.credit = row.credit.saturating_sub(median);
            row.credit > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::{prop_assert, prop_oneof, proptest};

    use super::*;

    proptest! {
        #![proptest_config(proptest::test_runner::Config::with_cases(32))]

        #[test]
        fn table_stays_small_and_loses_little_of_any_name(
            requests in vec((prop_oneof![0_u32..4, 0_u32..200, 0_u32..100_000], 0_u64..50_000), 0..3000),
        ) {
            let mut tally = Tally::<u32>::default();
            let mut exact = BTreeMap::<u32, u64>::new();
            for (name, time_us) in requests {
                let usage = Usage { requests: 1, time_us, ..Usage::default() };
                tally.add(&name, &usage);
                *exact.entry(name).or_default() += usage.load();
                prop_assert!(tally.0.len() <= NAMES_MAX);
            }
            let error_max = exact.values().sum::<u64>() / (NAMES_MAX as u64 / 2);
            for (name, load) in exact {
                let counted = tally.0.get(&name).map_or(0, |row| row.usage.load());
                prop_assert!(counted <= load && load - counted <= error_max);
            }
        }
    }
}
