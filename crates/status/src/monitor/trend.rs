//! Course of a number over time, and its linear forecast. Does no I/O.

use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Time before the last point from which growth is measured.
const GROWTH_WINDOW_MS: u64 = 28 * DAY_MS;

/// Values of a number over time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trend {
    /// Stored samples and the present value, oldest first.
    pub points: Vec<TrendValue>,
    /// `None` until the points of the last four weeks span a day.
    pub forecast: Option<Forecast>,
}

/// Value at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrendValue {
    /// Milliseconds since 1970.
    pub time_ms: u64,
    /// Number of bytes or objects.
    pub value: u64,
}

/// Continuation of the average growth of the last four weeks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// Average growth; 0 if the value has not grown.
    pub growth_per_day: u64,
    /// Days until the limit is reached, rounded up; `None` without a limit or without growth.
    pub days_left: Option<u64>,
}

impl Trend {
    /// Creates a trend from times with their values, oldest first. Unknown values are left out.
    pub fn new(values: impl Iterator<Item = (u64, Option<u64>)>, limit: Option<u64>) -> Self {
        let points: Vec<TrendValue> = values
            .filter_map(|(time_ms, value)| value.map(|value| TrendValue { time_ms, value }))
            .collect();
        Self {
            forecast: forecast(&points, limit),
            points,
        }
    }
}

/// Uses only the ends of the window: a fit to all points would overrate the last day, which has the most samples.
fn forecast(points: &[TrendValue], limit: Option<u64>) -> Option<Forecast> {
    let last = points.last()?;
    let age_ms = |point: &TrendValue| last.time_ms.saturating_sub(point.time_ms);
    let first = points
        .iter()
        .find(|point| age_ms(point) <= GROWTH_WINDOW_MS)?;
    if age_ms(first) < DAY_MS {
        return None;
    }
    let growth = u128::from(last.value.saturating_sub(first.value));
    let per_day = (growth * u128::from(DAY_MS)).div_ceil(age_ms(first).into());
    let growth_per_day = u64::try_from(per_day).ok()?;
    let limit = limit.filter(|_| growth_per_day > 0);
    Some(Forecast {
        growth_per_day,
        days_left: limit.map(|limit| limit.saturating_sub(last.value).div_ceil(growth_per_day)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forecast_continues_the_growth_of_the_last_four_weeks() {
        for (days, limit, expected) in [
            (vec![], Some(100), None),
            (vec![(5, 0), (5, 50)], Some(100), None),
            (vec![(0, 0), (40, 50)], Some(100), None),
            (vec![(0, 10), (2, 30)], Some(105), Some((10, Some(8)))),
            (vec![(0, 10), (2, 30)], Some(20), Some((10, Some(0)))),
            (vec![(0, 10), (2, 30)], None, Some((10, None))),
            (vec![(0, 30), (2, 10)], Some(100), Some((0, None))),
            (
                vec![(0, 900), (30, 10), (40, 30)],
                Some(100),
                Some((2, Some(35))),
            ),
            (vec![(0, 0), (1, u64::MAX)], None, Some((u64::MAX, None))),
        ] {
            let values = days.iter().map(|&(day, value)| (day * DAY_MS, Some(value)));
            let forecast = Trend::new(values, limit).forecast;
            let forecast = forecast.map(|one| (one.growth_per_day, one.days_left));
            assert_eq!(forecast, expected, "{days:?}");
        }
    }
}
