//! Conversion of the state of versions in cold tiers.

use bytes::Bytes;
use cairn_types::archive::{Archive, RemoteCopy, RestoreState};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, bits_128};
use crate::proto;
use crate::proto::Empty;
use crate::proto::restore_state::Kind;

impl From<&Archive> for proto::Archive {
    fn from(archive: &Archive) -> Self {
        Self {
            copy: Some((&archive.copy).into()),
            digest: Bytes::copy_from_slice(&archive.digest),
            restore: Some((&archive.restore).into()),
        }
    }
}

impl TryFrom<proto::Archive> for Archive {
    type Error = DecodeError;

    fn try_from(message: proto::Archive) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Archive", name);
        Ok(Self {
            copy: at("copy").decode(message.copy)?,
            digest: at("digest").bytes_32(&message.digest)?,
            restore: at("restore").decode(message.restore)?,
        })
    }
}

impl From<&RemoteCopy> for proto::RemoteCopy {
    fn from(copy: &RemoteCopy) -> Self {
        Self {
            id: bits_128(copy.id),
            tier: copy.tier.clone(),
        }
    }
}

impl TryFrom<proto::RemoteCopy> for RemoteCopy {
    type Error = DecodeError;

    fn try_from(message: proto::RemoteCopy) -> Result<Self, DecodeError> {
        Ok(Self {
            id: Field::new("RemoteCopy", "id").bits_128(&message.id)?,
            tier: message.tier,
        })
    }
}

impl From<&RestoreState> for proto::RestoreState {
    fn from(state: &RestoreState) -> Self {
        let kind = match state {
            RestoreState::NotRequested => Kind::NotRequested(Empty {}),
            RestoreState::Ongoing { days } => Kind::OngoingDays(*days),
            RestoreState::Restored { until } => Kind::RestoredUntilMs(until.as_millis()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::RestoreState> for RestoreState {
    type Error = DecodeError;

    fn try_from(message: proto::RestoreState) -> Result<Self, DecodeError> {
        let at = |name| Field::new("RestoreState", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::NotRequested(Empty {}) => Self::NotRequested,
            Kind::OngoingDays(days) => Self::Ongoing { days },
            Kind::RestoredUntilMs(until_ms) => Self::Restored {
                until: Timestamp::from_millis(until_ms),
            },
        })
    }
}
