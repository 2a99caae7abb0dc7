//! Erasure coding of blobs and placement of shards. Pure: no I/O, no clock, no threads.
//!
//! # Modules
//!
//! - `geometry` defines the layout of a blob in stripes, cells and frames.
//! - `codec` computes parity cells, and restores lost cells from any `k`.
//! - `field` does the codec's arithmetic in GF(2⁸) with vector instructions.
//! - `frame` has the hashes that bind each 64 KiB of a cell to its position, and the root hash of a
//!   shard.
//! - `placement` chooses an erasure profile, and the disks of each placement group.

pub mod codec;
mod field;
pub mod frame;
pub mod geometry;
pub mod placement;

pub use codec::{CodecError, ErasureCodec, Restore, codec};
pub use field::instruction_set;
pub use frame::{FRAME_LEN, HASH_LEN, ShardRoot};
pub use geometry::{BLOB_LEN_MAX, CELL_LEN_MAX, CellSlice, Geometry, GeometryError};
pub use placement::{Candidate, PlacementError, default_profile, plan};
