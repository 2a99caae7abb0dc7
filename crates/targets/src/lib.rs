//! Clients of the receivers of events: webhooks, message brokers and databases.
//!
//! The operator's settings (`cairn_config::event_target`) become the registry [`Targets`]. A
//! [`Target`] sends a list of messages and reports the prefix that the receiver has acknowledged.
//! Queues, retries and backoff belong to the caller.
//!
//! # Modules
//!
//! - `registry` holds the operator's targets by name.
//! - `target` delivers a list of messages, in order for each key.
//! - `pool` reuses the connections of one target, and reconnects or fails over.
//! - `protocol` has one client each for webhooks, AMQP, Kafka, MQTT, NATS, Postgres, Redis and SQS.
//! - `credentials` reads a target's secrets and certificates from their files, for each new
//!   connection.

mod credentials;
mod pool;
mod protocol;
mod registry;
mod target;
#[cfg(test)]
mod tests;

pub use registry::{OpenError, Targets};
pub use target::{Delivery, Message, Target};

/// Crates whose logs must be off: they log each retry, and their traces can contain credentials. A [`Delivery`]
/// reports their errors.
pub const LIBRARIES: &[&str] = &[
    "amq_protocol",
    "async_nats",
    "lapin",
    "rskafka",
    "tokio_postgres",
];
