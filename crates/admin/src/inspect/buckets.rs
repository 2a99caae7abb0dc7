//! Checks of what users have stored: `denials` in policies that never match, and abandoned `uploads`.

pub(super) mod denials;
pub(super) mod uploads;
