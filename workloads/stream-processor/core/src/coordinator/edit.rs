//! Applies an edit of the job: keeps compatible state, refuses other scripts, and resets.

use quorate_stream_sql::{Plan, compare, compile_with};
use quorate_wire::stream_processor::Job;

use crate::config::Config;
use crate::group_set::GroupSet;
use crate::metadata::{Checkpoint, Metadata, Segment};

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
    match check(if resets { "" } else { &old.sql }, &job.sql, config) {
        Ok(plan) => {
            next.refusal = None;
            if resets {
                clear_state(&mut next, current.checkpoint.epoch + 1);
            }
            assign_slots(&mut next, &plan);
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
fn check(old: &str, new: &str, config: &Config) -> Result<Plan, String> {
    let compile = |sql: &str| match sql.trim() {
        "" => Ok(None),
        _ => compile_with(sql, config.mode)
            .map(Some)
            .map_err(|error| error.to_string()),
    };
    let conflicts = match (compile(old)?, compile(new)?) {
        (None, new) => return Ok(new.unwrap_or(Plan { nodes: Vec::new() })),
        (Some(_), None) => "it is empty".into(),
        (Some(old), Some(new)) => {
            let compatibility = compare(&old, &new);
            if compatibility.is_compatible() {
                return Ok(new);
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
fn assign_slots(metadata: &mut Metadata, plan: &Plan) {
    let old = std::mem::take(&mut metadata.slots);
    for node in plan.nodes.iter().filter(|node| node.is_stateful()) {
        let slot = old.get(&node.fingerprint).copied().unwrap_or_else(|| {
            metadata.last_slot += 1;
            metadata.last_slot
        });
        metadata.slots.insert(node.fingerprint, slot);
    }
}
