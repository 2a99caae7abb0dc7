//! Messages about the problems of a store, and their delivery by mail and webhook.
//!
//! A [`Notice`] is one message, and a [`Channel`] makes one attempt to deliver it. The caller decides when to send
//! and when to retry. No text of this crate contains a password, a token or the path of a URL.

mod channel;
mod encoded_words;
mod endpoint;
mod error;
mod heartbeat;
mod mail;
mod notice;
mod setup;
mod text;
mod webhook;

pub use cairn_config::alerts::Severity;
pub use channel::{Channel, Heartbeat, SEND_TIMEOUT};
pub use error::{SendError, SetupError};
pub use notice::{Alert, Change, Notice};
pub use setup::Channels;
