//! Lifecycle rules of buckets, and the actions that follow from them. No I/O and no clock.
//!
//! Gateways store a [`Configuration`] as the bucket's lifecycle document, and derive response
//! headers from it. The lifecycle worker runs an [`Evaluation`] for each key that is due. New rules
//! are checked by `cairn_s3::xml`.
//!
//! Source: AWS, "Managing the lifecycle of objects".
//!
//! # Modules
//!
//! - `rule` defines rules, in enough detail that a client reads back what it has written.
//! - `document` encodes the rules of a bucket in their stored form.
//! - `evaluation` finds the action that is due for one key, and the time of the next evaluation.
//! - `transition` limits transitions by the order of storage classes and the size of objects.
//! - `destination` describes the destinations of replication, for which actions wait.
//! - `day` defines the length of the day by which rules count.

mod day;
mod destination;
mod document;
mod evaluation;
mod rule;
#[cfg(test)]
mod tests;
mod transition;

pub use day::Day;
pub use destination::Destination;
pub use document::UnreadableDocument;
pub use evaluation::{Conditions, Evaluation, Transfer, TransferKind, Work};
pub use rule::{Configuration, Deadline, Filter, FilterForm, NoncurrentAge, Rule, Trigger};
pub use transition::{Direction, MinimumSize, Transition, coldness};
