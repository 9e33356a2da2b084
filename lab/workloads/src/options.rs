//! Refuses the options that a workload does not have.

use anyhow::{Result, ensure};
use quorate_lab_plan::Workload;

use crate::config::Config;

const MAX_KEYS: u64 = 1000;

/// Fails if any other option is set. Every workload has `timeout`.
pub(crate) fn allow_only(config: &Config, allowed: &[&str]) -> Result<()> {
    let Workload {
        name,
        keys,
        reads,
        writes,
        routing,
        tolerance,
        deletes,
        timeout,
    } = &config.workload;
    for (option, is_set) in [
        ("keys", keys.is_some()),
        ("reads", reads.is_some()),
        ("writes", writes.is_some()),
        ("routing", routing.is_some()),
        ("tolerance", tolerance.is_some()),
        ("deletes", *deletes),
    ] {
        ensure!(
            !is_set || allowed.contains(&option),
            "{option}: `{name}` on {} has no such option",
            config.system
        );
    }
    ensure!(
        keys.is_none_or(|keys| (1..=MAX_KEYS).contains(&keys)),
        "keys: must be from 1 to {MAX_KEYS}"
    );
    ensure!(!timeout.is_zero(), "timeout: must be positive");
    Ok(())
}
