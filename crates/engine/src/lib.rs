//! Object I/O: stores the bytes of objects as shards on disks and a record in the metadata, and
//! reads them back.
//!
//! A write has four steps, always in this order:
//!
//! 1. A drop guard is armed.
//! 2. The stripes are sent to the disks.
//! 3. The disks confirm that the shards are durable.
//! 4. The metadata commits the version.
//!
//! A write that ends before the last step leaves blobs that no version refers to. The guard queues
//! them for a task that condemns and removes them. Every error of a write shows whether the write
//! certainly had no effect.
//!
//! A read requests the data cells of a bounded number of stripes ahead. It checks every frame
//! against its hash, and decodes missing, damaged or late cells from the others. If it cannot
//! continue, it ends with an error. It never returns wrong bytes.
//!
//! Encryption comes before erasure coding, so repair, re-encoding and cold tiers need no key.
//!
//! Long bodies are never in memory as a whole: the bytes of all bodies in flight share one budget.
//! While it is scarce, slow clients lose their share, so that no other request waits for them.
//!
//! # Modules
//!
//! - `engine` defines `Engine`, with its configuration and shared state.
//! - `put` is the write path: it makes the bytes of a body durable, and then commits them. It also
//!   has the resumable writer of foreign versions in parts.
//! - `source` defines the trait that supplies the body of a write.
//! - `receive` takes a client's bytes into memory, or into a spool file if the client is slow.
//! - `placement` chooses the placement group for a new blob.
//! - `fallback` finds or creates fallback groups while too many disks of a pool are unavailable.
//! - `abandoned` removes blobs that were written and not committed.
//! - `get` is the read path: it streams a version, and replaces missing or late cells from parity.
//! - `copy` reads an existing version as the source of a server-side copy.
//! - `stored` transfers bytes as they are stored, to a cold tier or a backup and back.
//! - `reduce` runs reductions of arrays, on the storage nodes where that is useful.
//! - `budget` limits the memory that all transfers use together.
//! - `error` defines the errors of writes and reads.

mod abandoned;
pub mod budget;
mod copy;
mod engine;
mod error;
mod fallback;
mod get;
mod placement;
mod put;
mod receive;
mod reduce;
mod source;
mod stored;

pub use copy::{CopyFrom, CopySource};
pub use engine::{Config, Dependencies, Engine, Target};
pub use error::{READ_ATTEMPTS_MAX, ReadError, StageError};
pub use get::{BlobReader, Download};
pub use put::foreign::{EarlierUpload, FilledUpload, ForeignVersion};
pub use put::probe::WriteProbe;
pub use put::recode::{RecodeError, Recoded};
pub use put::refill::{DataCheck, LostBody, Refill, RefillError};
pub use put::slices::HeldParts;
pub use put::stragglers::StragglerLimits;
pub use put::{CommittedPart, ObjectMetadata, StageOptions, StagedBody};
pub use reduce::{ReduceCost, ReduceError, ReduceLimits, ReduceRequest, Reduced};
pub use source::{BodyLength, DeclaredChecksums, Source};
pub use stored::{RestoreError, StoredBody, stored_bodies};
