//! Checks the `expect` section of a plan.

use std::time::Duration;

use quorate_history::{CheckResult, History, Verdict};
use quorate_lab_plan::{Expect, duration};
use quorate_lab_report::Statistics;

/// One result for each limit that is set.
pub(super) fn check(expect: &Expect, history: &History) -> Vec<CheckResult> {
    let Statistics { total, faults, .. } = Statistics::of(history);
    let mut results = Vec::new();
    if let Some(limit) = expect.max_errors {
        let summary = format!("{} errors; the limit is {limit}", total.errors);
        results.push(result("maxErrors", total.errors <= limit, summary));
    }
    if let Some((limit, share)) = expect.min_availability.zip(total.availability()) {
        let summary = format!("{:.2}% were served; the limit is {limit}%", share * 100.0);
        results.push(result("minAvailability", share >= limit / 100.0, summary));
    }
    if let Some(limit) = expect.max_outage {
        results.push(at_most("maxOutage", total.longest_outage, limit));
    }
    if let Some(limit) = expect.max_write_outage {
        results.push(at_most("maxWriteOutage", total.longest_write_outage, limit));
    }
    if let Some(limit) = expect.max_recovery {
        let load = history
            .operations
            .iter()
            .filter(|operation| !operation.is_final);
        let end = load.map(|operation| operation.returned).max().unwrap_or(0);
        // A recovery that was not observed took at least until the load ended.
        let times = faults.iter().zip(&history.faults).map(|(impact, fault)| {
            impact
                .recovery
                .unwrap_or(Duration::from_micros(end.saturating_sub(fault.ended)))
        });
        let mut result = at_most("maxRecovery", times.max().unwrap_or(Duration::ZERO), limit);
        if result.verdict == Verdict::Valid && faults.iter().any(|impact| impact.recovery.is_none())
        {
            result = CheckResult::unknown(
                result.checker,
                "the load ended before every node had recovered",
            );
        }
        results.push(result);
    }
    results
}

fn at_most(field: &str, longest: Duration, limit: Duration) -> CheckResult {
    let summary = format!(
        "the longest took {longest:.2?}; the limit is {}",
        duration::format(limit)
    );
    result(field, longest <= limit, summary)
}

fn result(field: &str, holds: bool, summary: String) -> CheckResult {
    CheckResult {
        verdict: if holds {
            Verdict::Valid
        } else {
            Verdict::Invalid
        },
        ..CheckResult::new(format!("expect.{field}"), summary, Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use quorate_history::{FaultRecord, Operation};
    use quorate_lab_plan::Plan;

    use super::*;

    #[test]
    fn each_limit_decides_the_verdict() {
        // One write per millisecond. They fail from 10 to 20 ms, and the fault ends at 15 ms.
        let write = |ms: u64| {
            let write = Operation::new(0, "write", "k", ms)
                .on("a")
                .during(ms * 1000, ms * 1000 + 900);
            if (10..20).contains(&ms) {
                write.info("timeout")
            } else {
                write.ok(())
            }
        };
        let history = History {
            operations: (0..100).map(write).collect(),
            faults: vec![FaultRecord {
                started: 10_000,
                ended: 15_000,
                ..FaultRecord::default()
            }],
        };
        for (field, met, exceeded) in [
            ("maxErrors", "10", "9"),
            ("minAvailability", "90", "90.1"),
            ("maxOutage", "12ms", "9ms"),
            ("maxWriteOutage", "12ms", "9ms"),
            ("maxRecovery", "7ms", "4ms"),
        ] {
            let verdicts = [met, exceeded].map(|limit| {
                let plan = format!(
                    "{{target: Any, workload: set, nemeses: [kill], expect: {{{field}: {limit}}}}}"
                );
                Verdict::of(&check(&Plan::parse(&plan).unwrap().expect, &history))
            });
            assert_eq!(verdicts, [Verdict::Valid, Verdict::Invalid], "{field}");
        }
    }
}
