//! Formats durations for people.

use std::time::Duration;

#[derive(Clone, Copy)]
struct Unit {
    seconds: u64,
    /// As in kubectl.
    letter: char,
    symbol: &'static str,
    plural: &'static str,
}

const fn unit(seconds: u64, letter: char, symbol: &'static str, plural: &'static str) -> Unit {
    Unit {
        seconds,
        letter,
        symbol,
        plural,
    }
}

const SECOND: Unit = unit(1, 's', "s", "seconds");
const UNITS: [Unit; 4] = [
    unit(86_400, 'd', "d", "days"),
    unit(3_600, 'h', "h", "hours"),
    unit(60, 'm', "min", "minutes"),
    SECOND,
];

/// Rounds down to the largest unit that fits twice.
fn round_down(duration: Duration) -> (u64, Unit) {
    let seconds = duration.as_secs();
    let unit = UNITS.into_iter().find(|it| seconds >= 2 * it.seconds);
    let unit = unit.unwrap_or(SECOND);
    (seconds / unit.seconds, unit)
}

/// As in kubectl's AGE column: `59s`, `10m`, `22d`.
pub fn compact(duration: Duration) -> String {
    let (count, unit) = round_down(duration);
    format!("{count}{}", unit.letter)
}

/// For a sentence: `59 seconds`, `10 minutes`, `22 days`.
pub fn in_words(duration: Duration) -> String {
    let (count, unit) = round_down(duration);
    format!("{count} {}", unit.plural)
}

/// For a status: `250 ms`, `59.0 s`, `10 min`, `22 d`.
pub fn approximate(duration: Duration) -> String {
    match duration.as_secs() {
        0 => format!("{} ms", duration.as_millis()),
        1..120 => format!("{:.1} s", duration.as_secs_f64()),
        _ => {
            let (count, unit) = round_down(duration);
            format!("{count} {}", unit.symbol)
        }
    }
}

/// For a measurement, with about three significant digits: `80 µs`, `2.5 ms`, `600.0 s`.
pub fn precise(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    match duration.as_micros() {
        micros @ ..1_000 => format!("{micros} µs"),
        1_000..100_000 => format!("{:.1} ms", seconds * 1e3),
        100_000..1_000_000 => format!("{} ms", duration.as_millis()),
        1_000_000..10_000_000 => format!("{seconds:.2} s"),
        _ => format!("{seconds:.1} s"),
    }
}

/// For a setting, in the largest unit that needs no rounding: `1500 ms`, `90 s`, `-1 h`.
pub fn exact(millis: i64) -> String {
    let length = |unit: &Unit| unit.seconds.cast_signed() * 1000;
    match UNITS
        .iter()
        .find(|it| millis != 0 && millis % length(it) == 0)
    {
        Some(unit) => format!("{} {}", millis / length(unit), unit.symbol),
        None => format!("{millis} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_used_once_it_fits_twice() {
        for (millis, expected) in [
            (250, ["0s", "0 seconds", "250 ms"]),
            (119_500, ["119s", "119 seconds", "119.5 s"]),
            (120_000, ["2m", "2 minutes", "2 min"]),
            (7_199_000, ["119m", "119 minutes", "119 min"]),
            (172_799_000, ["47h", "47 hours", "47 h"]),
            (172_800_000, ["2d", "2 days", "2 d"]),
        ] {
            let duration = Duration::from_millis(millis);
            let found = [compact(duration), in_words(duration), approximate(duration)];
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_measurement_keeps_three_digits() {
        assert_eq!(
            [80, 2_500, 250_400, 1_234_000].map(|it| precise(Duration::from_micros(it))),
            ["80 µs", "2.5 ms", "250 ms", "1.23 s"]
        );
    }

    #[test]
    fn a_setting_is_not_rounded() {
        assert_eq!(
            [0, 1_500, 90_000, -3_600_000, 86_400_000].map(exact),
            ["0 ms", "1500 ms", "90 s", "-1 h", "1 d"]
        );
    }
}
