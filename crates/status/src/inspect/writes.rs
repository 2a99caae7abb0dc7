//! Checks that objects can be written: a `prediction` from the states of the disks, and the gateways' `probes`.

pub mod prediction;
pub(super) mod probes;
