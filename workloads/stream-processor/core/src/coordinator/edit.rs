//! Applies an edit of the job: keeps compatible state, refuses other scripts, and resets.

use std::collections::BTreeMap;

use quorate_stream_sql::{EditHistory, Plan, compare, compile_accepted};
use quorate_wire::stream_processor::Job;

use crate::config::Config;
use crate::group_set::GroupSet;
use crate::metadata::{Checkpoint, Metadata, Segment};

/// A script that can run on the existing state.
#[derive(Default)]
struct Accepted {
    /// As compiled. Absent for an empty script.
    plan: Option<Plan>,
    history: EditHistory,
    /// See [`quorate_stream_sql::Compatibility::predecessors`].
    predecessors: BTreeMap<u64, Option<u64>>,
}

/// The metadata with `requested` as its job. Applying the same job again changes nothing.
pub(super) fn apply(current: &Metadata, requested: &Job, config: &Config) -> Metadata {
    let (old, mut job, mut next) = (current.parse_job(), requested.clone(), current.clone());
    if current.is_configured && job.generation < old.generation {
        return next;
    }
    if current.version == 0 {
        next.cluster_id = config.incarnation;
    }
    if current.job.is_empty() {
        clear_state(&mut next, 0);
    }
    if job.reset.is_empty() {
        job.reset.clone_from(&old.reset);
    }
    // The first job after a restore must not discard the savepoint.
    let resets = current.is_configured && job.reset != old.reset;
    match check(
        if resets { "" } else { &old.sql },
        &job.sql,
        &current.parse_edit_history(),
        config,
    ) {
        Ok(accepted) => {
            next.refusal = None;
            if resets {
                clear_state(&mut next, current.checkpoint.epoch + 1);
            }
            assign_slots(&mut next, &accepted);
            if !current.slots.values().all(|slot| next.uses_slot(*slot)) {
                next.obsolete_before = current.checkpoint.epoch + 1;
            }
            next.edit_history.clear();
            if accepted.history != EditHistory::default() {
                next.edit_history =
                    serde_json::to_string(&accepted.history).expect("a history is valid JSON");
            }
        }
        Err(refusal) => {
            next.refusal = Some(refusal);
            job.sql.clone_from(&old.sql);
            if resets {
                job.reset.clone_from(&old.reset);
            }
        }
    }
    next.is_configured = true;
    next.job = serde_json::to_string(&job).expect("a job is valid JSON");
    if needs_restart(&old, job) {
        next.assignment.owners.clear();
        next.barrier = None;
    }
    next
}

fn needs_restart(old: &Job, new: Job) -> bool {
    let Job {
        generation,
        replicas,
        checkpoint_interval_ms,
        standby_copies,
        ..
    } = *old;
    *old != Job {
        generation,
        replicas,
        checkpoint_interval_ms,
        standby_copies,
        ..new
    }
}

/// The plan of the script `new`, if it can use the state of `old`.
fn check(old: &str, new: &str, history: &EditHistory, config: &Config) -> Result<Accepted, String> {
    let compile = |sql: &str| match sql.trim() {
        "" => Ok(None),
        _ => compile_accepted(sql, config.mode)
            .map(Some)
            .map_err(|error| error.to_string()),
    };
    let conflicts = match (compile(old)?, compile(new)?) {
        (None, plan) => {
            return Ok(Accepted {
                plan,
                ..Accepted::default()
            });
        }
        (Some(_), None) => "it is empty".into(),
        (Some(old), Some(new)) => {
            let compatibility = compare(&old, &new);
            if compatibility.is_compatible() {
                let next = history.after(&old, &new, &compatibility);
                return Ok(Accepted {
                    plan: Some(new),
                    history: next,
                    predecessors: history.predecessors(&compatibility),
                });
            }
            compatibility.conflicts.join("; ")
        }
    };
    Err(format!(
        "the edited script cannot use the existing state ({conflicts}). The previous script still \
         runs. Revert the edit, or change spec.reset to discard the state"
    ))
}

/// Replaces the checkpoint with an empty one. Its new epoch makes every local copy stale.
fn clear_state(metadata: &mut Metadata, epoch: u64) {
    metadata.checkpoint = Checkpoint {
        epoch,
        ..Checkpoint::default()
    };
    metadata.segments = vec![Segment {
        epoch,
        is_base: true,
        groups: GroupSet::ALL,
        ..Segment::default()
    }];
}

/// Gives each new node an unused slot, so a node that is removed and added again starts empty.
fn assign_slots(metadata: &mut Metadata, accepted: &Accepted) {
    let old = std::mem::take(&mut metadata.slots);
    let Some(plan) = &accepted.plan else {
        return;
    };
    let plan = accepted.history.apply(plan);
    for node in plan.nodes.iter().filter(|node| node.is_stateful()) {
        // A node that the history adds is in neither compiled plan, and keeps its fingerprint.
        let predecessor = accepted
            .predecessors
            .get(&node.fingerprint)
            .copied()
            .unwrap_or(Some(node.fingerprint));
        let slot = predecessor
            .and_then(|it| old.get(&it))
            .copied()
            .unwrap_or_else(|| {
                metadata.last_slot += 1;
                metadata.last_slot
            });
        metadata.slots.insert(node.fingerprint, slot);
    }
}
