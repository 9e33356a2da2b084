//! Calendar functions. Timestamps are microseconds in UTC.

use quorate_stream_sql::time::{civil_from_days, days_from_civil, days_in_month};
use quorate_stream_sql::{Function as F, TimeUnit, Value};

use super::int;

pub(super) const SECOND: i64 = 1_000_000;
pub(super) const MINUTE: i64 = 60 * SECOND;
pub(super) const HOUR: i64 = 60 * MINUTE;
pub(super) const DAY: i64 = 24 * HOUR;
/// More months than the range of timestamps has.
const MAX_MONTHS: i64 = 12_000_000;

pub(super) fn call(function: F, values: &[&Value]) -> Value {
    let time = int(values[0]);
    Value::Int(match function {
        F::AddMonths => add_months(time, int(values[1]).clamp(-MAX_MONTHS, MAX_MONTHS)),
        F::MonthsBetween => months_between(time, int(values[1])),
        F::Extract(unit) => extract(time, unit),
        F::FloorTime(unit) => boundary(time, unit, 0),
        F::CeilTime(unit) => boundary(time.saturating_sub(1), unit, 1),
        _ => unreachable!("{function:?} is not a calendar function"),
    })
}

/// Drops the fractional digits beyond `precision`.
pub(super) fn truncate(time: i64, precision: u8) -> i64 {
    time.saturating_sub(time.rem_euclid(10i64.pow(6u8.saturating_sub(precision).into())))
}

/// Months since the year 0, and the day of the month.
fn month_and_day(time: i64) -> (i64, i64) {
    let (year, month, day) = civil_from_days(time.div_euclid(DAY));
    (year * 12 + month - 1, day)
}

fn midnight(months: i64, day: i64) -> i64 {
    let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
    days_from_civil(year, month, day.min(days_in_month(year, month))).saturating_mul(DAY)
}

fn add_months(time: i64, count: i64) -> i64 {
    let (months, day) = month_and_day(time);
    midnight(months + count, day).saturating_add(time.rem_euclid(DAY))
}

fn months_between(from: i64, to: i64) -> i64 {
    if to < from {
        return -months_between(to, from);
    }
    let months = month_and_day(to).0 - month_and_day(from).0;
    months - i64::from(add_months(from, months) > to)
}

fn extract(time: i64, unit: TimeUnit) -> i64 {
    let days = time.div_euclid(DAY);
    let (year, month, day) = civil_from_days(days);
    match unit {
        TimeUnit::Year => year,
        TimeUnit::Quarter => (month + 2) / 3,
        TimeUnit::Month => month,
        TimeUnit::Week => {
            // An ISO week belongs to the year of its Thursday. Day 0 was a Thursday.
            let thursday = days + 3 - (days + 3).rem_euclid(7);
            (thursday - days_from_civil(civil_from_days(thursday).0, 1, 1)) / 7 + 1
        }
        TimeUnit::Day => day,
        TimeUnit::DayOfWeek => (days + 4).rem_euclid(7) + 1,
        TimeUnit::DayOfYear => days - days_from_civil(year, 1, 1) + 1,
        TimeUnit::Hour => time.rem_euclid(DAY) / HOUR,
        TimeUnit::Minute => time.rem_euclid(HOUR) / MINUTE,
        TimeUnit::Second => time.rem_euclid(MINUTE) / SECOND,
    }
}

/// The start of the unit that is `ahead` units after the one that contains `time`.
fn boundary(time: i64, unit: TimeUnit, ahead: i64) -> i64 {
    let step = |value: i64, length: i64| (value.div_euclid(length) + ahead).saturating_mul(length);
    let months = |length| midnight(step(month_and_day(time).0, length), 1);
    match unit {
        TimeUnit::Year => months(12),
        TimeUnit::Quarter => months(3),
        TimeUnit::Month => months(1),
        TimeUnit::Day => step(time, DAY),
        TimeUnit::Hour => step(time, HOUR),
        TimeUnit::Minute => step(time, MINUTE),
        TimeUnit::Second => step(time, SECOND),
        TimeUnit::Week | TimeUnit::DayOfWeek | TimeUnit::DayOfYear => {
            unreachable!("only for EXTRACT")
        }
    }
}
