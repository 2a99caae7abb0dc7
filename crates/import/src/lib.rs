//! Import of buckets from another S3 server, with the ids, times and ETags of their versions.
//!
//! Each key has one owner at a time. At first that is the source: passes make the copy here equal
//! to it, and reads and listings show its state. Before a client's first change, the key is brought
//! up to date once more and *adopted*. From then on only this cluster counts, so a deletion stays.
//! The catalog enforces both sides of the rule. A source is not followed blindly: locked copies
//! stay (`keeping`), and a large removal waits (`removal`).
//!
//! The passes run as a consumer of the bucket's feed, like replication. The source gets only GET
//! and HEAD requests.
//!
//! # Modules
//!
//! Commands and stored state:
//!
//! - `control` runs the commands of operators, which change only the stored job.
//! - `plan` makes the dry run over a source's buckets and their settings.
//! - `survey` makes the dry run over the versions of one bucket.
//! - `settings` translates the source's policy, lifecycle rules and other settings.
//! - `job` defines the stored order to import one bucket.
//! - `secret` holds the keys of a source, as they are given and as they are stored.
//! - `skip` names the settings and checks that an operator allows an import to pass over.
//! - `progress` defines the progress that is saved after each step.
//!
//! The passes:
//!
//! - `worker` runs the passes of all imports, and ends an import after its last comparison.
//! - `link` joins a bucket with its source, and holds the state that a process's imports share.
//! - `walk` compares one page of each side.
//! - `page` gives the listings of both sides one form.
//! - `sync` makes the versions of one key equal to those at the source.
//! - `transfer` copies one version, and verifies its bytes before it becomes visible.
//! - `version` derives the ids, ETags and order of copies.
//! - `attributes` reads the properties of a version that listings do not show, such as tags.
//! - `source` sends listings and other requests to the source.
//! - `throttle` spreads requests and bytes over time.
//! - `error` sorts errors by what has to happen next.
//!
//! Safeguards:
//!
//! - `proof` chooses how the bytes of a version are verified, and counts the versions by that
//!   choice.
//! - `serving` reads a copy through this cluster's S3 API, and checks it as a strict client does.
//! - `counts` gets the source's own count of versions, which can reveal keys that its listings
//!   hide.
//! - `keeping` protects locked copies, and detects a source that has lost its contents.
//! - `removal` decides whether copies that the source lacks are removed or wait for an operator.
//!
//! Clients' requests during an import:
//!
//! - `reading` serves reads of keys that still belong to the source.
//! - `listing` merges the listings of both sides.

mod attributes;
pub mod control;
mod counts;
mod error;
mod job;
mod keeping;
mod link;
mod listing;
mod page;
pub mod plan;
mod progress;
mod proof;
mod reading;
mod removal;
mod secret;
mod serving;
pub mod settings;
mod skip;
mod source;
mod survey;
mod sync;
mod throttle;
mod transfer;
mod version;
mod walk;
mod worker;

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_keys::Keys;
use cairn_runtime::Tasks;

pub use counts::SourceCount;
pub use error::ImportError;
pub use job::{Comparison, Job, Phase, StoredSource, Throttle};
pub use link::Link;
pub use progress::{Pass, Problem, Progress, Tally};
pub use proof::Proofs;
pub use reading::{Lookup, is_at_source};
pub use removal::{Decision, HeldRemoval};
pub use serving::ReadOfCopy;
pub use settings::SourceTraits;
pub use skip::{Skip, Skips};
pub use source::{INHERITED_HEADER, Server};
pub use survey::Survey;
pub use worker::Worker;

/// Services for the imports of one process. Clones share everything.
#[derive(Clone)]
pub struct Importer {
    engine: Engine,
    keys: Keys,
    tasks: Tasks,
    links: Arc<link::LinkState>,
}

impl Importer {
    /// Creates the services. Sends no request.
    #[must_use]
    pub fn new(engine: Engine, keys: Keys, tasks: Tasks) -> Self {
        Self {
            engine,
            keys,
            tasks,
            links: Arc::default(),
        }
    }
}

impl std::fmt::Debug for Importer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Importer").finish_non_exhaustive()
    }
}
