//! Whether a node exited without a fault that explains it.

use anyhow::Result;
use quorate_faults::{CrashCause, MemberCrash};
use quorate_history::{Anomaly, CheckResult};
use quorate_lab_plan::{FaultAction, Plan};

const NAME: &str = "crashes";

/// Checks the crashes of a resource's members.
pub(super) fn check(plan: &Plan, crashes: Result<Vec<MemberCrash>>) -> CheckResult {
    let crashes = match crashes {
        Ok(crashes) => crashes,
        Err(error) => return CheckResult::unknown(NAME, format!("{error:#}")),
    };
    let may_fail = plan.actions().iter().any(causes_fatal_errors);
    let is_explained = |crash: &&MemberCrash| may_fail && crash.cause == CrashCause::FatalError;
    let unexplained = crashes.iter().filter(|crash| !is_explained(crash));
    let mut result = of_exits(unexplained.map(ToString::to_string).collect());
    let explained = crashes.iter().filter(is_explained).count();
    if explained > 0 {
        result.summary += &format!("; exits with an error that a fault explains: {explained}");
    }
    result
}

/// The result for these descriptions of exits, none of which a fault explains.
pub(super) fn of_exits(exits: Vec<String>) -> CheckResult {
    let summary = match exits.len() {
        0 => "no node crashed".to_owned(),
        count => format!("exits that no fault explains: {count}"),
    };
    let anomalies = exits.into_iter().map(|it| Anomaly::new("crash", it, []));
    CheckResult::new(NAME, summary, anomalies.collect())
}

/// Whether a correct member may respond to this fault by exiting with an error.
fn causes_fatal_errors(action: &FaultAction) -> bool {
    matches!(
        action,
        FaultAction::DiskError { .. }
            | FaultAction::DiskFull
            | FaultAction::DiskCorrupt { .. }
            // The image may be one that cannot open the data.
            | FaultAction::Upgrade { image: Some(_) }
    )
}

#[cfg(test)]
mod tests {
    use quorate_history::Verdict;

    use super::*;

    fn verdict(nemesis: &str, exit_codes: &[i64]) -> Verdict {
        let plan = format!("{{target: Any, workload: register, nemeses: [{nemesis}]}}");
        let crashes = exit_codes.iter().map(|&exit_code| MemberCrash {
            namespace: "default".into(),
            pod: "lab-0".into(),
            exit_code,
            cause: CrashCause::of(exit_code).unwrap(),
            message: String::new(),
        });
        check(&Plan::parse(&plan).unwrap(), Ok(crashes.collect())).verdict
    }

    #[test]
    fn only_a_disk_fault_excuses_an_error_and_nothing_excuses_a_panic() {
        assert_eq!(verdict("kill", &[]), Verdict::Valid);
        assert_eq!(verdict("kill", &[70]), Verdict::Invalid);
        assert_eq!(verdict("kill", &[101]), Verdict::Invalid);
        assert_eq!(verdict("disk-full", &[70]), Verdict::Valid);
        assert_eq!(verdict("disk-full", &[70, 101]), Verdict::Invalid);
    }
}
