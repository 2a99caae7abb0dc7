//! Admission of new shards, which ends before the node stops.

use std::sync::{Arc, MutexGuard};

use cairn_runtime::Mutex;

/// Readiness of a node to store new shards. Reads and removals work in every mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IntakeMode {
    /// The node stores new shards.
    #[default]
    Open,
    /// The node reports that it is stopping, but stores the shards of writers that have not noticed that yet.
    Closing,
    /// The node rejects new shards. Writes in flight continue.
    Closed,
}

/// Intake mode of a node, and the count of its writes in flight. Clones share both.
#[derive(Debug, Clone, Default)]
pub struct Intake(Arc<Mutex<IntakeState>>);

#[derive(Debug, Default)]
struct IntakeState {
    mode: IntakeMode,
    write_count: usize,
}

/// Guard that counts a write as in flight until the guard is dropped.
pub(crate) struct AdmittedWrite(Intake);

impl Intake {
    /// Changes the mode.
    pub fn set_mode(&self, mode: IntakeMode) {
        self.lock().mode = mode;
    }

    /// Returns the number of shards that are being written.
    pub fn write_count(&self) -> usize {
        self.lock().write_count
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.lock().mode != IntakeMode::Open
    }

    /// Admits a write. Returns `None` if the intake is closed.
    pub(crate) fn admit(&self) -> Option<AdmittedWrite> {
        let mut state = self.lock();
        (state.mode != IntakeMode::Closed).then(|| {
            state.write_count += 1;
            AdmittedWrite(self.clone())
        })
    }

    fn lock(&self) -> MutexGuard<'_, IntakeState> {
        self.0.lock()
    }
}

impl Drop for AdmittedWrite {
    fn drop(&mut self) {
        self.0.lock().write_count -= 1;
    }
}
