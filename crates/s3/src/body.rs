//! Request bodies: parses the length and checksums that a request declares, and verifies them while the body
//! is streamed.

mod chunks;
mod declaration;
mod form;
mod signatures;
mod verified;

pub use chunks::{ChunkDecoder, ChunkError, ChunkEvent};
pub use declaration::{BodyDeclaration, DeclaredChecksum};
pub use form::PayloadForm;
pub use verified::{BodyError, VerifiedBody};

pub(crate) use declaration::parse_checksum_algorithm;
pub(crate) use verified::BODY_LIMIT;
#[cfg(test)]
pub(crate) use verified::tests;
