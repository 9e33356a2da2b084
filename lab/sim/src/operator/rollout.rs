//! Canary rollouts in the operator simulation: rollout policies, user responses and faulty versions.

use fastrand::Rng;
use serde_json::{Value, json};

/// Images of this version never run.
pub(super) const BROKEN: &str = "broken";

/// Suffix of versions that fail one in five requests. If such a version leads, requests to every member fail.
pub(super) const FAULTY_SUFFIX: &str = "-errs";

/// The canary analysis period that simulated users configure.
pub(super) const ANALYSE_SECONDS: i64 = 10;

/// Whether a version is faulty.
pub(super) fn is_bad(version: &str) -> bool {
    version == BROKEN || version.ends_with(FAULTY_SUFFIX)
}

/// A process's request counters since it started.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestStats {
    pub requests: u64,
    pub errors: u64,
}

impl RequestStats {
    /// Adds 200 ms of traffic, which is equal for all members.
    pub fn add_traffic(&mut self, returns_errors: bool) {
        self.requests += 10;
        self.errors += if returns_errors { 2 } else { 0 };
    }
}

/// The rollout policy that a simulated user configures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Policy {
    /// A rolling update that stops at a member that does not come up.
    Never,
    /// No `spec.rollout`: a rolling update with automatic rollback if a member does not come up.
    Automatic,
    /// A canary with analysis.
    Analysed,
    /// A canary with analysis, followed by a pause for the user.
    Paused,
}

impl Policy {
    pub fn any(rng: &mut Rng) -> Self {
        let all = [Self::Never, Self::Automatic, Self::Analysed, Self::Paused];
        all[rng.usize(..all.len())]
    }

    /// Writes the policy into a spec.
    pub fn write_to(self, spec: &mut Value) {
        let step = json!({ "members": 1, "analyseSeconds": ANALYSE_SECONDS, "pause": self == Policy::Paused });
        match self {
            Policy::Never => spec["rollout"] = json!({ "rollback": "Never" }),
            Policy::Automatic => {}
            Policy::Analysed | Policy::Paused => {
                spec["rollout"] = json!({ "steps": [step, { "members": 2 }] });
            }
        }
    }

    /// Whether the policy analyses a canary.
    pub fn analyses(self) -> bool {
        matches!(self, Policy::Analysed | Policy::Paused)
    }
}

/// A user's response to a paused or rolled back rollout, with its counter name. The user promotes a good version, and
/// retries one that was rolled back because its members crashed. A bad version is aborted if its requests fail, and
/// retried if the analysis was inconclusive. If the operator offers no abort, the user edits the spec instead.
pub(super) fn user_response(
    status: &Value,
    version: &str,
    aborts: bool,
) -> Option<(&'static str, String)> {
    let progress = &status["rollout"]["progress"];
    let message = progress["message"].as_str().unwrap_or_default();
    let (word, what) = match (progress["phase"].as_str()?, is_bad(version)) {
        ("Paused", _) if aborts => ("abort", "rollout aborted"),
        ("Paused", false) => ("promote", "rollout promoted"),
        ("Paused", true) if !message.contains("`abort`") => return None,
        ("Paused", true) if message.contains("requests fail") => ("abort", "rollout aborted"),
        ("Paused", true) | ("RolledBack", false) => ("retry", "rollout retried"),
        _ => return None,
    };
    let since = progress["since"].as_str().unwrap_or_default();
    Some((what, format!("{word} {since}")))
}
