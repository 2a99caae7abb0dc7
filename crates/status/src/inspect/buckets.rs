//! Checks of what users have stored: `denials` in policies that never match, and abandoned `uploads`, which
//! `upload_search` finds in the background.

pub(super) mod denials;
pub(super) mod upload_search;
pub(super) mod uploads;
