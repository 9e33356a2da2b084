//! A resource's availability and latency SLOs, with their Prometheus recording rules and burn-rate alerts.

use quorate_api as api;

use super::burn_rate::{BURN_RATES, BurnRate, SHORTEST_WINDOW, decimal, prom_duration};
use super::class::{Indicator, RequestClass};
use super::rules::{Alert, Labels, Record, annotations};
use super::series::{MetricTarget, Series, format_series};

pub(super) const REQUESTS: &str = "quorate:requests:rate5m";
pub(super) const FAILURES: &str = "quorate:failures:rate5m";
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

    /// The error ratio over a window. It is a ratio of sums, so that quiet hours weigh little.
    pub(super) fn ratio(&self, seconds: u32) -> Record {
        let (requests, failures) = (self.recorded(REQUESTS), self.recorded(FAILURES));
        let expr = if seconds == SHORTEST_WINDOW {
            format!("{failures} / ({requests} > 0)")
        } else {
            over(&requests, &failures, &prom_duration(seconds))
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
        let failed = over(&requests, &failures, &format!("{days}d"));
        let may_fail = decimal(self.allowed_failures.into(), 5);
        Record {
            record: BUDGET.into(),
            expr: format!("1 - ({failed} or 0 * {requests}) / {may_fail}"),
            labels: self.labels.clone(),
        }
    }

    /// The alert for one burn rate.
    pub(super) fn alert(&self, burn: BurnRate, slo: &api::Slo, target: &MetricTarget) -> Alert {
        let share = burn.error_ratio(self.allowed_failures);
        let above = |seconds| format!("{} > {share}", self.recorded(&ratio(seconds)));
        let failed = self.failures_by(&|series| series.increase(burn.long, target));
        let (days, min_failures) = (slo.window_days, slo.min_failures);
        let summary = format!(
            "{}: {}. At this rate, the {days}-day error budget lasts at most {}",
            target.display_name(),
            self.violation,
            burn.time_to_exhaustion(days)
        );
        let mut labels = self.labels.clone();
        labels.extend([
            burn.severity.label(),
            ("window".into(), prom_duration(burn.long)),
        ]);
        Alert {
            alert: self.alert,
            expr: format!(
                "{}\nand {}\nand on() {failed} >= {min_failures}",
                above(burn.long),
                above(burn.short)
            ),
            lasting: None,
            labels,
            annotations: annotations(self.alert, summary),
        }
    }

    /// Its alerts, fastest burn rate first.
    pub(super) fn alerts(&self, slo: &api::Slo, target: &MetricTarget) -> [(BurnRate, Alert); 4] {
        BURN_RATES.map(|burn| (burn, self.alert(burn, slo, target)))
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
