//! `cairn admin top`: the busiest users, buckets and addresses of the last minutes, over all gateways.

use std::time::Duration;

use cairn_admin_api::{ChangeError, peer};
use cairn_request_log::BUSIEST_WINDOW_MAX;
pub use cairn_request_log::{Busiest, Busy, Usage};
use serde::{Deserialize, Serialize};

use super::Admin;
use super::gather::{Identified, MissingProcess, gather};

/// Path that takes a [`Window`], and returns the [`Top`] of the cluster. It changes nothing.
pub const PATH: &str = "/admin/v1/top";

/// Path that returns the part of one gateway.
pub(crate) const PROCESS_PATH: &str = "/admin/v1/process-top";

/// Time that is covered.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// Number of whole minutes before the current one, from 1 to 15.
    pub minutes: u64,
}

/// Load of a cluster, in the format of `cairn admin top --json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Top {
    /// End of the count, in milliseconds since 1970.
    pub until_ms: u64,
    /// Sums over all gateways that have responded.
    #[serde(flatten)]
    pub busiest: Busiest,
    /// Gateways whose requests are missing.
    pub missing: Vec<MissingProcess>,
}

impl Window {
    /// Time that is covered unless the operator chooses another one.
    pub const DEFAULT: Self = Self { minutes: 5 };

    fn duration(self) -> Result<Duration, ChangeError> {
        let minutes_max = BUSIEST_WINDOW_MAX.as_secs() / 60;
        if (1..=minutes_max).contains(&self.minutes) {
            return Ok(Duration::from_mins(self.minutes));
        }
        Err(ChangeError::Refused(format!(
            "gateways count the last 1 to {minutes_max} minutes: for longer times, turn on the audit log"
        )))
    }
}

impl Top {
    /// Returns the time that was counted, in milliseconds; at least a second.
    pub fn span_ms(&self) -> u64 {
        let span_ms = self.until_ms.saturating_sub(self.busiest.since_ms);
        span_ms.max(1000)
    }

    /// Returns the average of a count per second.
    pub fn per_second(&self, count: u64) -> u64 {
        count.saturating_mul(1000) / self.span_ms()
    }

    /// Formats the average of requests per second, with one decimal.
    pub fn request_rate(&self, usage: &Usage) -> String {
        match self.per_second(usage.requests.saturating_mul(10)) {
            0 if usage.requests > 0 => "<0.1".to_owned(),
            tenths => format!("{}.{}", tenths / 10, tenths % 10),
        }
    }

    /// Returns the share of the time that all requests took, in percent.
    pub fn time_percent(&self, usage: &Usage) -> u64 {
        let share = usage.time_us.saturating_mul(100);
        share.checked_div(self.busiest.total.time_us).unwrap_or(0)
    }
}

pub(crate) fn own(admin: &Admin, window: Window) -> Result<Identified<Busiest>, ChangeError> {
    Ok(Identified {
        instance: Some(admin.monitor.instance),
        content: admin.outbound()?.recorder.busiest(window.duration()?),
    })
}

pub(crate) async fn show(admin: &Admin, window: Window) -> Result<Top, ChangeError> {
    window.duration()?;
    let monitor = &admin.monitor;
    let gateways = monitor.gateways().await;
    let until_ms = monitor.inspector.meta.clock().now().as_millis();
    let own_part = own(admin, window).ok();
    let own_part = own_part.map(|part| (monitor.own_name(), part));
    let request = peer::post(PROCESS_PATH, &window);
    let gathered = gather(monitor, own_part, gateways, request).await;
    let parts = gathered.parts.into_iter().map(|(_, part)| part.content);
    let busiest = parts.reduce(|mut sum, part| {
        sum.merge(part);
        sum
    });
    Ok(Top {
        until_ms,
        busiest: busiest.unwrap_or_else(|| Busiest {
            since_ms: until_ms,
            ..Busiest::default()
        }),
        missing: gathered.missing,
    })
}
