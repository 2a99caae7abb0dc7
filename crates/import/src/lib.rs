//! Import of buckets from another S3 server, with the ids, times and ETags of their versions.
//!
//! Each key has one owner at a time. At first that is the source: passes make the copy here equal to it, and reads
//! and listings show its state. Before a client's first change, the key is brought up to date once more and
//! *adopted*. From then on only this cluster counts, so a deletion stays. The catalog enforces both sides of the rule.
//! A source is not followed blindly: locked copies stay (`keeping`), and a large removal waits (`removal`).
//!
//! The passes run as a consumer of the bucket's feed, like replication. The source gets only GET and HEAD requests.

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
pub use source::{INHERITED_HEADER, Server, USER_AGENT};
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
