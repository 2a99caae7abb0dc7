//! Settings that concern the whole store: backup, alerts, cold tiers, remotes and targets of events.
//!
//! One record in the root group has their values, and only the leader of that group writes it. Every process follows
//! the record, and passes new values to its running parts. `cairn_config::store_wide` has the names and the parsers.
//!
//! A setting that a file or a variable names is *pinned*: no command changes it. The leader copies the pins of an area
//! into the record once all metadata nodes have the same. Until then the record holds. An area on which the nodes have
//! never agreed follows each node's own pins.
//!
//! Only gateways use remotes and targets. Gateways come and go, so they cannot agree: a remote or target that is pinned
//! applies to its own process, and stays out of the record.
//!
//! # Modules
//!
//! - `record` has the values, and the rules by which pins enter and leave them.
//! - `storage` reads and writes the record, and seals its secrets.
//! - `view` describes one process to the others, and compares the metadata nodes.
//! - `keeper` follows the record in one process, and adopts agreed pins on the leader.
//! - `change` checks, tries and stores an operator's change.
//! - `consequences` lists the effects of a change that need the operator's consent.
//! - `destination` handles a change that leaves the backup's place.
//! - `receivers` keeps a secret from following a changed address.
//! - `tiers` keeps the cold tiers that stored data needs.
//! - `report` lists the settings for an operator.
//! - `restored` reads the settings of a store that is being restored.

mod change;
mod consequences;
mod destination;
mod keeper;
mod receivers;
mod record;
mod report;
mod restored;
mod storage;
mod tiers;
mod view;

pub use change::{Change, ChangeOutcome, Trial};
pub use keeper::{Keeper, KeeperParts, ProcessKind, RunningParts};
pub use report::{PinLocation, SettingRow, SettingsReport, Source};
pub use restored::restored_config;
pub use storage::{RECORD, stored_text};
pub use tiers::{Copies, describe_contents};
pub use view::{NodeViews, PinView, SettingsView};
