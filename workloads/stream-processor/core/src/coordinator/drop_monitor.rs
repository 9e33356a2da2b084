//! Reports a high share of late or undecodable records.
//!
//! Each period is judged alone, so that neither earlier nor later rows dilute a burst. A problem's
//! message rarely changes, because the operator writes the status at every change.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_stream_sql::time::{DEFAULT_PATTERN, Pattern};
use quorate_wire::MemberProblem;
use quorate_wire::stream_processor::{MANY_RECORDS_LATE, MANY_RECORDS_UNDECODABLE};

use crate::message::Report;

/// A period begins with its first record, and ends once it has this length and [`MIN_RECORDS`].
const PERIOD: Duration = Duration::from_secs(30);
const MIN_RECORDS: u64 = 100;
const HIGH_PERCENT: u64 = 10;
/// How long a problem outlasts its last period with a high share.
const HOLD: Duration = Duration::from_mins(10);
/// How often a lasting problem gets new figures.
const REFRESH_INTERVAL: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Default, PartialEq)]
struct Counts {
    input: u64,
    late: u64,
    skipped: u64,
}

/// A period with a high share.
struct Finding {
    dropped: u64,
    /// The figures and their time, for the message.
    figures: String,
    found_at: Duration,
    expires_at: Duration,
}

#[derive(Default)]
pub(super) struct DropMonitor {
    /// Each worker's incarnation and its latest totals, by name.
    totals: BTreeMap<String, (u64, Counts)>,
    period: Counts,
    period_start: Duration,
    late: Option<Finding>,
    skipped: Option<Finding>,
}

impl DropMonitor {
    /// Takes the latest reports of the live workers.
    pub fn observe<'a>(&mut self, reports: impl Iterator<Item = &'a Report>, now: Duration) {
        if self.period == Counts::default() {
            self.period_start = now;
        }
        let mut unix_ms = 0;
        for report in reports {
            unix_ms = unix_ms.max(report.unix_ms);
            self.add(report);
        }
        let period = self.period;
        let is_over = now >= self.period_start + PERIOD && period.input >= MIN_RECORDS;
        if is_over {
            self.period = Counts::default();
        }
        for (finding, dropped) in [
            (&mut self.late, period.late),
            (&mut self.skipped, period.skipped),
        ] {
            finding.take_if(|it| now >= it.expires_at);
            if is_over && dropped * 100 >= period.input * HIGH_PERCENT {
                // A row that several nodes read can be dropped by each.
                let dropped = dropped.min(period.input);
                record(
                    finding,
                    dropped,
                    figures(dropped, period.input, unix_ms),
                    now,
                );
            }
        }
    }

    fn add(&mut self, report: &Report) {
        let new = Counts {
            input: report.input_records.unwrap_or(0),
            late: report.late_records,
            skipped: report.skipped_records,
        };
        let entry = (report.incarnation, new);
        let old = match self.totals.insert(report.name.clone(), entry) {
            Some((incarnation, old)) if incarnation == report.incarnation => old,
            Some(_) => Counts::default(),
            // Its totals may be from long before this coordinator.
            None => new,
        };
        self.period.input += new.input.saturating_sub(old.input);
        self.period.late += new.late.saturating_sub(old.late);
        self.period.skipped += new.skipped.saturating_sub(old.skipped);
    }

    pub fn problems(&self) -> impl Iterator<Item = MemberProblem> {
        let late = self.late.as_ref().map(|it| MemberProblem {
            code: MANY_RECORDS_LATE.into(),
            message: format!(
                "{} were late, so the results lack them. Increase the watermark's delay, or write \
                 the input in the order of its times",
                it.figures
            ),
        });
        let skipped = self.skipped.as_ref().map(|it| MemberProblem {
            code: MANY_RECORDS_UNDECODABLE.into(),
            message: format!(
                "{} were skipped as undecodable. Compare the input with the table's columns and \
                 format; spec.deadLetter keeps such records with their errors",
                it.figures
            ),
        });
        late.into_iter().chain(skipped)
    }
}

fn record(finding: &mut Option<Finding>, dropped: u64, figures: String, now: Duration) {
    let expires_at = now + HOLD;
    match finding {
        // Much larger figures replace them at once: the first period may have had only the start of a burst.
        Some(old) if now < old.found_at + REFRESH_INTERVAL && dropped <= 2 * old.dropped => {
            old.expires_at = expires_at;
        }
        _ => {
            *finding = Some(Finding {
                dropped,
                figures,
                found_at: now,
                expires_at,
            });
        }
    }
}

fn figures(dropped: u64, input: u64, unix_ms: i64) -> String {
    let pattern = Pattern::new(DEFAULT_PATTERN).expect("a valid pattern");
    format!(
        "{dropped} of the last {input} records ({}%) before {} UTC",
        dropped * 100 / input,
        pattern.format(unix_ms / 1000 * 1_000_000)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader, and a worker that drops the late rows.
    struct Fixture {
        monitor: DropMonitor,
        reports: [Report; 2],
        now: Duration,
    }

    impl Fixture {
        fn new() -> Self {
            let reports = ["a", "b"].map(|name| Report {
                name: name.into(),
                input_records: Some(1000),
                late_records: 1000,
                ..Report::default()
            });
            let mut fixture = Self {
                monitor: DropMonitor::default(),
                reports,
                now: Duration::ZERO,
            };
            fixture.run(100, 0, 0);
            fixture
        }

        /// Runs at these rates per second, and returns the distinct messages.
        fn run(&mut self, seconds: u64, input: u64, late: u64) -> Vec<String> {
            let mut messages = Vec::new();
            for _ in 0..seconds {
                self.now += Duration::from_secs(1);
                let [reader, worker] = &mut self.reports;
                reader.input_records = reader.input_records.map(|it| it + input);
                reader.unix_ms += 1000;
                worker.late_records += late;
                self.monitor.observe(self.reports.iter(), self.now);
                messages.extend(self.monitor.problems().map(|it| it.message));
            }
            messages.dedup();
            messages
        }
    }

    #[test]
    fn a_burst_is_reported_whole_for_ten_minutes() {
        let mut fixture = Fixture::new();
        assert!(fixture.run(3, 1200, 800).is_empty());
        let messages = fixture.run(30, 0, 0);
        assert!(
            matches!(&messages[..], [one] if one.starts_with("2400 of the last 3600 records (66%) before 1970-01-01 00:02:11 UTC")),
            "{messages:?}"
        );
        fixture.run(590, 1000, 0);
        assert_eq!(fixture.run(1, 1000, 0), messages);
        fixture.run(10, 1000, 0);
        assert!(fixture.run(1, 1000, 0).is_empty());
    }

    #[test]
    fn a_lasting_problem_stays_and_rarely_changes() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.run(1200, 10, 5).len(), 4);
        assert_eq!(fixture.run(1, 10, 5).len(), 1);
    }

    #[test]
    fn a_low_share_or_a_few_records_are_no_problem() {
        assert!(Fixture::new().run(600, 100, 9).is_empty());
        let mut fixture = Fixture::new();
        assert!(fixture.run(99, 1, 1).is_empty());
        assert_eq!(fixture.run(1, 1, 1).len(), 1);
    }
}
