//! Decides how long the points of one history stay, and deletes points with the files that only they need.
//!
//! `survey` reads the points of the place. `plan` gives each its expiry by the `rules`, and selects those to delete.
//! `removal` deletes them, with `locked` in a place that has Object Lock. `growth` estimates how fast the place fills.
//!
//! Old snapshots of the metadata's own backup are deleted by `cairn_meta::backup::retention`.

mod growth;
mod locked;
mod plan;
mod removal;
mod rules;
mod survey;
#[cfg(test)]
mod tests;

pub(crate) use plan::{Fate, Plan, Protection, Shortening};
pub(crate) use removal::Sweep;
pub use rules::Retention;
pub(crate) use survey::Survey;
