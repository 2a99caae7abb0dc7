//! Random S3 calls through all gateways of a cluster; each response is compared with an exact in-memory model
//! of S3.
//!
//! One thread chooses all calls. Its choices depend only on a seed and the contents of the model, so a seed
//! reproduces a run. [`model`] holds the expected state in plain maps and uses no code of the product.
//! [`calls`] has one file per kind of call: its random parameters, its request, and the check of its
//! response.
//!
//! If AWS does not document which of several errors comes first, any of them is accepted. Values that only
//! the server can choose (ids, times, the ETags of SSE-KMS and SSE-C) are taken from its first response and
//! must not change later.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the cluster from outside: real clocks, and no `runtime`"
)]

mod call;
mod calls;
mod document;
mod draw;
mod gateways;
mod import;
mod model;
mod observed_time;
mod plan;
mod run;
mod text;

pub use import::run_with_imports;
pub use run::{Disagreement, Settings, Summary, run};

/// Arguments of the test cluster: a small one with several nodes of every role.
pub const CLUSTER: [&str; 8] = [
    "--meta",
    "3",
    "--storage",
    "3",
    "--gateways",
    "2",
    "--profile",
    "2+1",
];
