//! A resource's availability and latency SLOs, with their Prometheus recording rules and burn-rate alerts.

use quorate_api as api;

use super::burn_rate::{BurnRate, SHORTEST_WINDOW, burn_rates, decimal, prom_duration};
use super::class::{Indicator, RequestClass};
use super::rules::{Alert, Labels, Record, Severity, annotations};
use super::series::{MetricTarget, Series, format_series};
use super::status_alert::DOWN;

pub(super) const REQUESTS: &str = "quorate:requests:rate5m";
pub(super) const FAILURES: &str = "quorate:failures:rate5m";
/// The share of the last five minutes in which the resource was down, less the share of failed requests.
const DOWNTIME: &str = "quorate:downtime:ratio5m";
pub(super) const BUDGET: &str = "quorate:budget_left:ratio";
pub(super) const TARGET: &str = "quorate:slo_target:ratio";

/// Query for each resource's remaining error budget, of its worst objective, by `kind`, `namespace` and `name`.
pub const BUDGETS_LEFT: &str = "min by (kind, namespace, name) (quorate:budget_left:ratio)";
/// Query for the resources with a firing burn-rate page.
pub const BUDGETS_BURNING: &str = "count by (kind, namespace, name) (ALERTS{alertstate=\"firing\",severity=\"page\",\
    alertname=~\"QuorateRequestsFail|QuorateRequestsSlow\"})";

/// One objective of a resource.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Objective {
    /// The labels of its recorded series.
    pub(super) labels: Labels,
    /// How many of 100,000 requests may fail.
    pub allowed_failures: u32,
    /// The name of its alerts.
    pub(super) alert: &'static str,
    /// Describes a miss, for messages.
    pub violation: String,
    pub(super) requests: Series,
    pub(super) failures: Failures,
}

/// How members count failures.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Failures {
    /// A counter of the failures.
    Counted(Series),
    /// A counter of the successes. All other requests are failures.
    AllBut(Series),
}

impl Objective {
    /// Both objectives of a class.
    pub(super) fn of(class: &RequestClass, slo: &api::Slo, target: &MetricTarget) -> [Self; 2] {
        let own = slo.classes.get(class.name);
        let availability = own.and_then(|own| own.availability.as_ref());
        let latency = own.and_then(|own| own.latency.as_ref());
        let within = own.and_then(|own| own.within_ms).unwrap_or(slo.within_ms);
        let step = decimal(class.seconds.bucket_for(within), 9);
        let labels = |objective: &str| {
            let mut labels = target.labels();
            labels.insert("class".into(), class.name.into());
            labels.insert("objective".into(), objective.into());
            labels
        };
        let buckets = class.seconds.series.part("bucket");
        // Exporters and Prometheus versions differ in how they write a whole number.
        let padded = format!("{step}.0");
        let bounds: &[&str] = if step.contains('.') {
            &[&step]
        } else {
            &[&step, &padded]
        };
        [
            Self {
                labels: labels("availability"),
                allowed_failures: availability.unwrap_or(&slo.availability).error_budget(),
                alert: "QuorateRequestsFail",
                violation: format!("too many {} requests fail", class.name),
                requests: class.all.clone(),
                failures: Failures::Counted(class.failed.clone()),
            },
            Self {
                labels: labels("latency"),
                allowed_failures: latency.unwrap_or(&slo.latency).error_budget(),
                alert: "QuorateRequestsSlow",
                violation: format!("too many {} requests take more than {step} s", class.name),
                requests: class.seconds.series.part("count"),
                failures: Failures::AllBut(buckets.with("le", bounds)),
            },
        ]
    }

    pub(super) fn of_indicator(
        indicator: &Indicator,
        slo: &api::Slo,
        target: &MetricTarget,
    ) -> Self {
        let own = slo.classes.get(indicator.name);
        let share = own.and_then(|own| own.latency.as_ref());
        let mut labels = target.labels();
        labels.insert("class".into(), indicator.name.into());
        labels.insert("objective".into(), "compliance".into());
        Self {
            labels,
            allowed_failures: share.unwrap_or(&slo.latency).error_budget(),
            alert: indicator.alert,
            violation: indicator.violation.into(),
            requests: indicator.checks.clone(),
            failures: Failures::Counted(indicator.violations.clone()),
        }
    }

    /// Whether it covers all requests of its class. A latency objective covers only timed ones.
    pub(crate) fn covers_all_requests(&self) -> bool {
        matches!(self.failures, Failures::Counted(_))
    }

    /// The request and failure rates, summed over members. All other rules build on these.
    pub(super) fn rates(&self, target: &MetricTarget) -> [Record; 2] {
        let rate = |series: &Series| series.rate(SHORTEST_WINDOW, target);
        let record = |record: &str, expr| Record {
            record: record.into(),
            expr,
            labels: self.labels.clone(),
        };
        [
            record(REQUESTS, rate(&self.requests)),
            // A counter has no series before its first increment.
            record(
                FAILURES,
                format!("{} or vector(0)", self.failures_by(&rate)),
            ),
        ]
    }

    /// Records [`DOWNTIME`] for an availability objective. Requests that reach no pod are not
    /// counted, so the time stands in for them. Failures that were counted are not charged twice.
    pub(super) fn downtime(&self, target: &MetricTarget) -> Option<Record> {
        let down = format_series(DOWN, &target.labels());
        let window = prom_duration(SHORTEST_WINDOW);
        let failed = self.failed_share();
        self.is_availability().then(|| Record {
            record: DOWNTIME.into(),
            expr: format!(
                "max(avg_over_time({down}[{window}]))\n- (sum({failed}) or vector(0)) > 0"
            ),
            labels: self.labels.clone(),
        })
    }

    pub(super) fn is_availability(&self) -> bool {
        self.labels["objective"] == "availability"
    }

    /// The share of failed requests in the shortest window.
    fn failed_share(&self) -> String {
        let (requests, failures) = (self.recorded(REQUESTS), self.recorded(FAILURES));
        format!("{failures} / ({requests} > 0)")
    }

    /// Adds the downtime in the range `time`, or the current one, to a share of failed requests.
    /// Either may be absent.
    fn with_downtime(&self, failed: String, time: Option<&str>) -> String {
        if !self.is_availability() {
            return failed;
        }
        let downtime = self.recorded(DOWNTIME);
        // The failures have a sample for every evaluation, and the downtime only when there is some.
        let failures = self.recorded(FAILURES);
        let downtime = match time {
            Some(time) => {
                format!("sum_over_time({downtime}[{time}]) / count_over_time({failures}[{time}])")
            }
            None => downtime,
        };
        // The inner sum drops the labels, so `or` keeps both sides.
        format!("clamp_max(sum({failed}\nor sum({downtime})), 1)")
    }

    /// The error ratio over a window. It is a ratio of sums, so that quiet hours weigh little.
    pub(super) fn ratio(&self, seconds: u32) -> Record {
        let (requests, failures) = (self.recorded(REQUESTS), self.recorded(FAILURES));
        let expr = if seconds == SHORTEST_WINDOW {
            self.with_downtime(self.failed_share(), None)
        } else {
            let time = prom_duration(seconds);
            self.with_downtime(over(&requests, &failures, &time), Some(&time))
        };
        Record {
            record: ratio(seconds),
            expr,
            labels: self.labels.clone(),
        }
    }

    /// The objective's target as a constant series. Dashboards compute burn rates from it.
    pub(super) fn target(&self) -> Record {
        let target = 100_000_u64.saturating_sub(self.allowed_failures.into());
        Record {
            record: TARGET.into(),
            expr: format!("vector({})", decimal(target, 5)),
            labels: self.labels.clone(),
        }
    }

    /// The remaining error budget: 1 at first, negative when overspent.
    pub(super) fn budget(&self, days: i64) -> Record {
        let (requests, failures) = (self.recorded(REQUESTS), self.recorded(FAILURES));
        let time = format!("{days}d");
        let failed = format!("{} or 0 * {requests}", over(&requests, &failures, &time));
        let failed = self.with_downtime(failed, Some(&time));
        let may_fail = decimal(self.allowed_failures.into(), 5);
        Record {
            record: BUDGET.into(),
            expr: format!("1 - ({failed}) / {may_fail}"),
            labels: self.labels.clone(),
        }
    }

    /// Its alert of one severity, which fires at either of that severity's burn rates.
    pub(super) fn alert(&self, severity: Severity, slo: &api::Slo, target: &MetricTarget) -> Alert {
        let [fast, slow] = burn_rates(severity);
        let burns = |burn: BurnRate| {
            let failed = self.failures_by(&|series| series.increase(burn.long, target));
            format!(
                "({}\nand {}\nand on() {failed} >= {})",
                self.exceeds(burn, burn.long),
                self.exceeds(burn, burn.short),
                slo.min_failures
            )
        };
        let mut expr = format!("{}\nor {}", burns(fast), burns(slow));
        if severity == Severity::Page {
            expr = format!("({expr})\nunless on() {}", self.aftermath(slow, target));
        }
        let days = slo.window_days;
        let summary = format!(
            "{}: {}. At this rate, the {days}-day error budget lasts at most {}",
            target.display_name(),
            self.violation,
            slow.time_to_exhaustion(days)
        );
        let mut labels = target.alert_labels();
        labels.extend(self.labels.clone());
        labels.extend([severity.label()]);
        Alert {
            alert: self.alert,
            expr,
            lasting: None,
            labels,
            annotations: annotations(self.alert, summary),
        }
    }

    /// A query that has a result if the error ratio over a window is above this burn rate.
    fn exceeds(&self, burn: BurnRate, seconds: u32) -> String {
        let share = burn.error_ratio(self.allowed_failures);
        format!("{} > {share}", self.recorded(&ratio(seconds)))
    }

    /// A query that has a result while the short windows still hold an outage whose own page has
    /// resolved. That page no longer inhibits this one, which would be a second for the same outage.
    fn aftermath(&self, slow: BurnRate, target: &MetricTarget) -> String {
        let cause = target.firing("severity=\"page\",objective=\"\"");
        let within = |seconds: u32| {
            let time = prom_duration(seconds + 60);
            format!("max_over_time({cause}[{time}])")
        };
        format!(
            "(({}\n  or on() ({}\n    unless on() {}))\n  unless on() {cause})",
            within(SHORTEST_WINDOW),
            within(SHORTEST_WINDOW + slow.short),
            self.exceeds(slow, SHORTEST_WINDOW)
        )
    }

    /// The selector of one of its recorded series.
    pub(super) fn recorded(&self, metric: &str) -> String {
        format_series(metric, &self.labels)
    }

    /// A query that applies `function` to the failures. `range` is the suffix of the selector, such as `[5m]`.
    pub(super) fn failed(&self, function: &str, range: &str, target: &MetricTarget) -> String {
        let sum = |series: &Series| format!("sum({function}({}{range}))", series.selector(target));
        self.failures_by(&sum)
    }

    /// A query for the failures, from one that sums a series.
    pub(super) fn failures_by(&self, sum: &dyn Fn(&Series) -> String) -> String {
        match &self.failures {
            Failures::Counted(failed) => sum(failed),
            Failures::AllBut(others) => format!("{} - {}", sum(&self.requests), sum(others)),
        }
    }
}

/// The name of the recorded error ratio for a window.
pub(super) fn ratio(seconds: u32) -> String {
    format!("quorate:failures:ratio{}", prom_duration(seconds))
}

fn over(requests: &str, failures: &str, time: &str) -> String {
    format!("sum_over_time({failures}[{time}]) / (sum_over_time({requests}[{time}]) > 0)")
}
