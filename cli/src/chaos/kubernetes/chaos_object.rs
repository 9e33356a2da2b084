//! `quorate -k chaos run`: turns an experiment into a Chaos Mesh object that ends by itself.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use quorate_faults::kubernetes::{API_VERSION, Experiment, is_kill, limit_duration, unique_name};
use quorate_plan::is_dns_subdomain;
use serde_json::{Value, json};

use crate::chaos::expected::Expectations;
use crate::chaos::experiment::{PodSelection, kind_of, parse_duration, victims};

/// The kinds that select pods, and the field that holds their spec in a step of a Workflow.
const FAULT_KINDS: [(&str, &str); 7] = [
    ("PodChaos", "podChaos"),
    ("NetworkChaos", "networkChaos"),
    ("IOChaos", "ioChaos"),
    ("TimeChaos", "timeChaos"),
    ("StressChaos", "stressChaos"),
    ("DNSChaos", "dnsChaos"),
    ("HTTPChaos", "httpChaos"),
];
const CONTROL_STEPS: [&str; 5] = ["Serial", "Parallel", "Suspend", "StatusCheck", "Task"];

/// The object to create: one fault, or a Workflow of them.
#[derive(Debug)]
pub(in crate::chaos) struct ChaosObject {
    pub experiment: Experiment,
    pub faults: Vec<Fault>,
    /// How long the fault is held: zero for a kill, and the deadline for a Workflow.
    pub duration: Duration,
    pub expected: Expectations,
}

#[derive(Debug)]
pub(in crate::chaos) struct Fault {
    /// The name of its step in a Workflow.
    pub step: Option<String>,
    pub kind: &'static str,
    pub victims: PodSelection,
}

impl ChaosObject {
    /// Parses a document whose namespaces are resolved. `seconds` overrides its duration.
    pub fn read(mut document: Value, seconds: Option<u64>) -> anyhow::Result<Self> {
        let (kind, spec) = (kind_of(&document)?, &document["spec"]);
        let (faults, duration);
        if kind == "Workflow" {
            ensure!(
                seconds.is_none(),
                "--seconds does not apply to a Workflow: edit the deadlines of its steps"
            );
            (faults, duration) = workflow(spec)?;
        } else {
            faults = vec![Fault::read(None, fault_kind(kind)?.0, spec).context("spec")?];
            duration = fault_duration(spec, seconds)?;
            limit_duration(&mut document["spec"], duration);
        }
        let metadata = &document["metadata"];
        let namespace = metadata["namespace"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        let prefix = metadata["name"]
            .as_str()
            .or(metadata["generateName"].as_str());
        let name = unique_name(prefix.unwrap_or("quorate"));
        for (field, value) in [("name", &name), ("namespace", &namespace)] {
            ensure!(
                is_dns_subdomain(value),
                "metadata.{field}: use lowercase letters, digits and hyphens"
            );
        }
        let steps = faults.iter().filter(|fault| fault.step.is_some());
        let experiment = Experiment {
            // An exported experiment has a status, which would count as this run's.
            document: json!({
                "apiVersion": API_VERSION, "kind": document["kind"], "spec": document["spec"],
                "metadata": {
                    "name": name, "namespace": namespace,
                    "labels": metadata["labels"], "annotations": metadata["annotations"],
                },
            }),
            child_kinds: steps.map(|fault| fault.kind).collect(),
        };
        Ok(Self {
            experiment,
            faults,
            duration,
            expected: Expectations::of(&document)?,
        })
    }
}

impl Fault {
    fn read(step: Option<&str>, kind: &'static str, spec: &Value) -> anyhow::Result<Self> {
        ensure!(
            spec["remoteCluster"].is_null(),
            "remoteCluster is not supported: select that cluster with --context"
        );
        Ok(Self {
            step: step.map(str::to_owned),
            kind,
            victims: victims(&mut spec.as_object().cloned().unwrap_or_default())?,
        })
    }
}

fn fault_kind(kind: &str) -> anyhow::Result<(&'static str, &'static str)> {
    ensure!(
        kind != "Schedule",
        "a Schedule never ends, so it has no result: install it with `kubectl apply`"
    );
    FAULT_KINDS
        .into_iter()
        .find(|it| it.0 == kind)
        .with_context(|| {
            let kinds = FAULT_KINDS.map(|it| it.0).join(", ");
            format!("kind `{kind}` is not supported; use {kinds} or a Workflow of them")
        })
}

fn fault_duration(spec: &Value, seconds: Option<u64>) -> anyhow::Result<Duration> {
    match (seconds, spec["duration"].as_str()) {
        _ if is_kill(spec) => Ok(Duration::ZERO),
        (Some(seconds), _) => Ok(Duration::from_secs(seconds)),
        (None, Some(text)) => parse_duration(text).context("spec.duration"),
        (None, None) => bail!("spec.duration is missing: set it or pass --seconds"),
    }
}

/// A Workflow's faults and its deadline.
fn workflow(spec: &Value) -> anyhow::Result<(Vec<Fault>, Duration)> {
    let (mut faults, mut deadline) = (Vec::new(), None);
    for step in spec["templates"].as_array().into_iter().flatten() {
        let text = |field: &str| step[field].as_str().unwrap_or_default();
        let name = text("name");
        if spec["entry"] == name {
            deadline = step["deadline"].as_str();
        }
        if !CONTROL_STEPS.contains(&text("templateType")) {
            let fault = fault_kind(text("templateType"))
                .and_then(|(kind, field)| Fault::read(Some(name), kind, &step[field]));
            faults.push(fault.with_context(|| format!("step {name}"))?);
        }
    }
    ensure!(
        !faults.is_empty(),
        "no step of the Workflow injects a fault"
    );
    let deadline = deadline.context("the Workflow's entry step needs a deadline, which ends its faults if this command is killed")?;
    Ok((faults, parse_duration(deadline).context("deadline")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shipped_experiment_but_a_schedule_runs_and_ends_by_itself() {
        let folders = std::fs::read_dir("../chaos-mesh").unwrap();
        let folders: Vec<_> = folders.map(|folder| folder.unwrap().path()).collect();
        let documents = crate::manifest::read(&folders).unwrap().documents;
        assert!(!documents.is_empty());
        for mut document in documents {
            let read = ChaosObject::read(document.clone(), None);
            if document["kind"] == "Schedule" {
                assert!(read.unwrap_err().to_string().contains("never ends"));
                continue;
            }
            if read.unwrap().experiment.is_workflow() {
                document["spec"]["templates"][0]["deadline"].take();
            } else if is_kill(&document["spec"]) {
                continue;
            } else {
                document["spec"]["duration"].take();
                let short = ChaosObject::read(document.clone(), Some(5)).unwrap();
                assert_eq!(short.experiment.document["spec"]["duration"], "65s");
            }
            assert!(ChaosObject::read(document, None).is_err());
        }
    }
}
