//! IAM actions in one process, without HTTP and signatures.

#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests panic as the tests themselves do"
)]

mod api;
mod delegation;
mod entities;
mod every_action;
mod policies;
mod script;

use api::Caller;
