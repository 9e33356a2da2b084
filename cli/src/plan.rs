//! `quorate plan`: a dry run that shows object diffs and member actions.

use quorate_local::{Act, Changed, Control, ControlError, Doing, Forecast, from_nothing, sorts};
use serde_json::Value;

use crate::args::PlanArgs;
use crate::manifest::{self, label};

pub(crate) async fn plan(control: Option<&Control>, args: &PlanArgs) -> anyhow::Result<()> {
    let (documents, mut tally) = manifest::read(&args.files)?.warn().tallied(0);
    for document in &documents {
        let label = label(document);
        match told(control, document).await {
            Ok((forecast, beside)) => {
                println!("{label}{beside}");
                let sort = sorts().of_object(document);
                let lines = match sort.is_some_and(|sort| sort.custom.is_some()) {
                    true => lines(&forecast, args.whole),
                    false => object_lines(&forecast, args.whole),
                };
                println!("{}", lines.join("\n"));
            }
            Err(error) => tally.fault(format!("{label}: {error}")),
        }
    }
    tally.end("planned")
}

/// Plans against the running `up`, or against an empty state if there is none.
async fn told(
    control: Option<&Control>,
    document: &Value,
) -> Result<(Forecast, &'static str), ControlError> {
    if let Some(control) = control {
        match control.forecast(document).await {
            Err(ControlError::NothingRuns(_)) => {}
            told => return Ok((told?, "")),
        }
    }
    let beside = " (no `quorate up` is running: everything is new)";
    Ok((from_nothing(document)?, beside))
}

fn object_lines(forecast: &Forecast, whole: bool) -> Vec<String> {
    let mut lines = vec!["  objects:".to_owned()];
    for changed in &forecast.objects {
        lines.extend(of_object(changed, whole));
    }
    if forecast.objects.is_empty() {
        lines.push("    unchanged".to_owned());
    }
    lines
}

fn lines(forecast: &Forecast, whole: bool) -> Vec<String> {
    let mut lines = object_lines(forecast, whole);
    lines.push("  members:".to_owned());
    let acts = forecast
        .acts
        .iter()
        .map(|act| format!("    {}", of_act(act)));
    lines.extend(acts);
    if forecast.acts.is_empty() {
        lines.push("    unchanged".to_owned());
    }
    let ending = &forecast.ending;
    let then = if ending.is_ready {
        "then it is ready"
    } else {
        "then it is blocked before it matches the spec"
    };
    lines.push(format!("  {then}: {}", ending.message));
    lines
}

fn of_object(changed: &Changed, whole: bool) -> Vec<String> {
    let Changed {
        object,
        is_new,
        lines,
    } = changed;
    let mut told = match is_new {
        true => vec![format!("    {object} is created")],
        false => vec![format!("    {object} changes")],
    };
    if whole || !is_new {
        told.extend(lines.lines().map(|line| format!("      {line}")));
    }
    told
}

fn of_act(act: &Act) -> String {
    let (to, why) = (act.to.as_deref().unwrap_or_default(), &act.why);
    match &act.doing {
        Doing::Start => format!("{to} starts: {why}"),
        Doing::Restart => format!("{to} restarts: {why}"),
        Doing::Leave => format!("{to} leaves: {why}"),
        Doing::Act(name) => format!("{to}, {name}: {why}"),
        Doing::Refuse(predicate) => format!("  refused by {predicate}: {why}"),
        Doing::Ask => format!("the rollout pauses until you promote it: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use quorate_local::Ending;

    use super::*;

    #[test]
    fn a_plan_says_what_changes_who_restarts_and_what_is_refused() {
        let act = |doing, to: Option<&str>, why: &str| Act {
            doing,
            to: to.map(str::to_owned),
            why: why.to_owned(),
        };
        let changed = |object: &str, is_new| Changed {
            object: object.to_owned(),
            is_new,
            lines: "-a\n+b\n".to_owned(),
        };
        let forecast = Forecast {
            objects: vec![changed("Service a", true), changed("StatefulSet a", false)],
            acts: vec![
                act(Doing::Restart, Some("a-1"), "a-1 gets the new revision"),
                act(Doing::Refuse("NoLeader".into()), None, "nobody leads"),
            ],
            ending: Ending {
                is_ready: false,
                message: "nobody leads".to_owned(),
            },
        };
        let told = lines(&forecast, false).join("\n");
        let expected = "  objects:
    Service a is created
    StatefulSet a changes
      -a
      +b
  members:
    a-1 restarts: a-1 gets the new revision
      refused by NoLeader: nobody leads
  then it is blocked before it matches the spec: nobody leads";
        assert_eq!(told, expected);
        assert_eq!(lines(&forecast, true).len(), 11);
    }
}
