//! Activity page: the traffic of the last day, the busiest callers, and the newest slow requests, warnings and
//! failed requests of all processes.

use askama::Template;
use cairn_admin::MissingProcess;
use cairn_admin::activity::{self, Activity};
use cairn_admin::requests::{self, GatewayRequest, KeptRequests, RequestSearch};
use cairn_admin::top::{self, Busy, Top, Window};
use cairn_admin_api::units::Micros;
use cairn_status::monitor::traffic::{INTERVAL_MS, Traffic, WINDOW_MS};

use super::labels;
use crate::chart::{Chart, Unit};
use crate::layout::{Layout, MenuItem};
use crate::text::activity as words;
use crate::{Command, Context, Link, PageError, Response, format, text};

/// Number of entries that a list shows until all are requested.
const SHORT_LEN: usize = 10;

/// Number of the busiest users, buckets or addresses that are shown until all are requested.
const BUSIEST_LEN: usize = 5;

/// Number of steps of a chart of a whole day.
const STEPS_MAX: u64 = 48;

/// Shortest time that a chart covers, in milliseconds.
const SPAN_MIN_MS: u64 = 6 * INTERVAL_MS;

#[derive(Template)]
#[template(path = "cluster/activity.html")]
struct ActivityPage<'a> {
    activity: &'a Activity,
    top: &'a Top,
    /// Running requests, then slow ones, then those with slow clients.
    slow: Vec<&'a GatewayRequest>,
    slow_threshold: Micros,
    missing: Vec<&'a MissingProcess>,
    total: Traffic,
    charts: [Chart; 4],
    /// Name of the list that shows all its entries.
    expanded: &'a str,
}

/// Table of the busiest users, buckets or addresses.
struct BusiestTable {
    /// Name of the list in links.
    list: &'static str,
    title: &'static str,
    /// Name, and the values of the further columns.
    rows: Vec<(String, [String; 5])>,
    /// Number of entries, including those without a row.
    count: usize,
}

impl ActivityPage<'_> {
    fn busiest(&self) -> [BusiestTable; 3] {
        let top = self.top;
        let rate = |bytes| words::per_second(format::size(top.per_second(bytes)));
        let row = |Busy { name, usage }: &Busy| {
            let values = [
                top.request_rate(usage),
                format!("{}%", top.time_percent(usage)),
                rate(usage.received_bytes),
                rate(usage.sent_bytes),
                format::count(usage.errors),
            ];
            (name.clone(), values)
        };
        let table = |list: &'static str, title, entries: &[Busy]| {
            let len = if self.expanded == list {
                entries.len()
            } else {
                BUSIEST_LEN
            };
            BusiestTable {
                list,
                title,
                rows: entries.iter().take(len).map(row).collect(),
                count: entries.len(),
            }
        };
        [
            table("users", words::user(), &top.busiest.users),
            table("buckets", words::bucket(), &top.busiest.buckets),
            table("addresses", words::address(), &top.busiest.addresses),
        ]
    }

    fn summary(&self) -> [(&'static str, String); 6] {
        let total = &self.total;
        let median = microseconds(total, 50).unwrap_or(0);
        [
            (words::requests(), format::count(total.requests)),
            (words::server_errors(), format::count(total.server_errors)),
            (words::client_errors(), format::count(total.client_errors)),
            (words::median_duration(), Unit::Microseconds.show(median)),
            (words::received(), format::size(total.received_bytes)),
            (words::sent(), format::size(total.sent_bytes)),
        ]
    }

    /// Returns the maximum number of entries that a list shows.
    fn limit(&self, list: &str) -> usize {
        if self.expanded == list {
            usize::MAX
        } else {
            SHORT_LEN
        }
    }
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let search = RequestSearch::default();
    let (activity, top, kept) = futures::try_join!(
        context.admin_get::<Activity>(activity::PATH),
        context.admin::<Top>(top::PATH, &Window::DEFAULT),
        context.admin::<KeptRequests>(requests::PATH, &search),
    )?;
    let activity = &activity;
    let lists = [&activity.missing, &top.missing, &kept.missing];
    let mut missing: Vec<&MissingProcess> = lists.into_iter().flatten().collect();
    missing.sort_by_key(|absent| &absent.process);
    missing.dedup_by(|one, other| one.process == other.process);
    let slow = [&kept.running, &kept.slow, &kept.slow_clients];
    let page = ActivityPage {
        activity,
        top: &top,
        slow: slow.into_iter().flatten().collect(),
        slow_threshold: Micros(kept.slow_threshold_ms.saturating_mul(1000)),
        missing,
        total: activity.total(..),
        charts: charts(activity, context.now().as_millis()),
        expanded: context.query("all"),
    };
    Layout::new(MenuItem::Activity, words::title())
        .render(context, &page)
        .await
}

fn charts(activity: &Activity, now_ms: u64) -> [Chart; 4] {
    let span_ms = now_ms
        .saturating_sub(activity.since_ms)
        .clamp(SPAN_MIN_MS, WINDOW_MS);
    let step_ms = span_ms.div_ceil(STEPS_MAX * INTERVAL_MS) * INTERVAL_MS;
    let steps = now_ms.saturating_sub(span_ms) / step_ms..=now_ms / step_ms;
    let times: Vec<u64> = steps.map(|step| step * step_ms).collect();
    let values = |select: fn(&Traffic) -> Option<u64>| {
        let values = times.iter().map(|&start| {
            let end = start + step_ms;
            select(&activity.total(start..end)).filter(|_| end > activity.since_ms)
        });
        values.collect()
    };
    let chart = |title: String, unit| Chart::new(title, unit, times.clone(), step_ms);
    let step = format::duration(step_ms / 1000);
    [
        chart(words::requests_chart(&step), Unit::Count).with(
            words::requests(),
            "",
            values(|sum| Some(sum.requests)),
        ),
        chart(words::errors_chart(&step), Unit::Count)
            .with(
                words::server_errors(),
                "bad",
                values(|sum| Some(sum.server_errors)),
            )
            .with(
                words::client_errors(),
                "second",
                values(|sum| Some(sum.client_errors)),
            ),
        chart(words::duration_chart().to_owned(), Unit::Microseconds)
            .with(words::median(), "", values(|sum| microseconds(sum, 50)))
            .with(words::tail(), "second", values(|sum| microseconds(sum, 99))),
        chart(words::traffic_chart(&step), Unit::Bytes)
            .with(words::sent(), "", values(|sum| Some(sum.sent_bytes)))
            .with(
                words::received(),
                "second",
                values(|sum| Some(sum.received_bytes)),
            ),
    ]
}

fn duration_of(traced: &GatewayRequest) -> Micros {
    Micros(traced.request.duration_us)
}

fn microseconds(traffic: &Traffic, percent: u64) -> Option<u64> {
    traffic.percentile(percent)?.as_micros().try_into().ok()
}
