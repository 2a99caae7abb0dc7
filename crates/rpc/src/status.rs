//! Extra information attached to gRPC error statuses: whether a mutation may have taken effect, and which
//! node the caller should try instead.
//!
//! If a status names no outcome, the outcome is `Unknown`. This happens after a timeout, a broken connection,
//! or a crash of the server.

use cairn_types::id::NodeId;
use cairn_types::outcome::Outcome;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

const OUTCOME: &str = "cairn-outcome";
const LEADER: &str = "cairn-leader";
const MISDIRECTED: &str = "cairn-misdirected";
const WRONG_ROLE: &str = "cairn-wrong-role";

/// Marks a status as `Refused`: the mutation was certainly never proposed.
#[must_use]
pub fn refused(status: Status) -> Status {
    with_metadata(status, OUTCOME, "refused")
}

/// Marks a status as `Unknown`: the mutation may still be applied.
#[must_use]
pub fn unknown(status: Status) -> Status {
    with_metadata(status, OUTCOME, "unknown")
}

/// Creates the error that a node returns when it is not the group's leader. The error names the leader, if
/// known, and is marked as `Refused`.
pub fn not_leader(leader: Option<NodeId>) -> Status {
    let status = refused(Status::unavailable("this node does not lead the group"));
    match leader {
        Some(leader) => with_metadata(status, LEADER, &leader.get().to_string()),
        None => status,
    }
}

/// Marks a status as the result of a call that reached the wrong node, so the intended node may be at another
/// address. Also marks it as `Refused`.
#[must_use]
pub fn misdirected(status: Status) -> Status {
    with_metadata(refused(status), MISDIRECTED, "1")
}

/// Returns whether the call reached the wrong node.
pub fn is_misdirected(status: &Status) -> bool {
    status.metadata().contains_key(MISDIRECTED)
}

/// Marks a status as the result of a call that reached its node, which does not serve the caller's role.
#[must_use]
pub(crate) fn wrong_role(status: Status) -> Status {
    with_metadata(status, WRONG_ROLE, "1")
}

/// Returns whether the call reached the node that it was meant for, but that node does not serve the caller's
/// role.
pub fn is_wrong_role(status: &Status) -> bool {
    status.metadata().contains_key(WRONG_ROLE)
}

/// Returns the outcome of the mutation that was answered with `status`.
pub fn outcome(status: &Status) -> Outcome {
    match status.metadata().get(OUTCOME).map(MetadataValue::as_bytes) {
        Some(b"refused") => Outcome::Refused,
        _ => Outcome::Unknown,
    }
}

/// Returns the leader that the caller should use instead, if the status names one.
pub fn leader(status: &Status) -> Option<NodeId> {
    let text = status.metadata().get(LEADER)?.to_str().ok()?;
    text.parse().ok().map(NodeId::new)
}

/// Returns whether a retry, later or at another node, may succeed.
pub fn is_transient(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::Cancelled
            | Code::Unknown
    )
}

fn with_metadata(mut status: Status, name: &'static str, value: &str) -> Status {
    let value = MetadataValue::try_from(value).expect("words and digits are valid header text");
    status.metadata_mut().insert(name, value);
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_carries_outcome_and_leader() {
        let status = not_leader(Some(NodeId::new(7)));
        assert_eq!(outcome(&status), Outcome::Refused);
        assert_eq!(leader(&status), Some(NodeId::new(7)));
        assert_eq!(outcome(&Status::unavailable("gone")), Outcome::Unknown);
        assert_eq!(
            outcome(&unknown(Status::deadline_exceeded("late"))),
            Outcome::Unknown
        );
    }
}
