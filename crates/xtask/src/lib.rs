//! Developer tools behind the `xtask` binary.
//!
//! This is a library, so that `cargo test` can run `tidy` over the repository. It is not part of
//! the product.
//!
//! # Modules
//!
//! - `tidy` checks the architecture and the house rules.
//! - `docs` writes the generated tables of the manual.
//! - `compatibility` compares the results of Cairn and AWS S3 in Ceph's public test suite.

pub mod compatibility;
pub mod docs;
pub mod tidy;
