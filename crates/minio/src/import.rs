//! Import of MinIO's identities.
//!
//! The command line reads an [`Export`], and [`run`] turns it into one [`Step`] for each identity. A server
//! [applies](apply) each step in one transaction. Policies come first, then groups, users and service accounts, and
//! whoever depends on something that was left out is left out too. So nobody ever lacks one of their denials.

mod export;
mod plan;
mod step;
mod store;

pub use export::{ARCHIVE_LEN_MAX, Export, ExportError, download};
pub use plan::{ImportOptions, Report, ReportItem, run};
pub use step::{Definition, IdentityKind, Outcome, Step};
pub use store::{active_keys, apply, finish};
