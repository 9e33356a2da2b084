//! The object that runs the pods of a WebApp, with its autoscaler and disruption budget. It is a
//! Deployment, an Argo Rollout, or under `quorate up` a StatefulSet, whose pods keep their addresses.

use quorate_api::web_app::{CanaryStep, Rollout, Strategy};
use serde_json::{Value, json};

use super::validate::{APP, ValidWebApp, object};
use super::{monitoring, startup, surge};
use crate::common::inherited::annotate;
use crate::slo::AnalysisSettings;
use crate::{Argo, INSTANCE_ID, Object, Observed};

/// Annotation of the workload: a digest of the spec fields that its template was built from.
pub(super) const REVISION: &str = "quorate.dev/revision";

/// The default of `progressDeadlineSeconds`. It covers scheduling and the image pull.
const PROGRESS_DEADLINE_SECONDS: i64 = 600;

const DEFAULT_STEPS: [CanaryStep; 1] = [CanaryStep {
    weight: 25,
    pause: false,
}];

pub(super) fn kind(app: &ValidWebApp) -> &'static str {
    match app.rollout() {
        Some(_) => "Rollout",
        None if app.is_local() => "StatefulSet",
        None => "Deployment",
    }
}

fn is_workload(object: &Object) -> bool {
    matches!(object.kind(), "Deployment" | "Rollout")
}

/// The live workload of the wanted kind, or else the one that it will replace, or else null.
pub(super) fn live(app: &ValidWebApp, observed: &Observed) -> Value {
    if app.is_local() {
        return json!(observed.stateful_sets.values().next());
    }
    let all = observed.objects.iter().filter(|it| is_workload(it));
    json!(all.max_by_key(|it| it.kind() == kind(app)))
}

/// The workload, after the AnalysisTemplate that it names and before its autoscaler.
pub(super) fn objects(
    app: &ValidWebApp,
    template: &Value,
    revision: &str,
    live: &Value,
    observed: &Observed,
) -> Vec<Object> {
    let (mut metadata, mut objects) = (app.meta(), Vec::new());

    let mut spec = json!({
        "replicas": replicas(app, live),
        "selector": { "matchLabels": app.owner.selector(APP) },
        "template": template,
    });
    if app.is_local() {
        spec["replicas"] = json!(surge::replicas(app.spec.replicas, template, observed));
        spec["podManagementPolicy"] = json!("Parallel");
        spec["serviceName"] = json!(metadata.name);
        spec["updateStrategy"] =
            json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": 0 } });
    } else if let Some(rollout) = app.rollout() {
        let Argo::Available {
            prometheus,
            instance,
            ..
        } = &observed.argo
        else {
            unreachable!("a rollout without Argo Rollouts is refused");
        };
        let analysis = monitoring::slo(app).analysis_template(&AnalysisSettings {
            seconds: rollout.analyse_seconds.unsigned_abs(),
            // The user's own scrape job is taken to be as slow as the analysis allows.
            scrape_seconds: app
                .scrape_seconds()
                .unwrap_or(rollout.analyse_seconds.unsigned_abs() / 3),
            min_requests: rollout.min_requests,
            has_all_traffic: rollout.strategy == Strategy::BlueGreen,
            prometheus,
        });
        // A controller with an instance ID sees only the Rollouts and templates with that label.
        let label = instance.clone().map(|id| (INSTANCE_ID.to_owned(), id));
        metadata.labels.get_or_insert_default().extend(label);
        objects.push(object("AnalysisTemplate", metadata.clone(), analysis));
        spec["strategy"] = strategy(rollout, &app.owner.base_name());
        // Pods that never become ready reach no analysis.
        spec["progressDeadlineAbort"] = json!(true);
        spec["progressDeadlineSeconds"] = json!(progress_deadline_seconds(app));
        spec["rollbackWindow"] = json!({ "revisions": 1 });
    } else {
        spec["strategy"] = json!({ "type": "RollingUpdate", "rollingUpdate": surge() });
        spec["progressDeadlineSeconds"] = json!(progress_deadline_seconds(app));
    }
    annotate(&mut metadata, [(REVISION.into(), revision.into())]);
    objects.push(object(kind(app), metadata, spec));
    objects.extend(autoscaler(app));
    objects
}

/// With autoscaling, the operator repeats the live count until the autoscaler has taken the field
/// over. Omitting it earlier would reset it to 1.
fn replicas(app: &ValidWebApp, live: &Value) -> Option<i64> {
    let Some(autoscaling) = app.autoscaling() else {
        return Some(app.spec.replicas.into());
    };
    // An autoscaler ignores a workload without replicas.
    let Some(current) = live["spec"]["replicas"].as_i64().filter(|count| *count > 0) else {
        return Some(
            app.spec
                .replicas
                .clamp(autoscaling.min_replicas, autoscaling.max_replicas)
                .into(),
        );
    };
    let mut managers = live["metadata"]["managedFields"]
        .as_array()
        .into_iter()
        .flatten();
    let is_ours = managers.any(|entry| {
        entry["manager"]
            .as_str()
            .is_some_and(|name| name.starts_with("quorate/"))
            && entry["fieldsV1"]["f:spec"]["f:replicas"].is_object()
    });
    (is_ours || live["kind"] != kind(app)).then_some(current)
}

/// Argo Rollouts exempts a canary's analysis from the deadline, but not a blue-green one.
fn progress_deadline_seconds(app: &ValidWebApp) -> i64 {
    let blue_green = app
        .rollout()
        .filter(|it| it.strategy == Strategy::BlueGreen);
    let analysis = blue_green.map_or(0, |it| i64::from(it.analyse_seconds));
    // Each interval begins when the last measurement has ended, so a run takes a little longer.
    PROGRESS_DEADLINE_SECONDS + startup::allowed_seconds(&app.spec) + analysis + analysis / 10
}

/// An old pod stops only after its replacement is ready.
fn surge() -> Value {
    json!({ "maxUnavailable": 0, "maxSurge": "25%" })
}

fn strategy(rollout: &Rollout, name: &str) -> Value {
    let analysis = json!({
        "templates": [{ "templateName": name }],
        "args": [{ "name": "hash", "valueFrom": { "podTemplateHashValue": "Latest" } }],
    });
    if rollout.strategy == Strategy::BlueGreen {
        // Before the switch, the new pods have no requests to analyse.
        return json!({ "blueGreen": { "activeService": name, "postPromotionAnalysis": analysis } });
    }
    let specified = if rollout.steps.is_empty() {
        &DEFAULT_STEPS
    } else {
        &rollout.steps[..]
    };
    let mut steps = Vec::new();
    for step in specified {
        steps.extend([
            json!({ "setWeight": step.weight }),
            json!({ "analysis": analysis }),
        ]);
        steps.extend(step.pause.then(|| json!({ "pause": {} })));
    }
    let mut canary = surge();
    canary["steps"] = json!(steps);
    json!({ "canary": canary })
}

fn autoscaler(app: &ValidWebApp) -> Option<Object> {
    let autoscaling = app.autoscaling()?;
    let cpu = app.cpu_target().map(|percent| {
        let target = json!({ "type": "Utilization", "averageUtilization": percent });
        json!({ "type": "Resource", "resource": { "name": "cpu", "target": target } })
    });
    let metrics = cpu
        .into_iter()
        .chain(autoscaling.metrics.iter().map(|it| json!(it)));
    let api_version = app.rollout().map_or("apps/v1", |_| "argoproj.io/v1alpha1");
    let spec = json!({
        "scaleTargetRef": { "apiVersion": api_version, "kind": kind(app), "name": app.owner.base_name() },
        "minReplicas": autoscaling.min_replicas,
        "maxReplicas": autoscaling.max_replicas,
        "metrics": Vec::from_iter(metrics),
    });
    Some(object("HorizontalPodAutoscaler", app.meta(), spec))
}

/// The percentage is rounded up, so even a single pod never blocks a drain.
pub(super) fn disruption_budget(app: &ValidWebApp) -> Object {
    let spec = json!({
        "maxUnavailable": "25%",
        "selector": { "matchLabels": app.owner.selector(APP) },
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
    });
    object("PodDisruptionBudget", app.meta(), spec)
}
