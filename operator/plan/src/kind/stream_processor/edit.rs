//! What an edit of the spec does to the job's state.

use quorate_api::stream_processor::{AcceptedJob, StreamProcessor, StreamProcessorSpec};
use quorate_stream_sql::{Mode, compare, compile, compile_accepted};

use crate::Invalid;

pub(super) fn accepted(resource: &StreamProcessor) -> Option<&AcceptedJob> {
    resource.status.as_ref()?.accepted.as_ref()
}

/// The record of this spec. It keeps a removed `reset`, so that restoring the field resets nothing.
pub(super) fn record(resource: &StreamProcessor) -> AcceptedJob {
    let spec = &resource.spec;
    let earlier = accepted(resource).filter(|_| spec.reset.is_empty());
    AcceptedJob {
        sql: spec.sql.clone(),
        reset: earlier.map_or(&spec.reset, |it| &it.reset).clone(),
        commit_log: spec.commit_log.as_ref().map(|it| it.name.clone()),
    }
}

/// Describes the effect on the state of the accepted job. `None` if the script stays as it is.
/// `spec.sql` must be valid or empty.
pub(super) fn check(
    accepted: Option<&AcceptedJob>,
    spec: &StreamProcessorSpec,
) -> Result<Option<String>, Invalid> {
    let Some(old) = accepted.filter(|old| !old.sql.trim().is_empty()) else {
        return Ok((!spec.sql.trim().is_empty()).then(|| "starting the job".into()));
    };
    if resets(old, spec) {
        return Ok(Some(
            "resetting the job: all state and source offsets are discarded".into(),
        ));
    }
    let refuse = |field: &str, cause: &str| Invalid {
        field: field.into(),
        message: format!(
            "the edit is incompatible with the job's state: {cause}. Revert it, or set spec.reset to a new value to \
             discard all state and source offsets"
        ),
    };
    if old
        .commit_log
        .as_ref()
        .zip(spec.commit_log.as_ref())
        .is_some_and(|(old, new)| *old != new.name)
    {
        return Err(refuse(
            "spec.commitLog.name",
            "the offsets belong to another CommitLog",
        ));
    }
    if old.sql == spec.sql {
        return Ok(None);
    }
    let old = compile_accepted(&old.sql, Mode::Resource).map_err(|error| {
        refuse(
            "spec.sql",
            &format!("this version cannot plan the running script ({error})"),
        )
    })?;
    let new = compile(&spec.sql).map_err(|_| refuse("spec.sql", "it removes the script"))?;
    let compatibility = compare(&old, &new);
    if !compatibility.is_compatible() {
        return Err(refuse("spec.sql", &compatibility.conflicts.join("; ")));
    }
    // An event keeps only the first KiB, so the least important part comes last.
    let listed = |label: &str, nodes: Vec<String>| {
        (!nodes.is_empty()).then(|| format!("{label}: {}", nodes.join(", ")))
    };
    let mut parts = vec!["the edit is compatible with the job's state".to_owned()];
    parts.extend(listed("discarded", compatibility.dropped));
    parts.extend(compatibility.notes);
    parts.extend(listed("new", compatibility.added));
    parts.extend(listed("kept", compatibility.kept));
    Ok(Some(parts.join("; ")))
}

/// Whether the spec has a new value of `reset`.
pub(super) fn resets(accepted: &AcceptedJob, spec: &StreamProcessorSpec) -> bool {
    !spec.reset.is_empty() && spec.reset != accepted.reset
}
