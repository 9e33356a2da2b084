//! Renders the RateLimiter settings into the configuration file that the operator mounts into each pod.

use std::fmt::Write as _;

use quorate_api::RateLimiterMode;
use quorate_wire::rate_limiter::{LIMITS, RuleSet};

use super::ValidRateLimiter;
use crate::pool::LiveFile;

/// The kind-specific lines.
pub(super) fn lines(valid: &ValidRateLimiter) -> String {
    let mut file = format!("responseHeaders: {}\n", valid.response_headers);
    if valid.mode == RateLimiterMode::Cluster {
        file += "mode: Cluster\n";
    }
    let numbers = serde_json::to_value(&*valid.limits).unwrap_or_default();
    for limit in LIMITS {
        let _ = writeln!(file, "{}: {}", limit.key(), numbers[limit.key()]);
    }
    file
}

/// The rules, which members reload at run time.
pub(super) fn rules(valid: &ValidRateLimiter) -> LiveFile {
    let rules = RuleSet {
        version: valid.generation,
        rules: valid.rules.to_vec(),
        backpressure: (*valid.backpressure).clone(),
    };
    LiveFile {
        name: "rules.json",
        variable: "QUORATE_RULES_FILE",
        content: serde_json::to_string(&rules).unwrap_or_default(),
    }
}
