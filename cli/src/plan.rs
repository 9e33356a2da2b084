//! `quorate plan`: a dry run that shows how objects would change, and which pods the operator would start, restart or remove.

use quorate_dry_run::{DryRunResult, ObjectDiff};
use quorate_kind_clients::table::printable;
use quorate_local::{INSECURE_VARIABLE, predict_creation, resource_types, with_insecure_defaults};
use quorate_operations::plan::{action_line, final_line, predict};
use quorate_resource_client::{ClientError, ResourceClient};
use serde_json::Value;

use crate::args::PlanArgs;
use crate::manifest::{self, label};
use crate::output::print_line;

pub(crate) async fn plan(client: Option<&ResourceClient>, args: &PlanArgs) -> anyhow::Result<()> {
    let (documents, mut tally) = manifest::read(&args.files)?.warn().tallied(0);
    for document in &documents {
        let label = label(document);
        match plan_document(client, document).await {
            Ok((result, note)) => {
                print_line(format!("{label}{note}"));
                let resource_type = resource_types().of_object(document);
                let lines = match resource_type.and_then(|it| it.custom) {
                    Some(kind) if kind.has_members() => lines(&result, args.whole),
                    Some(_) => application_lines(&result, args.whole),
                    None => object_lines(&result, args.whole),
                };
                print_line(printable(&lines.join("\n")));
                for warning in &result.warnings {
                    eprintln!("Warning: {}", printable(warning));
                }
            }
            Err(error)
                if error
                    .downcast_ref()
                    .is_some_and(ClientError::is_host_failure) =>
            {
                return Err(error);
            }
            Err(error) => tally.record_error(format!("{label}: {error}")),
        }
    }
    tally.finish("planned")
}

/// Plans against Kubernetes or the running `up`, or against an empty state if there is neither.
async fn plan_document(
    client: Option<&ResourceClient>,
    document: &Value,
) -> anyhow::Result<(DryRunResult, &'static str)> {
    let note = " (no `quorate up` is running: everything is new; use -k for Kubernetes)";
    let Some(client) = client else {
        return Ok((predict_on_empty_host(document)?, note));
    };
    match predict(client, document).await {
        Err(error) if matches!(error.downcast_ref(), Some(ClientError::NotRunning(_))) => {
            let document = client.with_default_namespace(document)?;
            Ok((predict_on_empty_host(&document)?, note))
        }
        result => Ok((result?, "")),
    }
}

/// What an `up` that is started from this environment would do.
fn predict_on_empty_host(document: &Value) -> anyhow::Result<DryRunResult> {
    if std::env::var(INSECURE_VARIABLE).is_ok_and(|it| it == "true") {
        let resource_type = resource_types().writable_type(document)?;
        return Ok(predict_creation(&with_insecure_defaults(
            resource_type,
            document,
            None,
        ))?);
    }
    Ok(predict_creation(document)?)
}

fn object_lines(result: &DryRunResult, whole: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if !result.fields.is_empty() {
        lines.push("  fields:".to_owned());
        lines.extend(result.fields.iter().map(|field| format!("    {field}")));
    }
    lines.push("  objects:".to_owned());
    for changed in &result.objects {
        lines.extend(object_diff(changed, whole));
    }
    if result.objects.is_empty() {
        lines.push("    unchanged".to_owned());
    }
    lines
}

fn application_lines(result: &DryRunResult, whole: bool) -> Vec<String> {
    let mut lines = object_lines(result, whole);
    lines.extend(
        result
            .actions
            .iter()
            .map(|it| format!("  {}", action_line(it))),
    );
    lines.push(format!("  {}", result.final_state.message));
    lines
}

fn lines(result: &DryRunResult, whole: bool) -> Vec<String> {
    let mut lines = object_lines(result, whole);
    lines.push("  members:".to_owned());
    let action_lines = result
        .actions
        .iter()
        .map(|act| format!("    {}", action_line(act)));
    lines.extend(action_lines);
    if result.actions.is_empty() {
        lines.push("    unchanged".to_owned());
    }
    lines.push(format!("  {}", final_line(&result.final_state)));
    lines
}

fn object_diff(changed: &ObjectDiff, whole: bool) -> Vec<String> {
    let ObjectDiff {
        object,
        is_new,
        lines,
    } = changed;
    let mut reported = match is_new {
        true => vec![format!("    {object} is created")],
        false => vec![format!("    {object} changes")],
    };
    if whole || !is_new {
        reported.extend(lines.lines().map(|line| format!("      {line}")));
    }
    reported
}

#[cfg(test)]
mod tests {
    use quorate_dry_run::{ActionKind, FinalState, PlannedAction};

    use super::*;

    #[test]
    fn a_plan_lists_changes_restarts_and_refusals() {
        let act = |operation, to: Option<&str>, why: &str| PlannedAction {
            kind: operation,
            target: to.map(str::to_owned),
            reason: why.to_owned(),
        };
        let changed = |object: &str, is_new| ObjectDiff {
            object: object.to_owned(),
            is_new,
            lines: "-a\n+b\n".to_owned(),
        };
        let result = DryRunResult {
            fields: vec!["image a -> b".to_owned()],
            warnings: Vec::new(),
            objects: vec![changed("Service a", true), changed("StatefulSet a", false)],
            actions: vec![
                act(
                    ActionKind::Restart,
                    Some("a-1"),
                    "a-1 gets the new revision",
                ),
                act(
                    ActionKind::Refuse("NoLeader".into()),
                    None,
                    "no leader is known",
                ),
            ],
            final_state: FinalState {
                is_ready: false,
                message: "no leader is known".to_owned(),
            },
        };
        let reported = lines(&result, false).join("\n");
        let expected = "  fields:
    image a -> b
  objects:
    Service a is created
    StatefulSet a changes
      -a
      +b
  members:
    a-1 restarts: a-1 gets the new revision
      refused by NoLeader: no leader is known
  then it is blocked before it matches the spec: no leader is known";
        assert_eq!(reported, expected);
        assert_eq!(lines(&result, true).len(), 13);
    }
}
