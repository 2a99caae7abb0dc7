//! The identity service against the real state machine of the root group, in memory.

#![cfg(test)]

mod changes;
mod cluster;
mod golden;
mod permissions;
mod room;
mod sessions;
