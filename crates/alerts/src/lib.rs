//! Messages about the problems of a store, and their delivery by mail and webhook.
//!
//! A [`Notice`] is one message, and a [`Channel`] makes one attempt to deliver it. The caller
//! decides when to send and when to retry. No text of this crate contains a password, a token or
//! the path of a URL.
//!
//! The caller is `cairn_status::alerts`.
//!
//! # Modules
//!
//! - `notice` defines the contents of a message.
//! - `text` writes the subject and the plain text of a message.
//! - `channel` delivers a message by mail or webhook, within a timeout.
//! - `setup` creates the channels from the settings and their secret files.
//! - `mail` sends one mail over SMTP.
//! - `webhook` sends a message in the form that its receiver takes, such as Slack or Alertmanager.
//! - `heartbeat` sends one heartbeat, and checks the response.
//! - `endpoint` sends HTTP requests to the URL of a webhook or heartbeat.
//! - `encoded_words` encodes text that is not ASCII for the headers of mail and ntfy.
//! - `error` defines the errors of the channels.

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
