//! Multiwindow, multi-burn-rate alerts, as in the Site Reliability Workbook. The long window shows that the burn is
//! significant, and the short one that it is still going on.

use super::rules::Severity;

const MINUTE: u32 = 60;
const HOUR: u32 = 60 * MINUTE;
const DAY: u32 = 24 * HOUR;

/// The window of the recorded rates, in seconds.
pub(super) const SHORTEST_WINDOW: u32 = 5 * MINUTE;

/// A burn rate threshold with its windows and severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BurnRate {
    /// The burn rate in tenths. At rate 1, the error budget lasts exactly the SLO window.
    pub tenths: u32,
    /// The long window, in seconds.
    pub long: u32,
    /// The short window, in seconds.
    pub short: u32,
    pub severity: Severity,
}

/// From the fastest to the slowest.
pub(super) const BURN_RATES: [BurnRate; 4] = [
    burn(144, HOUR, SHORTEST_WINDOW, Severity::Page),
    burn(60, 6 * HOUR, 30 * MINUTE, Severity::Page),
    burn(30, DAY, 2 * HOUR, Severity::Ticket),
    burn(10, 3 * DAY, 6 * HOUR, Severity::Ticket),
];

/// The faster and the slower burn rate of a severity.
pub(super) fn burn_rates(severity: Severity) -> [BurnRate; 2] {
    let rates = BURN_RATES.into_iter();
    let rates: Vec<_> = rates.filter(|burn| burn.severity == severity).collect();
    rates.try_into().expect("each severity has two burn rates")
}

const fn burn(tenths: u32, long: u32, short: u32, severity: Severity) -> BurnRate {
    BurnRate {
        tenths,
        long,
        short,
        severity,
    }
}

impl BurnRate {
    /// The error ratio at this burn rate, given the allowed failures per 100,000 requests.
    pub fn error_ratio(self, allowed_failures: u32) -> String {
        decimal(u64::from(self.tenths) * u64::from(allowed_failures), 6)
    }

    /// How long an error budget of `days` lasts at this rate, as text.
    pub fn time_to_exhaustion(self, days: i64) -> String {
        match days.saturating_mul(240) / i64::from(self.tenths) {
            hours if hours % 24 == 0 && hours > 48 => format!("{} days", hours / 24),
            hours => format!("{hours} hours"),
        }
    }
}

/// Formats seconds as a Prometheus duration, such as `5m`.
pub(super) fn prom_duration(seconds: u32) -> String {
    let units = [(DAY, "d"), (HOUR, "h"), (MINUTE, "m")];
    let unit = units
        .into_iter()
        .find(|(size, _)| seconds.is_multiple_of(*size));
    let (size, name) = unit.unwrap_or((1, "s"));
    format!("{}{name}", seconds / size)
}

/// Formats `number / 10^tens` exactly, which a float would not.
pub(super) fn decimal(number: u64, tens: u32) -> String {
    let one = 10_u64.pow(tens);
    let width = tens as usize;
    let text = format!("{}.{:0width$}", number / one, number % one);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_exact_and_short() {
        assert_eq!(BURN_RATES[0].error_ratio(100), "0.0144");
        assert_eq!(BURN_RATES[3].error_ratio(1), "0.00001");
        assert_eq!(BURN_RATES[1].error_ratio(5000), "0.3");
        assert_eq!(decimal(1_024_000_000, 9), "1.024");
        assert_eq!(decimal(20_000_000_000, 9), "20");
    }

    #[test]
    fn durations_use_the_largest_unit() {
        let spans = BURN_RATES.map(|burn| (prom_duration(burn.long), prom_duration(burn.short)));
        let expected = [("1h", "5m"), ("6h", "30m"), ("1d", "2h"), ("3d", "6h")];
        assert_eq!(
            spans,
            expected.map(|(long, short)| (long.to_owned(), short.to_owned()))
        );
        let times_to_exhaustion = BURN_RATES.map(|burn| burn.time_to_exhaustion(30));
        assert_eq!(
            times_to_exhaustion,
            ["50 hours", "5 days", "10 days", "30 days"]
        );
    }
}
