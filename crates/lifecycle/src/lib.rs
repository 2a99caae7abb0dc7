//! Lifecycle rules of buckets, and the actions that follow from them. No I/O and no clock.
//!
//! Gateways store a [`Configuration`] as the bucket's lifecycle document, and derive response headers from it.
//! The lifecycle worker runs an [`Evaluation`] for each key that is due.
//!
//! Source: AWS, "Managing the lifecycle of objects".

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
