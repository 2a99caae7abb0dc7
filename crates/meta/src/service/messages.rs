//! Conversion of openraft's types to and from protobuf, for messages between nodes and for the log and the
//! group rows on disk.
//!
//! On disk every value begins with a version byte. Bytes from disk and from peers are untrusted: decoding
//! them never panics.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};
use cairn_rpc::proto::raft;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use openraft::{BasicNode, EntryPayload};
use prost::Message;

use crate::consensus::{
    Entry, LogId, Membership, Proposal, SnapshotMeta, StoredMembership, TypeConfig, Vote,
};
use crate::group::IdlePosition;

/// Format version of stored values.
const STORED_VERSION: u8 = 1;

/// Reason why bytes or a message cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MessageError {
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A value is out of range.
    #[error("{0} is out of range")]
    Range(&'static str),
    /// A set of voters is empty, or a voter has no address.
    #[error("the membership has an empty set of voters, or a voter without an address")]
    Membership,
    /// The bytes are not valid protobuf.
    #[error("decode protobuf")]
    Decode(#[from] prost::DecodeError),
    /// A newer release wrote the value.
    #[error("stored version {0} was written by a newer release")]
    Version(u8),
    /// The value has no bytes.
    #[error("the stored value is empty")]
    Empty,
}

/// Value that is stored on disk, preceded by a version byte.
pub(crate) trait Stored: Sized {
    /// Protobuf message for the value.
    type Proto: Message + Default;

    /// Converts to protobuf.
    fn to_proto(&self) -> Self::Proto;

    /// Converts from protobuf.
    ///
    /// # Errors
    /// When a field is missing or out of range.
    fn from_proto(proto: Self::Proto) -> Result<Self, MessageError>;

    /// Encodes the value for the disk.
    fn to_stored(&self) -> Bytes {
        let proto = self.to_proto();
        let mut bytes = BytesMut::with_capacity(1 + proto.encoded_len());
        bytes.put_u8(STORED_VERSION);
        proto
            .encode(&mut bytes)
            .expect("a growing buffer has room for every message");
        bytes.freeze()
    }

    /// Decodes a value from the disk.
    ///
    /// # Errors
    /// When the bytes are malformed, or a newer release wrote them.
    fn from_stored(bytes: Bytes) -> Result<Self, MessageError> {
        let version = *bytes.first().ok_or(MessageError::Empty)?;
        if version != STORED_VERSION {
            return Err(MessageError::Version(version));
        }
        Self::from_proto(Self::Proto::decode(bytes.slice(1..))?)
    }
}

impl Stored for LogId {
    type Proto = raft::LogId;

    fn to_proto(&self) -> raft::LogId {
        raft::LogId {
            term: self.leader_id.term,
            node: self.leader_id.node_id,
            index: self.index,
        }
    }

    fn from_proto(proto: raft::LogId) -> Result<Self, MessageError> {
        let leader = LeaderId {
            term: proto.term,
            node_id: proto.node,
        };
        Ok(Self::new(leader, proto.index))
    }
}

impl Stored for Vote {
    type Proto = raft::Vote;

    fn to_proto(&self) -> raft::Vote {
        raft::Vote {
            term: self.leader_id.term,
            node: self.leader_id.node_id,
            committed: self.committed,
        }
    }

    fn from_proto(proto: raft::Vote) -> Result<Self, MessageError> {
        Ok(if proto.committed {
            Self::new_committed(proto.term, proto.node)
        } else {
            Self::new(proto.term, proto.node)
        })
    }
}

impl Stored for Membership {
    type Proto = raft::Membership;

    fn to_proto(&self) -> raft::Membership {
        raft::Membership {
            configs: self
                .get_joint_config()
                .iter()
                .map(|voters| raft::VoterSet {
                    nodes: voters.iter().copied().collect(),
                })
                .collect(),
            members: self
                .nodes()
                .map(|(node, member)| raft::Member {
                    node: *node,
                    address: member.addr.clone(),
                })
                .collect(),
        }
    }

    fn from_proto(proto: raft::Membership) -> Result<Self, MessageError> {
        let voters: Vec<BTreeSet<u64>> = proto
            .configs
            .into_iter()
            .map(|set| set.nodes.into_iter().collect())
            .collect();
        let members: BTreeMap<u64, BasicNode> = proto
            .members
            .into_iter()
            .map(|member| (member.node, BasicNode::new(member.address)))
            .collect();
        if voters.is_empty() && members.is_empty() {
            return Ok(Self::default());
        }
        Self::new(voters, members).map_err(|_| MessageError::Membership)
    }
}

impl Stored for StoredMembership {
    type Proto = raft::StoredMembership;

    fn to_proto(&self) -> raft::StoredMembership {
        raft::StoredMembership {
            log_id: self.log_id().as_ref().map(Stored::to_proto),
            membership: Some(self.membership().to_proto()),
        }
    }

    fn from_proto(proto: raft::StoredMembership) -> Result<Self, MessageError> {
        let membership = required(proto.membership, "membership")?;
        Ok(Self::new(optional(proto.log_id)?, membership))
    }
}

impl Stored for Entry {
    type Proto = raft::Entry;

    fn to_proto(&self) -> raft::Entry {
        let payload = match &self.payload {
            EntryPayload::Blank => raft::entry::Payload::Blank(raft::Blank {}),
            EntryPayload::Normal(Proposal(bytes)) => raft::entry::Payload::Command(bytes.clone()),
            EntryPayload::Membership(membership) => {
                raft::entry::Payload::Membership(membership.to_proto())
            }
        };
        raft::Entry {
            log_id: Some(self.log_id.to_proto()),
            payload: Some(payload),
        }
    }

    fn from_proto(proto: raft::Entry) -> Result<Self, MessageError> {
        let payload = match proto.payload.ok_or(MessageError::Missing("payload"))? {
            raft::entry::Payload::Blank(raft::Blank {}) => EntryPayload::Blank,
            // The log keeps thousands of entries in memory. Without a copy, each would keep the whole buffer
            // of its message, which has at least 8 KiB.
            raft::entry::Payload::Command(bytes) => {
                EntryPayload::Normal(Proposal(Bytes::copy_from_slice(&bytes)))
            }
            raft::entry::Payload::Membership(membership) => {
                EntryPayload::Membership(Membership::from_proto(membership)?)
            }
        };
        Ok(Self {
            log_id: required(proto.log_id, "log id")?,
            payload,
        })
    }
}

/// Returns the approximate size of an entry in bytes, for enforcing size limits.
pub(crate) fn entry_len(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Blank => 32,
        EntryPayload::Normal(Proposal(bytes)) => 32 + bytes.len(),
        EntryPayload::Membership(membership) => 32 + 64 * membership.nodes().count(),
    }
}

fn required<T: Stored>(proto: Option<T::Proto>, name: &'static str) -> Result<T, MessageError> {
    T::from_proto(proto.ok_or(MessageError::Missing(name))?)
}

fn optional<T: Stored>(proto: Option<T::Proto>) -> Result<Option<T>, MessageError> {
    proto.map(T::from_proto).transpose()
}

/// Converts a group's number from protobuf.
///
/// # Errors
/// When the number is out of range.
pub(crate) fn group_number(group: u32) -> Result<u16, MessageError> {
    u16::try_from(group).map_err(|_| MessageError::Range("group"))
}

/// Converts a group's number and position to protobuf.
pub(crate) fn idle_group((group, position): &(u16, IdlePosition)) -> raft::IdleGroup {
    raft::IdleGroup {
        group: u32::from(*group),
        vote: Some(position.vote.to_proto()),
        last_log_id: Some(position.last_log_id.to_proto()),
    }
}

/// Converts a group's number and position from protobuf.
///
/// # Errors
/// When a field is missing or out of range.
pub(crate) fn read_idle_group(proto: raft::IdleGroup) -> Result<(u16, IdlePosition), MessageError> {
    let position = IdlePosition {
        vote: required(proto.vote, "vote")?,
        last_log_id: required(proto.last_log_id, "last log id")?,
    };
    Ok((group_number(proto.group)?, position))
}

/// Converts an append request to protobuf.
pub(crate) fn append_request(
    group: u16,
    request: &AppendEntriesRequest<TypeConfig>,
) -> raft::AppendEntriesRequest {
    raft::AppendEntriesRequest {
        group: u32::from(group),
        vote: Some(request.vote.to_proto()),
        previous: request.prev_log_id.as_ref().map(Stored::to_proto),
        entries: request.entries.iter().map(Stored::to_proto).collect(),
        committed: request.leader_commit.as_ref().map(Stored::to_proto),
        is_pipelined: false,
    }
}

/// Converts an append request from protobuf. Returns its group, too.
///
/// # Errors
/// When a field is missing or out of range.
pub(crate) fn read_append_request(
    proto: raft::AppendEntriesRequest,
) -> Result<(u16, AppendEntriesRequest<TypeConfig>), MessageError> {
    let entries = proto.entries.into_iter().map(Entry::from_proto);
    let request = AppendEntriesRequest {
        vote: required(proto.vote, "vote")?,
        prev_log_id: optional(proto.previous)?,
        entries: entries.collect::<Result<_, _>>()?,
        leader_commit: optional(proto.committed)?,
    };
    Ok((group_number(proto.group)?, request))
}

/// Converts the result of an append to protobuf. A follower accepts all entries of an append or none.
pub(crate) fn append_response(result: &AppendResult<TypeConfig>) -> raft::AppendEntriesResponse {
    use raft::append_entries_response::Kind;
    let (kind, vote) = match result {
        Ok(_) => (Kind::Success, None),
        Err(AppendError::Conflict { .. }) => (Kind::Conflict, None),
        Err(AppendError::HigherVote(vote)) => (Kind::HigherVote, Some(vote)),
    };
    raft::AppendEntriesResponse {
        kind: kind.into(),
        matching: None,
        vote: vote.map(Stored::to_proto),
        accepts_pipelining: true,
    }
}

/// Converts the response to `request` from protobuf. The response does not repeat the positions of the request.
///
/// # Errors
/// When a field is missing or out of range.
pub(crate) fn read_append_response(
    proto: raft::AppendEntriesResponse,
    request: &AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, MessageError> {
    use raft::append_entries_response::Kind;
    let kind = Kind::try_from(proto.kind).map_err(|_| MessageError::Range("kind"))?;
    Ok(match kind {
        Kind::Success => Ok(request.last_log_id()),
        Kind::PartialSuccess => Ok(optional(proto.matching)?),
        Kind::Conflict => Err(AppendError::Conflict {
            // An append at the beginning of the log cannot conflict.
            log_id: request.prev_log_id.ok_or(MessageError::Range("kind"))?,
            hint: None,
        }),
        Kind::HigherVote => Err(AppendError::HigherVote(required(proto.vote, "vote")?)),
    })
}

/// Converts a vote or pre-vote request to protobuf.
pub(crate) fn vote_request(group: u16, request: &VoteRequest<TypeConfig>) -> raft::VoteRequest {
    raft::VoteRequest {
        group: u32::from(group),
        vote: Some(request.vote.to_proto()),
        last_log_id: request.last_log_id.as_ref().map(Stored::to_proto),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Converts a vote or pre-vote request from protobuf, for a voter whose own vote is `present`.
///
/// The message has only a flag for a transfer of leadership. A transfer therefore ends the lease of whichever leader
/// the voter follows. That is safe, because no read relies on a lease.
///
/// # Errors
/// When a field is missing or out of range.
pub(crate) fn read_vote_request(
    proto: raft::VoteRequest,
    present: Vote,
) -> Result<VoteRequest<TypeConfig>, MessageError> {
    Ok(VoteRequest {
        vote: required(proto.vote, "vote")?,
        last_log_id: optional(proto.last_log_id)?,
        leadership_transfer_from: proto.leadership_transfer.then_some(present),
    })
}

/// Converts a vote response to protobuf.
pub(crate) fn vote_response(response: &VoteResponse<TypeConfig>) -> raft::VoteResponse {
    raft::VoteResponse {
        vote: Some(response.vote.to_proto()),
        last_log_id: response.last_log_id.as_ref().map(Stored::to_proto),
        granted: response.vote_granted,
    }
}

/// Converts a vote response from protobuf.
///
/// # Errors
/// When a field is missing or out of range.
pub(crate) fn read_vote_response(
    proto: raft::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, MessageError> {
    let vote: Vote = required(proto.vote, "vote")?;
    let last_log_id = optional(proto.last_log_id)?;
    Ok(VoteResponse::new(vote, last_log_id, proto.granted))
}

/// Converts a leadership transfer request to protobuf.
pub(crate) fn transfer_request(
    group: u16,
    request: &TransferLeaderRequest<TypeConfig>,
) -> raft::TransferLeaderRequest {
    raft::TransferLeaderRequest {
        group: u32::from(group),
        from: Some(request.from_leader().to_proto()),
        to: *request.to_node_id(),
        last_log_id: request.last_log_id().map(Stored::to_proto),
    }
}

/// Converts a leadership transfer request from protobuf. Returns its group, too.
///
/// # Errors
/// When a field is missing or out of range.
pub(crate) fn read_transfer_request(
    proto: raft::TransferLeaderRequest,
) -> Result<(u16, TransferLeaderRequest<TypeConfig>), MessageError> {
    let from = required(proto.from, "from")?;
    let request = TransferLeaderRequest::new(from, proto.to, optional(proto.last_log_id)?);
    Ok((group_number(proto.group)?, request))
}

/// First message of a snapshot, before its rows.
pub(crate) struct SnapshotHeader {
    pub(crate) group: u16,
    pub(crate) vote: Vote,
    /// Last log entry and membership that the snapshot covers.
    pub(crate) meta: SnapshotMeta,
    /// Running hash over all applied commands.
    pub(crate) state_hash: u128,
}

impl SnapshotHeader {
    pub(crate) fn to_proto(&self) -> raft::SnapshotHeader {
        raft::SnapshotHeader {
            group: u32::from(self.group),
            vote: Some(self.vote.to_proto()),
            snapshot_id: String::new(),
            resume_after: Bytes::new(),
            last_log_id: self.meta.last_log_id.as_ref().map(Stored::to_proto),
            membership: Some(self.meta.last_membership.to_proto()),
            state_hash: cairn_rpc::bytes::from_u128(self.state_hash),
        }
    }

    /// Converts a snapshot header from protobuf.
    ///
    /// # Errors
    /// When a field is missing or out of range.
    pub(crate) fn from_proto(proto: raft::SnapshotHeader) -> Result<Self, MessageError> {
        let state_hash = read_hash(&proto.state_hash)?;
        Ok(Self {
            group: group_number(proto.group)?,
            vote: required(proto.vote, "vote")?,
            meta: SnapshotMeta {
                last_log_id: optional(proto.last_log_id)?,
                last_membership: required(proto.membership, "membership")?,
            },
            state_hash,
        })
    }
}

/// Decodes a 16-byte hash received from a peer.
///
/// # Errors
/// When `bytes` has any other length.
pub(crate) fn read_hash(bytes: &[u8]) -> Result<u128, MessageError> {
    <[u8; 16]>::try_from(bytes)
        .map(u128::from_be_bytes)
        .map_err(|_| MessageError::Range("hash"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id(term: u64, index: u64) -> LogId {
        let leader = LeaderId { term, node_id: 7 };
        LogId::new(leader, index)
    }

    fn entries() -> Vec<Entry> {
        let nodes: BTreeMap<u64, BasicNode> =
            [(1, BasicNode::new("a:1")), (2, BasicNode::new("b:2"))].into();
        let joint = vec![BTreeSet::from([1]), BTreeSet::from([1, 2])];
        let membership = Membership::new(joint, nodes).unwrap();
        [
            EntryPayload::Blank,
            EntryPayload::Normal(Proposal(Bytes::from_static(b"command"))),
            EntryPayload::Membership(membership),
        ]
        .into_iter()
        .zip(1..)
        .map(|(payload, index)| Entry {
            log_id: log_id(3, index),
            payload,
        })
        .collect()
    }

    #[test]
    fn stored_entry_is_read_back() {
        for entry in entries() {
            assert_eq!(Entry::from_stored(entry.to_stored()).unwrap(), entry);
        }
    }

    #[test]
    fn received_entry_does_not_keep_the_buffer_of_its_message() {
        let buffer = Bytes::from(vec![0_u8; 8192]);
        let received = raft::Entry {
            payload: Some(raft::entry::Payload::Command(buffer.slice(..100))),
            ..entries()[0].to_proto()
        };
        let entry = Entry::from_proto(received).unwrap();
        assert!(buffer.is_unique());
        assert_eq!(entry_len(&entry), 132);
    }

    #[test]
    fn append_request_survives_conversion() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(3, 7),
            prev_log_id: Some(log_id(2, 0)),
            entries: entries(),
            leader_commit: None,
        };
        let (group, read) = read_append_request(append_request(5, &request)).unwrap();
        assert_eq!(group, 5);
        assert_eq!(read.vote, request.vote);
        assert_eq!(read.prev_log_id, request.prev_log_id);
        assert_eq!(read.entries, request.entries);
        assert_eq!(read.leader_commit, request.leader_commit);
    }

    #[test]
    fn vote_request_survives_conversion() {
        let present = Vote::new_committed(2, 4);
        for leadership_transfer_from in [None, Some(present)] {
            let request = VoteRequest {
                vote: Vote::new(3, 7),
                last_log_id: Some(log_id(2, 9)),
                leadership_transfer_from,
            };
            let proto = vote_request(5, &request);
            assert_eq!(proto.group, 5);
            assert_eq!(read_vote_request(proto, present).unwrap(), request);
        }
    }

    #[test]
    fn result_of_an_append_survives_conversion() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(3, 7),
            prev_log_id: Some(log_id(2, 0)),
            entries: entries(),
            leader_commit: None,
        };
        let conflict = AppendError::Conflict {
            log_id: log_id(2, 0),
            hint: None,
        };
        let higher = AppendError::HigherVote(Vote::new(4, 1));
        for result in [Ok(request.last_log_id()), Err(conflict), Err(higher)] {
            let read = read_append_response(append_response(&result), &request);
            assert_eq!(read.unwrap(), result);
        }
    }

    #[test]
    fn malformed_or_newer_stored_values_are_errors() {
        assert!(matches!(
            Vote::from_stored(Bytes::new()),
            Err(MessageError::Empty)
        ));
        assert!(matches!(
            Vote::from_stored(Bytes::from_static(&[2])),
            Err(MessageError::Version(2))
        ));
        assert!(Entry::from_stored(Bytes::from_static(&[1])).is_err());
        assert!(Entry::from_stored(Bytes::from_static(&[1, 0xff, 0xff])).is_err());
    }

    #[test]
    fn values_stored_by_the_first_release_keep_their_bytes() {
        let stored: Vec<(&str, Bytes)> = entries()
            .iter()
            .map(Stored::to_stored)
            .chain([
                log_id(3, 9).to_stored(),
                Vote::new(4, 2).to_stored(),
                Vote::new_committed(5, 3).to_stored(),
                StoredMembership::default().to_stored(),
            ])
            .zip([
                "blank",
                "command",
                "membership",
                "log id",
                "vote",
                "granted vote",
                "no membership",
            ])
            .map(|(bytes, name)| (name, bytes))
            .collect();
        let golden = include_str!("../../tests/golden/stored-v1.txt");
        let lines = stored
            .iter()
            .map(|(name, bytes)| format!("{name}: {}", hex::encode(bytes)));
        assert!(lines.eq(golden.lines()), "{stored:x?}");
        for (entry, (_, bytes)) in entries().into_iter().zip(&stored) {
            assert_eq!(Entry::from_stored(bytes.clone()).unwrap(), entry);
        }
    }
}
