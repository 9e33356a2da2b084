//! The proleptic Gregorian calendar, time zones, and the text forms of dates and times.

mod pattern;
mod zone;

use std::ops::Range;

pub use pattern::Pattern;
pub use zone::Zone;

/// Microseconds per second.
pub const SECOND: i64 = 1_000_000;
/// Microseconds per minute.
pub const MINUTE: i64 = 60 * SECOND;
/// Microseconds per hour.
pub const HOUR: i64 = 60 * MINUTE;
/// Microseconds per day.
pub const DAY: i64 = 24 * HOUR;
/// The timestamps of the years 0 to 9999, which SQL's types hold.
pub const TIMESTAMPS: Range<i64> = -719_528 * DAY..2_932_897 * DAY;
/// The pattern of the functions that are given none.
pub const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";

/// Days from 0000-03-01 to 1970-01-01. Counting from March puts the leap day last in the year.
const EPOCH_DAYS: i64 = 719_468;
const DAYS_PER_400_YEARS: i64 = 146_097;

fn march_first(year: i64) -> i64 {
    year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) - EPOCH_DAYS
}

/// Days since 1970-01-01.
pub fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    march_first(year - i64::from(month < 3)) + (153 * ((month + 9) % 12) + 2) / 5 + day - 1
}

/// The year, month and day of a count of days since 1970-01-01.
pub fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let mut year = ((days + EPOCH_DAYS + 2) * 400).div_euclid(DAYS_PER_400_YEARS);
    year -= i64::from(march_first(year) > days);
    let day = days - march_first(year);
    let month = (5 * day + 2) / 153;
    (
        year + month / 10,
        (month + 2) % 12 + 1,
        day - (153 * month + 2) / 5 + 1,
    )
}

/// The length of a month.
pub fn days_in_month(year: i64, month: i64) -> i64 {
    match month {
        2 => 28 + i64::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

fn checked_date(year: i64, month: i64, day: i64) -> Option<i64> {
    let valid = (1..=12).contains(&month) && (1..=days_in_month(year, month)).contains(&day);
    valid.then(|| days_from_civil(year, month, day))
}

fn checked_time(hour: i64, minute: i64, second: i64) -> Option<i64> {
    (hour < 24 && minute < 60 && second < 60)
        .then_some(hour * HOUR + minute * MINUTE + second * SECOND)
}

/// The unread part of a text.
struct Cursor<'a>(&'a [u8]);

impl Cursor<'_> {
    fn skip(&mut self, byte: u8) -> Option<&mut Self> {
        match self.0 {
            [first, rest @ ..] if *first == byte => self.0 = rest,
            _ => return None,
        }
        Some(self)
    }

    fn number(&mut self, max_digits: usize) -> Option<i64> {
        let (mut value, mut digits) = (0, 0);
        while digits < max_digits
            && let [digit @ b'0'..=b'9', rest @ ..] = self.0
        {
            value = value * 10 + i64::from(digit - b'0');
            digits += 1;
            self.0 = rest;
        }
        (digits > 0).then_some(value)
    }

    fn year(&mut self) -> Option<i64> {
        let length = self.0.len();
        self.number(4).filter(|_| length - self.0.len() == 4)
    }

    /// Reads one of the names, and returns its index.
    fn name(&mut self, names: &[&str]) -> Option<i64> {
        let index = names
            .iter()
            .position(|name| self.0.starts_with(name.as_bytes()))?;
        self.0 = &self.0[names[index].len()..];
        Some(index as i64)
    }

    fn fraction(&mut self) -> Option<i64> {
        let length = self.0.len();
        let value = self.number(9)?;
        Some(value * SECOND / 10_i64.pow((length - self.0.len()) as u32))
    }

    fn date(&mut self) -> Option<i64> {
        checked_date(
            self.number(4)?,
            self.skip(b'-')?.number(2)?,
            self.skip(b'-')?.number(2)?,
        )
    }

    fn time(&mut self) -> Option<i64> {
        let (hour, minute) = (self.number(2)?, self.skip(b':')?.number(2)?);
        let second = self.skip(b':').map_or(Some(0), |rest| rest.number(2))?;
        let fraction = self.skip(b'.').map_or(Some(0), Self::fraction)?;
        Some(checked_time(hour, minute, second)? + fraction)
    }

    fn offset(&mut self) -> Option<i64> {
        if self.skip(b'Z').is_some() {
            return Some(0);
        }
        let sign = if self.skip(b'-').is_some() {
            -1
        } else {
            self.skip(b'+').map(|_| 1)?
        };
        let hours = self.number(2)?;
        self.skip(b':');
        Some(sign * checked_time(hours, self.number(2).unwrap_or(0), 0)?)
    }
}

/// Whether a text starts with four digits. Without them, `31-01-26` would be read as the year 31.
pub fn starts_with_year(text: &str) -> bool {
    Cursor(text.as_bytes()).year().is_some()
}

/// Parses `2026-01-31[ 12:30:00[.5]]` into microseconds, as JDBC does.
pub fn parse_jdbc_timestamp(text: &str) -> Option<i64> {
    let (date, time) = text.split_once(' ').unwrap_or((text, "0:0:0"));
    let is_complete = starts_with_year(date) && time.matches(':').count() == 2;
    is_complete.then_some(parse_date(date)? * DAY + parse_time(time)?)
}

/// Parses `2026-01-31` into days.
pub fn parse_date(text: &str) -> Option<i64> {
    let mut cursor = Cursor(text.as_bytes());
    cursor.date().filter(|_| cursor.0.is_empty())
}

/// Parses `12:30[:00[.5]]` into microseconds.
pub fn parse_time(text: &str) -> Option<i64> {
    let mut cursor = Cursor(text.as_bytes());
    cursor.time().filter(|_| cursor.0.is_empty())
}

/// Parses a date, an optional time after a space or `T`, and an optional offset into microseconds.
pub fn parse_timestamp(text: &str) -> Option<i64> {
    parse_local_timestamp(text).map(|(local, offset)| local - offset.unwrap_or(0))
}

/// Like [`parse_timestamp`], but returns the local time and the offset separately.
pub fn parse_local_timestamp(text: &str) -> Option<(i64, Option<i64>)> {
    let mut cursor = Cursor(text.as_bytes());
    let mut micros = cursor.date()? * DAY;
    let mut offset = None;
    if cursor.skip(b' ').is_some() || cursor.skip(b'T').is_some() {
        micros += cursor.time()?;
        if !cursor.0.is_empty() {
            offset = Some(cursor.offset()?);
        }
    }
    cursor.0.is_empty().then_some((micros, offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_consecutive_over_a_whole_leap_cycle() {
        let years = days_from_civil(0, 1, 1) * DAY..days_from_civil(10_000, 1, 1) * DAY;
        assert_eq!(years, TIMESTAMPS);
        let mut days = days_from_civil(1800, 1, 1);
        for year in 1800..=2200 {
            for month in 1..=12 {
                for day in 1..=days_in_month(year, month) {
                    assert_eq!(civil_from_days(days), (year, month, day));
                    assert_eq!(days_from_civil(year, month, day), days);
                    days += 1;
                }
            }
        }
    }

    #[test]
    fn timestamps_are_parsed_and_formatted() {
        let micros = 1_000_000_000_250_000;
        assert_eq!(parse_timestamp("2001-09-09 01:46:40.25"), Some(micros));
        assert_eq!(
            parse_timestamp("2001-09-09T03:46:40.250+02:00"),
            Some(micros)
        );
        for text in [
            "",
            "2001-02-29",
            "2001-09-09 24:00:00",
            "2001-09-09 01:46:40x",
        ] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
        let pattern = Pattern::new("yyMMdd'T'H:mm:ss.SSS").expect("a pattern");
        assert_eq!(pattern.format(micros), "010909T1:46:40.250");
        assert_eq!(pattern.parse("010909T1:46:40.250"), Some((micros, None)));
    }
}
