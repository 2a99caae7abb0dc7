//! Tests of a cluster of real processes. Whichever process is killed, no acknowledged write is lost and no
//! read is stale.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the cluster from outside: real clocks, and tasks that end with their runtime"
)]

mod fixture;
mod registers;
mod sdk_user;
mod traffic;

mod aborted_downloads;
mod active_storage;
mod alerts;
mod backup;
mod cached_rules;
mod census;
mod conformance;
mod convert;
mod degraded;
mod disks;
mod endurance;
mod fault_mix;
mod feature_gate;
mod growth;
mod handover;
mod healing;
mod identities;
mod keys;
mod lifecycle;
mod master_key_objects;
mod master_key_rotation;
mod members;
mod metadata_disk;
mod metadata_nodes;
mod moved;
mod new_machines;
mod notifications;
mod outage_logs;
mod partition;
mod phases;
mod prepare_stop;
mod provision_file;
mod quotas;
mod races;
mod rejoin;
mod replaced;
mod request_trace;
mod restore;
mod rotation;
mod script;
mod shrinking;
mod stale_reads;
mod storage_classes;
mod storm;
mod tls;
mod write_probe;
mod wrong_key;
