//! Isolation levels of transactions, by cycles in Adya's dependency graph (1999).
//!
//! `list_append` and `rw_register` derive the dependencies that the reads prove, and `cycles`
//! looks for the cycles that a level forbids. Where the reads leave the order of writes open,
//! `version_order` searches for an order without such a cycle.

mod analysis;
mod cycles;
mod dag;
mod isolation;
mod list_append;
mod rw_register;
mod steps;
mod version_order;

use anyhow::Result;
use quorate_history::{CheckResult, History};

pub(crate) use self::isolation::Isolation;
use crate::budget::Meter;
use crate::select::{MAX_ANOMALIES, count};

pub(crate) fn check(
    name: &str,
    isolation: Isolation,
    history: &History,
    meter: &Meter,
) -> Result<CheckResult> {
    let mut analysis = if steps::has_registers(history) {
        rw_register::analyze(history, isolation, meter)?
    } else {
        list_append::analyze(history, isolation, meter)?
    };
    let mut anomalies = std::mem::take(&mut analysis.anomalies);
    anomalies.truncate(MAX_ANOMALIES);
    anomalies.extend(cycles::find(history, isolation, &analysis.graph, meter));
    if isolation == Isolation::StrictSerializable && anomalies.is_empty() {
        analysis.add_real_time(history);
        anomalies = cycles::find(history, isolation, &analysis.graph, meter);
    }
    // `cycles::find` alone does not decide snapshot isolation, even if all writes are ordered.
    let needs_search = isolation == Isolation::Snapshot || !analysis.unordered.is_empty();
    if needs_search && anomalies.is_empty() {
        anomalies.extend(version_order::refute(history, isolation, &analysis, meter)?);
    }
    let committed = analysis.is_committed.iter().filter(|&&it| it).count();
    let summary = format!(
        "{} on {}",
        count(committed, "committed transaction"),
        count(analysis.keys, "key")
    );
    Ok(CheckResult::new(name, summary, anomalies))
}
