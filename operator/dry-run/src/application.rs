//! The dry run of an application. Other controllers run its pods, so it only compares the objects
//! of the last applied spec with those of the new one.

use quorate_plan::{AnyKind, Env, Rejected, Stage};
use serde_json::Value;

use crate::changes::{RenderedObjects, diff_objects, render_objects};
use crate::planned_action::{ActionKind, PlannedAction};
use crate::result::{DryRunResult, FinalState};

pub(crate) fn dry_run(
    kind: &dyn AnyKind,
    mut resource: Value,
    env: &Env,
) -> Result<DryRunResult, Rejected> {
    let render = |resource: &Value| -> Result<RenderedObjects, Rejected> {
        Ok(render_objects(
            kind.validate(resource, env)?
                .build(&Stage::default())
                .into_iter(),
        ))
    };
    let mut new = render(&resource)?;
    let is_paused = resource["spec"]["paused"] == true;
    let applied = quorate_plan::applied_spec(&resource).map(serde_json::from_str::<Value>);
    resource["spec"] = applied.and_then(Result::ok).unwrap_or_default();
    // A new resource has no applied spec.
    let old = render(&resource).unwrap_or_default();
    let mut message = "not predicted: what `uses` adds, and whether the new pods start";
    if is_paused {
        (new, message) = (old.clone(), "spec.paused is set");
    }
    let deleted = old
        .keys()
        .filter(|key| !new.contains_key(key))
        .map(|(_, name)| PlannedAction {
            kind: ActionKind::Action("DeleteObject".into()),
            target: Some(name.clone()),
            reason: "the spec no longer needs it".into(),
        });
    Ok(DryRunResult {
        fields: Vec::new(),
        warnings: Vec::new(),
        objects: diff_objects(&old, &new),
        actions: deleted.collect(),
        final_state: FinalState {
            is_ready: !is_paused,
            message: message.into(),
        },
    })
}
