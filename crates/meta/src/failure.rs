//! Fatal failures, after which a metadata process must stop.

use tokio::sync::watch;

/// Reason why the process must stop. A node that cannot trust its log or its tables must not vote, lead or
/// respond.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Failure {
    /// The failed operation and its cause, on one line.
    pub reason: String,
    is_damage: bool,
}

impl Failure {
    /// Whether stored data is damaged, so that the node needs to be replaced or salvaged.
    pub const fn is_damage(&self) -> bool {
        self.is_damage
    }
}

/// Holds the first fatal failure of the process. Clones share the same cell.
#[derive(Debug, Clone)]
pub(crate) struct FailureCell {
    first: watch::Sender<Option<Failure>>,
}

impl FailureCell {
    /// Creates a cell without a failure.
    pub(crate) fn new() -> Self {
        Self {
            first: watch::Sender::new(None),
        }
    }

    /// Reports a failure. Later ones are ignored, because they are probably consequences of the first.
    pub(crate) fn report(&self, reason: String) {
        let is_damage = crate::damage::is_corruption(&reason);
        self.set_if_first(Failure { reason, is_damage });
    }

    /// Like `report`, for damage that Cairn's own checks have found.
    pub(crate) fn report_damage(&self, reason: String) {
        let is_damage = true;
        self.set_if_first(Failure { reason, is_damage });
    }

    fn set_if_first(&self, failure: Failure) {
        self.first.send_if_modified(|first| {
            let is_first = first.is_none();
            if is_first {
                *first = Some(failure);
            }
            is_first
        });
    }

    /// Returns the failure, if one was reported.
    pub(crate) fn get(&self) -> Option<Failure> {
        self.first.borrow().clone()
    }

    /// Waits for the first failure. Cancel safe.
    pub(crate) async fn wait(&self) -> Failure {
        let mut first = self.first.subscribe();
        let failure = first
            .wait_for(Option::is_some)
            .await
            .expect("self holds the sender");
        failure
            .clone()
            .expect("`wait_for` returns only once a failure is set")
    }
}
