//! Upgrades by steps, as both worlds of the operator have them: what users say of them, and versions that answer badly.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::operator::nodes::BROKEN;

/// How the names of versions end that answer one of five requests with an error, whoever was asked if they lead.
pub(crate) const ERRS: &str = "-errs";

/// For how long users have a version analysed.
pub(crate) const ANALYSE_SECONDS: i64 = 10;

/// Whether a version does not do.
pub(crate) fn is_bad(version: &str) -> bool {
    version == BROKEN || version.ends_with(ERRS)
}

/// What a process has answered since it started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Answered {
    pub requests: u64,
    pub errors: u64,
}

impl Answered {
    /// That of 200 ms, in which everybody is asked as much.
    pub fn more(&mut self, errs: bool) {
        self.requests += 10;
        self.errors += if errs { 2 } else { 0 };
    }
}

/// How members come to another version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Policy {
    /// Nothing is said of it.
    None,
    /// One after another; one that does not come up with it takes it back.
    Automatic,
    /// One is analysed first.
    Analysed,
    /// One is analysed first, and then the user looks at it.
    Paused,
}

impl Policy {
    pub fn any(rng: &mut Rng) -> Self {
        let all = [Self::None, Self::Automatic, Self::Analysed, Self::Paused];
        all[rng.usize(..all.len())]
    }

    /// Says it in a spec.
    pub fn say(self, spec: &mut Value) {
        let step = json!({ "members": 1, "analyseSeconds": ANALYSE_SECONDS, "pause": self == Policy::Paused });
        match self {
            Policy::None => {}
            Policy::Automatic => spec["rollout"] = json!({ "rollback": "Automatic" }),
            Policy::Analysed | Policy::Paused => {
                spec["rollout"] = json!({ "steps": [step, { "members": 2 }] });
            }
        }
    }

    /// Whether it finds out what a version answers.
    pub fn analyses(self) -> bool {
        matches!(self, Policy::Analysed | Policy::Paused)
    }
}

/// What a user says who is asked: what cannot be judged is judged again, unless all fail with it, and so is a good version that
/// was taken back since its members fell. With the name under which that is counted.
pub(crate) fn answer(status: &Value, version: &str) -> Option<(&'static str, String)> {
    let progress = &status["rollout"]["progress"];
    let fails = || {
        let words = progress["message"].as_str();
        words.is_some_and(|words| words.contains("requests fail"))
    };
    let (word, what) = match (progress["phase"].as_str()?, is_bad(version)) {
        ("Paused", false) => ("promote", "rollout promoted"),
        ("Paused", true) if fails() => ("abort", "rollout given up"),
        ("Paused", true) | ("RolledBack", false) => ("retry", "rollout tried again"),
        _ => return None,
    };
    let since = progress["since"].as_str().unwrap_or_default();
    Some((what, format!("{word} {since}")))
}
