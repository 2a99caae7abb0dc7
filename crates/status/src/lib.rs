//! Status of a store: collects the state of all nodes, derives the findings, and raises alerts.
//!
//! The JSON of the status is defined in `cairn_admin_api::status`, and the crate `admin` serves it.
//!
//! # Modules
//!
//! No module imports one that is listed after it.
//!
//! - `inspect` queries the state of all nodes, and derives the findings of the status from it.
//! - `monitor` runs `inspect` periodically, and keeps the history of traffic and usage.
//! - `alerts` decides when an alert or a heartbeat is sent, and by which node. Text and delivery
//!   are in the crate `alerts`.

pub mod alerts;
pub mod inspect;
pub mod monitor;
