//! Charts of values over time, as SVG that needs no script. Each chart also offers its values as a table.

use askama::Template;
use cairn_status::monitor::trend::Trend;
use cairn_types::time::Timestamp;

use crate::{format, text};

/// Width and height of the plot in SVG units. The stylesheet stretches the plot, and keeps labels outside of it.
const SIDE: u64 = 1000;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Unit of the values of a chart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Bytes,
    Count,
    Microseconds,
}

/// Chart whose vertical axis begins at 0.
#[derive(Template)]
#[template(path = "chart.html")]
pub(crate) struct Chart {
    title: String,
    unit: Unit,
    /// Times of the values in milliseconds since 1970, ascending.
    times: Vec<u64>,
    /// Time for which each value holds, in milliseconds; 0 for values of a moment, which straight lines connect.
    step_ms: u64,
    series: Vec<Series>,
    /// Time and value at the end of the dashed continuation of the first series.
    forecast: Option<(u64, u64)>,
    limit: Option<u64>,
}

struct Series {
    label: &'static str,
    /// Class of the color in the stylesheet.
    color: &'static str,
    /// One value for each time; `None` leaves a gap.
    values: Vec<Option<u64>>,
}

/// History of a number, with a sentence about its future.
#[derive(Template)]
#[template(path = "growth.html")]
pub(crate) struct Growth {
    sentence: String,
    /// `None` until there are two values.
    chart: Option<Chart>,
}

impl Unit {
    pub(crate) fn show(self, value: u64) -> String {
        let tenths = |tenths: u64| format!("{}.{}", tenths / 10, tenths % 10);
        match (self, value) {
            (Self::Bytes, _) => format::size(value),
            (Self::Count, _) => format::count(value),
            (Self::Microseconds, ..10_000) => text::chart::milliseconds(tenths(value / 100)),
            (Self::Microseconds, 1_000_000..) => text::chart::seconds(tenths(value / 100_000)),
            (Self::Microseconds, _) => text::chart::milliseconds(value / 1000),
        }
    }

    /// Returns an even number that is round in this unit, and at least `value`.
    fn round_up(self, value: u64) -> u64 {
        let value = value.max(2);
        let prefix = match self {
            Self::Bytes => 1 << (value.ilog2() / 10 * 10),
            Self::Count | Self::Microseconds => 1,
        };
        let step = prefix * 10_u64.pow((value / prefix).ilog10());
        value.checked_next_multiple_of(step.max(2)).unwrap_or(value)
    }
}

impl Chart {
    /// Creates a chart without series.
    pub(crate) fn new(title: impl Into<String>, unit: Unit, times: Vec<u64>, step_ms: u64) -> Self {
        Self {
            title: title.into(),
            unit,
            times,
            step_ms,
            series: Vec::new(),
            forecast: None,
            limit: None,
        }
    }

    /// Adds a series with one value for each time.
    pub(crate) fn with(
        mut self,
        label: &'static str,
        color: &'static str,
        values: Vec<Option<u64>>,
    ) -> Self {
        self.series.push(Series {
            label,
            color,
            values,
        });
        self
    }

    fn start(&self) -> Timestamp {
        Timestamp::from_millis(self.times.first().copied().unwrap_or(0))
    }

    fn end(&self) -> Timestamp {
        let last = self.times.last().map_or(0, |last| last + self.step_ms);
        Timestamp::from_millis(self.forecast.map_or(last, |(time, _)| time))
    }

    fn peak(&self) -> u64 {
        let values = self.series.iter().flat_map(|series| &series.values);
        values.flatten().copied().max().unwrap_or(0)
    }

    fn top(&self) -> u64 {
        let further = self.limit.max(self.forecast.map(|(_, value)| value));
        self.unit.round_up(self.peak().max(further.unwrap_or(0)))
    }

    fn description(&self) -> String {
        text::chart::description(&self.title, self.unit.show(self.peak()))
    }

    /// Returns the labels of the vertical axis, from the top.
    fn scale(&self) -> [String; 3] {
        [self.top(), self.top() / 2, 0].map(|value| self.unit.show(value))
    }

    fn position(&self, time_ms: u64, value: u64) -> String {
        let scaled =
            |part: u64, whole: u64| u128::from(part) * u128::from(SIDE) / u128::from(whole.max(1));
        let start = self.start();
        let top = self.top();
        let elapsed = Timestamp::from_millis(time_ms).millis_since(start);
        let x = scaled(elapsed, self.end().millis_since(start));
        format!("{x},{}", scaled(top.saturating_sub(value), top))
    }

    /// Returns the class and the points of each line. The first series comes last, so that it is on top.
    fn lines(&self) -> Vec<(String, String)> {
        let mut lines = Vec::new();
        let mut draw = |class: String, points: &[(u64, u64)]| {
            let points = points
                .iter()
                .map(|(time, value)| self.position(*time, *value));
            lines.push((class, points.collect::<Vec<_>>().join(" ")));
        };
        if let Some(limit) = self.limit {
            let ends = [self.start(), self.end()].map(|time| (time.as_millis(), limit));
            draw("limit".to_owned(), &ends);
        }
        for series in self.series.iter().rev() {
            for run in self.runs(series) {
                let (Some(&first), Some(&last)) = (run.first(), run.last()) else {
                    continue;
                };
                if self.series.len() == 1 {
                    let area = [run.as_slice(), &[(last.0, 0), (first.0, 0)]].concat();
                    draw(format!("area {}", series.color), &area);
                }
                draw(format!("line {}", series.color), &run);
                if let Some(forecast) = self.forecast {
                    draw("forecast".to_owned(), &[last, forecast]);
                }
            }
        }
        lines
    }

    /// Returns the times and values of the corners of each stretch without gaps.
    fn runs(&self, series: &Series) -> Vec<Vec<(u64, u64)>> {
        let steps = self.times.iter().zip(&series.values);
        let steps = steps
            .map(|(&time, value)| value.map(|value| [(time, value), (time + self.step_ms, value)]));
        let steps: Vec<_> = steps.collect();
        let runs = steps.split(Option::is_none);
        runs.map(|run| run.iter().flatten().flatten().copied().collect())
            .collect()
    }

    /// Returns the rows of the table, newest first, without the times that have no value.
    fn rows(&self) -> Vec<(Timestamp, Vec<String>)> {
        let rows = self
            .times
            .iter()
            .enumerate()
            .rev()
            .filter_map(|(at, time)| {
                let cell = |series: &Series| Some(self.unit.show((*series.values.get(at)?)?));
                let cells: Option<Vec<String>> = self.series.iter().map(cell).collect();
                Some((Timestamp::from_millis(*time), cells?))
            });
        rows.collect()
    }
}

impl Growth {
    /// Describes a trend, which is `None` if the history cannot be read.
    pub(crate) fn new(
        title: &'static str,
        unit: Unit,
        trend: Option<&Trend>,
        limit: Option<u64>,
    ) -> Self {
        let sentence = match trend.map(|trend| trend.forecast) {
            None => text::chart::unavailable().to_owned(),
            Some(None) => text::chart::too_young().to_owned(),
            Some(Some(forecast)) => match (forecast.growth_per_day, forecast.days_left) {
                (0, _) => text::chart::not_growing().to_owned(),
                (growth, None) => text::chart::growing(unit.show(growth)),
                (growth, Some(days)) => format!(
                    "{} {}",
                    text::chart::growing(unit.show(growth)),
                    full_in(days)
                ),
            },
        };
        let chart = trend.and_then(|trend| trend_chart(title, unit, trend, limit));
        Self { sentence, chart }
    }
}

fn full_in(days: u64) -> String {
    match days {
        0 => text::chart::full_now().to_owned(),
        1..14 => text::chart::full_in_days(days),
        14..365 => text::chart::full_in_weeks(days / 7),
        _ => text::chart::full_after_a_year().to_owned(),
    }
}

/// Continues the trend for half the length of its history, or up to the limit.
fn trend_chart(
    title: &'static str,
    unit: Unit,
    trend: &Trend,
    limit: Option<u64>,
) -> Option<Chart> {
    let [first, .., last] = trend.points.as_slice() else {
        return None;
    };
    let points = trend
        .points
        .iter()
        .map(|point| (point.time_ms, Some(point.value)));
    let (times, values) = points.unzip();
    let mut chart = Chart::new(title, unit, times, 0).with(title, "", values);
    chart.forecast = trend
        .forecast
        .filter(|one| one.growth_per_day > 0)
        .map(|forecast| {
            let days = last
                .time_ms
                .saturating_sub(first.time_ms)
                .div_ceil(2 * DAY_MS);
            let days = days.min(forecast.days_left.unwrap_or(days));
            let growth = forecast.growth_per_day.saturating_mul(days);
            (
                last.time_ms + days * DAY_MS,
                last.value.saturating_add(growth),
            )
        });
    // A distant limit would flatten the curve.
    chart.limit = limit.filter(|limit| limit / 4 <= chart.top());
    Some(chart)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_ends_at_a_round_value_above_the_peak() {
        for (unit, peak, top) in [
            (Unit::Count, 0, 2),
            (Unit::Count, 7, 8),
            (Unit::Count, 4321, 5000),
            (Unit::Bytes, 27 << 30, 30 << 30),
            (Unit::Bytes, u64::MAX, u64::MAX),
        ] {
            assert_eq!(unit.round_up(peak), top);
        }
    }

    #[test]
    fn unknown_value_leaves_a_gap_instead_of_a_zero() {
        let values = vec![Some(4), None, Some(0), Some(2)];
        let chart = Chart::new("", Unit::Count, vec![10, 20, 30, 40], 10).with("", "", values);
        let lines = chart
            .lines()
            .into_iter()
            .filter(|(class, _)| class.starts_with("line"));
        let lines: Vec<String> = lines.map(|(_, points)| points).collect();
        assert_eq!(lines, ["0,0 250,0", "500,1000 750,1000 750,500 1000,500"]);
        assert_eq!(chart.rows().len(), 3);
    }
}
