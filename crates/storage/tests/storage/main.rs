//! Tests of the storage role over gRPC, on real files, and on a simulated disk with power cuts.

#[cfg(test)]
mod compaction;
#[cfg(test)]
mod compute;
#[cfg(test)]
mod crash;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod hangs;
#[cfg(test)]
mod hard_disk;
#[cfg(test)]
mod index_location;
#[cfg(test)]
mod lost_files;
#[cfg(test)]
mod peers;
#[cfg(test)]
mod reopen;
#[cfg(test)]
mod repair;
#[cfg(test)]
mod scrub;
#[cfg(test)]
mod service;
#[cfg(test)]
mod shard;
#[cfg(test)]
mod spacious_disk;
#[cfg(test)]
mod store;
