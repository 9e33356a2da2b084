//! Rate limit windows: their length and their calendar boundaries.

use std::num::NonZeroU32;

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::Offset;

use crate::Micros;

const SECOND: Micros = 1_000_000;
const DAY: Micros = 86_400 * SECOND;
/// From a Monday to the epoch, which was a Thursday.
const SINCE_MONDAY: Micros = 3 * DAY;

/// The time unit of a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Unit {
    Second,
    Minute,
    Hour,
    /// 24 hours.
    Day,
    /// 7 days. A calendar week starts on Monday.
    Week,
    /// 30 days, or a calendar month in fixed windows.
    Month,
    /// 365 days, or a calendar year in fixed windows.
    Year,
}

/// A window of `count` units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Window {
    /// The number of units.
    pub count: NonZeroU32,
    pub unit: Unit,
}

impl From<Unit> for Window {
    fn from(unit: Unit) -> Self {
        let count = NonZeroU32::MIN;
        Self { count, unit }
    }
}

impl Window {
    /// The nominal length.
    #[must_use]
    pub fn length(self) -> Micros {
        let unit = match self.unit {
            Unit::Second => SECOND,
            Unit::Minute => 60 * SECOND,
            Unit::Hour => 3600 * SECOND,
            Unit::Day => DAY,
            Unit::Week => 7 * DAY,
            Unit::Month => 30 * DAY,
            Unit::Year => 365 * DAY,
        };
        unit.saturating_mul(self.count.get().into())
    }

    /// The end of the UTC calendar window that contains `now`.
    #[must_use]
    pub fn end(self, now: Micros) -> Micros {
        let months = match self.unit {
            Unit::Month => 1,
            Unit::Year => 12,
            _ => return self.equal_end(now),
        };
        // The calendar ends with the year 9999.
        end_of_months(now, months * i64::from(self.count.get()))
            .unwrap_or_else(|| self.equal_end(now))
    }

    /// The end of the current window, for windows of equal length.
    fn equal_end(self, now: Micros) -> Micros {
        let before = match self.unit {
            Unit::Week => SINCE_MONDAY,
            _ => 0,
        };
        let length = self.length();
        let since = now.saturating_add(before) % length;
        now.saturating_add(length - since)
    }
}

fn end_of_months(now: Micros, months: i64) -> Option<Micros> {
    let now = Timestamp::from_microsecond(now.try_into().ok()?).ok()?;
    let today = Offset::UTC.to_datetime(now);
    let month = i64::from(today.year()) * 12 + i64::from(today.month()) - 1;
    let next = (month / months + 1) * months;
    let first = Date::new((next / 12).try_into().ok()?, (next % 12 + 1) as i8, 1).ok()?;
    let end = Offset::UTC.to_timestamp(first.to_datetime(Time::midnight()));
    end.ok()?.as_microsecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calendar_windows_end_on_utc_boundaries() {
        for (count, unit, now, end) in [
            (
                1,
                Unit::Second,
                "2026-12-21T08:23:11.5Z",
                "2026-12-21T08:23:12Z",
            ),
            (
                10,
                Unit::Minute,
                "2026-12-21T08:23:11Z",
                "2026-12-21T08:30:00Z",
            ),
            (1, Unit::Day, "2026-12-21T00:00:00Z", "2026-12-22T00:00:00Z"),
            // A Sunday, and the Monday after it.
            (
                1,
                Unit::Week,
                "2026-12-20T23:59:59Z",
                "2026-12-21T00:00:00Z",
            ),
            (
                1,
                Unit::Week,
                "2026-12-21T00:00:00Z",
                "2026-12-28T00:00:00Z",
            ),
            (
                1,
                Unit::Month,
                "2028-02-29T12:00:00Z",
                "2028-03-01T00:00:00Z",
            ),
            (
                1,
                Unit::Month,
                "2026-12-31T12:00:00Z",
                "2027-01-01T00:00:00Z",
            ),
            (
                3,
                Unit::Month,
                "2026-05-01T00:00:00Z",
                "2026-07-01T00:00:00Z",
            ),
            (
                1,
                Unit::Year,
                "2026-12-21T08:23:11Z",
                "2027-01-01T00:00:00Z",
            ),
        ] {
            let at = |text: &str| {
                let at: Timestamp = text.parse().unwrap();
                at.as_microsecond() as Micros
            };
            let count = NonZeroU32::new(count).unwrap();
            let actual = Window { count, unit }.end(at(now));
            assert_eq!(actual, at(end), "{count} {unit:?} of {now}");
        }
    }

    #[test]
    fn huge_window_still_ends_in_the_future() {
        for unit in [Unit::Week, Unit::Year] {
            let count = NonZeroU32::MAX;
            let window = Window { count, unit };
            for now in [0, 1_800_000_000 * SECOND, Micros::MAX - 1] {
                assert!(window.end(now) > now, "{unit:?} of {now}");
            }
        }
    }
}
