//! Rules by which a point gets its expiry. Days, weeks and months are those of UTC, and a week begins on Monday.

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};
use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::archive::point::{KeptPeriods, Point};
use crate::error::Error;

pub(super) const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Number of days from the Monday before 1970 to its first day.
const DAYS_SINCE_MONDAY: u64 = 3;

/// Values of `backup.retention` and `backup.keep`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Time for which every point stays, in milliseconds.
    pub all_ms: u64,
    /// Periods whose first point stays for longer.
    pub periods: KeptPeriods,
}

/// Stretch of the calendar of which one point can be kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Period {
    Day,
    Week,
    Month,
}

impl Retention {
    /// Returns the retention that a point was made with; `None` for the earliest releases.
    pub(super) fn of(point: &Point) -> Option<Self> {
        Some(Self {
            all_ms: point.retention_ms?,
            periods: point.kept_periods,
        })
    }

    /// Returns the expiry of a point that stands for these periods.
    pub(super) fn expiry_ms(self, time_ms: u64, periods: &[Period]) -> u64 {
        let kept = periods.iter().filter(|period| self.count(**period) > 0);
        let ends = kept.map(|period| period.later_start_ms(time_ms, self.count(*period)));
        ends.fold(time_ms.saturating_add(self.all_ms), u64::max)
    }

    /// Returns the time for which a new point will stay, in milliseconds. Reads about one point for each period.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn lifetime_ms(self, archive: &Archive, point: &Point) -> Result<u64, Error> {
        let mut periods = Vec::new();
        for period in Period::ALL {
            if self.count(period) > 0
                && may_stand_for_period(point)
                && !period.has_complete_point(archive, point.time_ms).await?
            {
                periods.push(period);
            }
        }
        Ok(self.expiry_ms(point.time_ms, &periods) - point.time_ms)
    }

    /// Describes `periods`, as in `14 daily, 12 monthly`; `None` if no point stays for longer.
    pub(crate) fn describe_periods(self) -> Option<String> {
        let named = Period::ALL.into_iter().zip(["daily", "weekly", "monthly"]);
        let used = named.filter(|(period, _)| self.count(*period) > 0);
        let texts: Vec<_> = used
            .map(|(period, name)| format!("{} {name}", self.count(period)))
            .collect();
        (!texts.is_empty()).then(|| texts.join(", "))
    }

    const fn count(self, period: Period) -> u16 {
        match period {
            Period::Day => self.periods.daily,
            Period::Week => self.periods.weekly,
            Period::Month => self.periods.monthly,
        }
    }
}

impl Period {
    pub(super) const ALL: [Self; 3] = [Self::Day, Self::Week, Self::Month];

    /// Returns the end of the period that contains a time.
    pub(super) fn end_ms(self, time_ms: u64) -> u64 {
        self.later_start_ms(time_ms, 1)
    }

    /// Returns the start of the period that is `count` later than that of a time; `u64::MAX` beyond the calendar.
    fn later_start_ms(self, time_ms: u64, count: u16) -> u64 {
        let day = time_ms / DAY_MS;
        let later_day = match self {
            Self::Day => day + u64::from(count),
            Self::Week => {
                let week = (day + DAYS_SINCE_MONDAY) / 7 + u64::from(count);
                (7 * week).saturating_sub(DAYS_SINCE_MONDAY)
            }
            Self::Month => return later_month_ms(time_ms, count).unwrap_or(u64::MAX),
        };
        later_day.saturating_mul(DAY_MS)
    }

    /// Whether the period that contains a time has a point with objects that lacks no blob.
    async fn has_complete_point(self, archive: &Archive, time_ms: u64) -> Result<bool, Error> {
        let mut numbers = archive.numbers().await?;
        numbers.retain(|number| self.end_ms(*number) == self.end_ms(time_ms));
        for number in numbers {
            match archive.point(number).await {
                Ok(point) if may_stand_for_period(&point) => return Ok(true),
                Ok(_) | Err(Error::Key(_) | Error::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }
}

fn may_stand_for_period(point: &Point) -> bool {
    point.unreadable_blobs == 0 && point.objects != Some(0)
}

fn later_month_ms(time_ms: u64, count: u16) -> Option<u64> {
    let time = Timestamp::from_millisecond(time_ms.try_into().ok()?).ok()?;
    let first = time
        .to_zoned_datetime(TimeZone::UTC)
        .date()
        .first_of_month();
    let months = Span::new().try_months(i64::from(count)).ok()?;
    let later = first.checked_add(months).ok()?;
    let start = later.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp();
    start.as_millisecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::units::Time;

    use super::*;

    #[test]
    fn periods_end_at_midnight_on_monday_and_on_the_first() {
        // Wednesday, 31 January 2024, at noon.
        let time_ms = 19_753 * DAY_MS + DAY_MS / 2;
        for (period, count, date) in [
            (Period::Day, 1, "2024-02-01"),
            (Period::Day, 14, "2024-02-14"),
            (Period::Week, 1, "2024-02-05"),
            (Period::Week, 4, "2024-02-26"),
            (Period::Month, 2, "2024-03-01"),
            (Period::Month, 12, "2025-01-01"),
        ] {
            let start = Time(period.later_start_ms(time_ms, count));
            assert_eq!(start.to_string(), format!("{date}T00:00:00Z"));
        }
        for period in Period::ALL {
            assert_eq!(period.later_start_ms(u64::MAX, 9999), u64::MAX);
        }
    }
}
