//! Values of `ui::time_field`, which are in UTC. The page's script converts from and to the browser's zone.

use cairn_admin_api::units::Time;

use crate::Context;

/// Reads the time in the query.
pub(crate) fn requested_ms(context: &Context) -> Option<u64> {
    let time: jiff::Timestamp = format!("{}Z", context.query("time")).parse().ok()?;
    time.as_millisecond().try_into().ok()
}

pub(crate) fn value(time_ms: u64) -> String {
    Time(time_ms).to_string().replace('Z', "")
}

/// Returns the value that a form shows: the time in the query, or else the present.
pub(crate) fn shown(context: &Context) -> String {
    value(requested_ms(context).unwrap_or(context.now().as_millis()))
}
