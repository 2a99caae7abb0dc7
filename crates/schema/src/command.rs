//! Encoding of commands in the Raft log: one byte for the format version, then the message.

use bytes::Bytes;
use cairn_types::id::RequestId;
use cairn_types::namespace::{Command, MutationRequest, Uptime};
use cairn_types::time::Timestamp;
use prost::Message;

use crate::field::{DecodeError, Field, bits_128, decode_boxed, encode_boxed};
use crate::proto;

/// Format version of new commands. This is the first version; every later release must still read it.
pub const VERSION: u8 = 1;

/// Encodes a command. Equal commands produce identical bytes.
///
/// Cost: one allocation for the result, one copy of inline content, and small allocations for ids. Cannot
/// fail.
pub fn encode_command(command: &Command) -> Bytes {
    let message = proto::Command::from(command);
    let mut encoded = Vec::with_capacity(1 + message.encoded_len());
    encoded.push(VERSION);
    message.encode(&mut encoded).expect("a Vec grows as needed");
    encoded.into()
}

/// Decodes a command. Inline content shares memory with `encoded`; everything else is copied.
///
/// # Errors
/// `NewerFormat` if a newer release wrote the command, otherwise an error that names the invalid field. After
/// any error, the node must stop: if it skipped the log entry, its replica would diverge from the others.
pub fn decode_command(encoded: Bytes) -> Result<Command, DecodeError> {
    let version = Field::new("Command", "version");
    let mut message = encoded;
    match message.first().copied() {
        None => Err(DecodeError::Missing { at: version }),
        Some(0) => Err(version.invalid("must be at least 1")),
        Some(VERSION) => {
            let _version = message.split_to(1);
            Command::try_from(proto::Command::decode(message)?)
        }
        Some(newer) => Err(DecodeError::NewerFormat {
            what: "command",
            version: newer,
            known: VERSION,
        }),
    }
}

impl From<&MutationRequest> for proto::MutationRequest {
    fn from(request: &MutationRequest) -> Self {
        Self {
            request: bits_128(request.request.get()),
            minted_ms: request.id_created_at.as_millis(),
            mutation: Some((&request.mutation).into()),
            guard: request.guard.as_ref().map(Into::into),
            origin: encode_boxed(request.origin.as_deref()),
        }
    }
}

impl TryFrom<proto::MutationRequest> for MutationRequest {
    type Error = DecodeError;

    fn try_from(message: proto::MutationRequest) -> Result<Self, DecodeError> {
        let at = |name| Field::new("MutationRequest", name);
        Ok(Self {
            request: RequestId::new(at("request").bits_128(&message.request)?),
            id_created_at: Timestamp::from_millis(message.minted_ms),
            guard: message.guard.map(Into::into),
            origin: decode_boxed(message.origin)?,
            mutation: at("mutation").decode(message.mutation)?,
        })
    }
}

impl From<&Command> for proto::Command {
    fn from(command: &Command) -> Self {
        Self {
            apply_version: command.apply_version,
            request: Some((&command.request).into()),
            proposed_ms: command.proposed.as_millis(),
            uptime: command.uptime.map(Into::into),
            random: bits_128(command.random),
        }
    }
}

impl TryFrom<proto::Command> for Command {
    type Error = DecodeError;

    fn try_from(message: proto::Command) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Command", name);
        Ok(Self {
            apply_version: message.apply_version,
            request: at("request").decode(message.request)?,
            proposed: Timestamp::from_millis(message.proposed_ms),
            uptime: message.uptime.map(Into::into),
            random: at("random").bits_128(&message.random)?,
        })
    }
}

impl From<Uptime> for proto::Uptime {
    fn from(uptime: Uptime) -> Self {
        Self {
            started_ms: uptime.started.as_millis(),
            elapsed_ms: uptime.elapsed_ms,
        }
    }
}

impl From<proto::Uptime> for Uptime {
    fn from(message: proto::Uptime) -> Self {
        Self {
            started: Timestamp::from_millis(message.started_ms),
            elapsed_ms: message.elapsed_ms,
        }
    }
}
