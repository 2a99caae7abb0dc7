//! Reuses the result of a pass over all placement groups while its inputs stay the same.

use std::sync::Arc;

use cairn_cluster_client::topology::Layout;
use cairn_runtime::Mutex;
use cairn_types::id::Epoch;

/// Last result of a function of the topology and of the inputs `K`.
pub(crate) struct Memo<K, V>(Mutex<Option<(Epoch, K, Arc<V>)>>);

impl<K: PartialEq, V> Memo<K, V> {
    /// Returns the last result if the epoch and `inputs` are unchanged, and otherwise that of `compute`, which
    /// must depend on nothing else.
    pub(super) fn get(&self, layout: &Layout, inputs: K, compute: impl FnOnce(&K) -> V) -> Arc<V> {
        let epoch = layout.topology().epoch;
        if let Some((last_epoch, last_inputs, value)) = &*self.0.lock()
            && *last_epoch == epoch
            && *last_inputs == inputs
        {
            return Arc::clone(value);
        }
        let value = Arc::new(compute(&inputs));
        *self.0.lock() = Some((epoch, inputs, Arc::clone(&value)));
        value
    }
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

#[cfg(test)]
mod tests {
    use cairn_testkit::topology::large_topology;

    use super::*;

    #[test]
    fn pass_is_repeated_only_after_a_change_of_the_epoch_or_the_inputs() {
        let memo = Memo::<u8, u32>::default();
        let mut passes = 0;
        for (epoch, inputs, expected) in [(1, 0, 1), (1, 0, 1), (1, 7, 2), (2, 7, 3), (2, 7, 3)] {
            let mut topology = large_topology(1);
            topology.epoch = Epoch::new(epoch);
            let result = memo.get(&Layout::new(topology), inputs, |_| {
                passes += 1;
                passes
            });
            assert_eq!(*result, expected);
        }
    }
}
