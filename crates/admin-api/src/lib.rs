//! Types that the admin API's servers and clients share, and its client.
//!
//! The crate `admin` has the server. The JSON types of a command that only `admin` serves are beside
//! its handler there; those that a lower crate produces or reads are here.
//!
//! # Modules
//!
//! No module imports one that is listed after it.
//!
//! - `error_code` defines the codes by which a client distinguishes errors.
//! - `error` defines [`ChangeError`], the error of every command.
//! - `bodies` parses the body of a request, and writes those of results and errors.
//! - `units` prints sizes, times and counts for people.
//! - `printable` makes the text of users safe for terminals and shells.
//! - `json` has the JSON forms of ids and words.
//! - `renamed_fields` has the fields that JSON holds under two names for one release.
//! - `medium` identifies the file system and the disks below a directory.
//! - `status` defines the JSON of the status, with the kinds of findings and their advice. The crate
//!   `status` collects it.
//! - `partial_restore` defines the messages that list a point of the backup, and restore a part of it.
//! - `backup` defines the calls to the backup of everything, and the list of its points.
//! - `steps` drives long work that a client continues in steps, with one request for each.
//! - `peer` is the client, for commands and for requests to other processes.

pub mod backup;
pub mod bodies;
mod error;
mod error_code;
pub mod json;
mod medium;
pub mod partial_restore;
pub mod peer;
pub mod printable;
mod renamed_fields;
pub mod status;
pub mod steps;
pub mod units;

pub use error::ChangeError;
pub use error_code::ErrorCode;
pub use medium::Medium;
