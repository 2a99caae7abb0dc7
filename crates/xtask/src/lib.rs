//! Developer tools behind the `xtask` binary:
//!
//! - `tidy` checks the architecture.
//! - `docs` writes the generated tables of the manual.
//!
//! This is a library, so that `cargo test` can run `tidy` over the repository. It is not part of the product.

pub mod compatibility;
pub mod docs;
pub mod tidy;
