//! Activity page: the traffic of the last day, the busiest callers, and the newest slow requests, warnings and
//! failed requests of all processes.

use std::cmp::Reverse;

use askama::Template;
use cairn_admin::MissingProcess;
use cairn_admin::activity::{self, Activity};
use cairn_admin::requests::{self, GatewayRequest, KeptRequests, RequestSearch};
use cairn_admin::top::{self, Busy, Top, Usage, Window};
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

/// Longest time for which gateways count the busiest callers.
const LONG_WINDOW: Window = Window {
    minutes: cairn_request_log::BUSIEST_WINDOW_MAX.as_secs() / 60,
};

/// Value of the parameter `sort`, heading, and the count that orders the rows.
type Column = (&'static str, &'static str, fn(&Usage) -> u64);

/// Columns of the busiest users, buckets and addresses.
const COLUMNS: [Column; 5] = [
    ("requests", words::request_rate(), |usage| usage.requests),
    ("time", words::share_of_time(), |usage| usage.time_us),
    ("received", words::received(), |usage| usage.received_bytes),
    ("sent", words::sent(), |usage| usage.sent_bytes),
    ("errors", words::errors(), |usage| usage.errors),
];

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
    /// Column by which the busiest are sorted; empty for their whole load.
    sort: &'a str,
    /// Whether the busiest are those of `LONG_WINDOW`.
    is_long: bool,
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
        let row = |Busy { name, usage }: &Busy| {
            let values = [
                top.request_rate(usage),
                format!("{}%", top.time_percent(usage)),
                format::size(usage.received_bytes),
                format::size(usage.sent_bytes),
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
            let mut sorted: Vec<&Busy> = entries.iter().collect();
            if let Some((.., count)) = COLUMNS.iter().find(|column| column.0 == self.sort) {
                sorted.sort_by_key(|busy| Reverse(count(&busy.usage)));
            }
            BusiestTable {
                list,
                title,
                rows: sorted.into_iter().take(len).map(row).collect(),
                count: entries.len(),
            }
        };
        [
            table("users", words::user(), &top.busiest.users),
            table("buckets", words::bucket(), &top.busiest.buckets),
            table("addresses", words::address(), &top.busiest.addresses),
        ]
    }

    /// Returns the heading of each column of the busiest, the link that sorts by it, and whether it is selected.
    fn columns(&self) -> [(&'static str, String, bool); 5] {
        COLUMNS.map(|(sort, heading, _)| {
            let link = link(self.expanded, sort, self.is_long);
            (heading, format!("{link}#busiest"), sort == self.sort)
        })
    }

    fn expanding(&self, list: &str) -> Link {
        link(list, self.sort, self.is_long)
    }

    /// Returns the link to the other window of the busiest, and its label.
    fn other_window(&self) -> (Link, String) {
        let label = words::window(window(!self.is_long).minutes);
        (link(self.expanded, self.sort, !self.is_long), label)
    }

    /// Returns the number of counted client errors that their list lacks.
    fn unlisted_client_errors(&self) -> u64 {
        let listed = self.activity.client_errors.iter();
        let of_s3 = listed.filter(|failure| failure.entry.api == "s3").count();
        self.total.client_errors.saturating_sub(of_s3 as u64)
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
    let is_long = context.optional("long").is_some();
    let window = window(is_long);
    let (activity, top, kept) = futures::try_join!(
        context.admin_get::<Activity>(activity::PATH),
        context.admin::<Top>(top::PATH, &window),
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
        sort: context.query("sort"),
        is_long,
    };
    Layout::new(MenuItem::Activity, words::title())
        .render(context, &page)
        .await
}

const fn window(is_long: bool) -> Window {
    if is_long {
        LONG_WINDOW
    } else {
        Window::DEFAULT
    }
}

fn link(expanded: &str, sort: &str, is_long: bool) -> Link {
    let link = Link::to("activity").with("all", expanded);
    link.with("sort", sort)
        .with_optional("long", is_long.then_some("on"))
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
