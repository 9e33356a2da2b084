//! The edits of a StreamProcessor that discard state.

use quorate_api::{StreamProcessor, StreamProcessorSpec};
use quorate_stream_sql::{Mode, compare, compile, compile_accepted};

use super::edit;
use crate::Impact;

pub(super) fn of(old: &StreamProcessor, new: &StreamProcessorSpec) -> Vec<Impact> {
    let Some(job) = edit::accepted(old).filter(|it| !it.sql.trim().is_empty()) else {
        return Vec::new();
    };
    if edit::resets(job, new) {
        let effect = "all state and source offsets are discarded";
        return vec![Impact::new("spec.reset", effect)];
    }
    let mut found = Vec::new();
    let (before, after) = (old.spec.state_ttl_seconds, new.state_ttl_seconds);
    if let Some(seconds) = after.filter(|it| before.is_none_or(|before| *it < before)) {
        let before = before.map_or("unset".into(), |it| it.to_string());
        let impact = Impact::new("spec.stateTtlSeconds", "older state expires");
        found.push(impact.with_values(before, seconds));
    }
    if job.sql != new.sql {
        found.extend(of_script(&job.sql, before, new).into_iter().flatten());
    }
    found
}

/// `None` if validation refuses the edit.
fn of_script(
    sql: &str,
    ttl_seconds: Option<i64>,
    spec: &StreamProcessorSpec,
) -> Option<Vec<Impact>> {
    let old = compile_accepted(sql, Mode::Resource).ok()?;
    let new = compile(&spec.sql).ok()?;
    let edit = Some(compare(&old, &new)).filter(|it| it.is_compatible())?;
    let dropped = edit.dropped.iter();
    let mut effects = Vec::from_iter(dropped.map(|id| format!("the state of {id} is discarded")));
    for node in &new.nodes {
        let predecessor = edit.predecessors.get(&node.fingerprint).copied().flatten();
        let before = old
            .nodes
            .iter()
            .find(|it| Some(it.fingerprint) == predecessor);
        let mut inputs = before.iter().flat_map(|it| &it.inputs).zip(&node.inputs);
        if inputs.any(|(before, after)| {
            before.state_ttl_ms != after.state_ttl_ms
                && ttl_ms(after.state_ttl_ms, spec.state_ttl_seconds)
                    < ttl_ms(before.state_ttl_ms, ttl_seconds)
        }) {
            effects.push(format!("the state of {} expires sooner", node.id));
        }
    }
    let impacts = effects.into_iter().map(|it| Impact::new("spec.sql", it));
    Some(impacts.collect())
}

/// The script's TTL overrides the spec's, and 0 keeps state forever.
fn ttl_ms(script_ms: Option<i64>, spec_seconds: Option<i64>) -> i64 {
    let ttl = script_ms.or(spec_seconds.map(|it| it.saturating_mul(1000)));
    ttl.filter(|it| *it > 0).unwrap_or(i64::MAX)
}
