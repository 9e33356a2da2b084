//! Follows a Chaos Mesh object until its faults are over, and fails if one was not injected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use quorate_resource_client::{ResourceClient, Watch};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::chaos_object::{ChaosObject, INJECTION_TIMEOUT};
use super::records::{describe, failure, is_injected};
use crate::output::print_line;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Waits for the injection, and then for the fault's duration.
pub(super) async fn follow_fault(
    client: &ResourceClient,
    object: &ChaosObject,
    target: &str,
) -> anyhow::Result<()> {
    let mut watch = client.watch(object.query());
    let Ok(fault) = timeout(INJECTION_TIMEOUT, until(&mut watch, is_injected)).await else {
        let fault = watch.objects().next().cloned().unwrap_or_default();
        return Err(not_injected(client, &fault).await);
    };
    let description = describe(&fault?);
    if object.duration.is_zero() {
        print_line(format!("{target}: {description}"));
        return Ok(());
    }
    let seconds = object.duration.as_secs();
    print_line(format!(
        "{target}: {description} for {seconds} s (Ctrl-C ends it)"
    ));
    match timeout(object.duration, until(&mut watch, |it| !is_injected(it))).await {
        Err(_) => Ok(()),
        Ok(Err(error)) => Err(error),
        Ok(Ok(_)) => Err(anyhow!(
            "the fault ended early: {} was paused or deleted",
            object.label()
        )),
    }
}

async fn until(watch: &mut Watch, holds: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
    loop {
        let fault = watch.next_object().await?;
        if holds(&fault) {
            return Ok(fault);
        }
    }
}

/// Waits for the end of a Workflow. It deletes each step's object when the step ends.
pub(super) async fn follow_workflow(
    client: &ResourceClient,
    object: &ChaosObject,
    target: &str,
) -> anyhow::Result<()> {
    let (label, seconds, started) = (object.label(), object.duration.as_secs(), Instant::now());
    print_line(format!(
        "{target}: {label} runs for at most {seconds} s (Ctrl-C ends it)"
    ));
    let mut steps = StepTracker::default();
    loop {
        let workflow = client.list(&object.query()).await?.pop();
        let workflow = workflow.with_context(|| format!("{label} was deleted"))?;
        ensure!(
            workflow["metadata"]["annotations"]["workflow.chaos-mesh.org/abort"] != "true",
            "{label} was aborted, by a user or by its status check: check the error budget, and the URL in the file"
        );
        for fault in &object.faults {
            for child in client.list(&object.children(fault)).await? {
                if steps.observe(&child) {
                    print_line(format!("{target}: {}", describe(&child)));
                }
            }
        }
        let is_over = !workflow["status"]["endTime"].is_null();
        let mut pending = steps.pending.values();
        if let Some((_, fault)) =
            pending.find(|(since, _)| is_over || since.elapsed() > INJECTION_TIMEOUT)
        {
            return Err(not_injected(client, fault).await);
        }
        if is_over {
            break;
        }
        ensure!(
            started.elapsed() < object.duration + INJECTION_TIMEOUT,
            "{label} did not end by its deadline: check that Chaos Mesh's controller runs"
        );
        sleep(POLL_INTERVAL).await;
    }
    for step in object.faults.iter().filter_map(|fault| fault.step.as_ref()) {
        ensure!(
            steps.has_injected(step),
            "{label} ended, but step {step} injected no fault"
        );
    }
    Ok(())
}

/// The faults of a Workflow, by the name of their WorkflowNode: `STEP-SUFFIX`.
#[derive(Default)]
struct StepTracker {
    injected: BTreeSet<String>,
    /// When each was first seen, and its last state.
    pending: BTreeMap<String, (Instant, Value)>,
}

impl StepTracker {
    /// Returns whether the fault is newly injected.
    fn observe(&mut self, fault: &Value) -> bool {
        let node = fault["metadata"]["labels"]["chaos-mesh.org/controlled-by"].as_str();
        let Some(node) = node.filter(|node| !self.injected.contains(*node)) else {
            return false;
        };
        let since = self
            .pending
            .remove(node)
            .map_or_else(Instant::now, |it| it.0);
        if is_injected(fault) {
            return self.injected.insert(node.to_owned());
        }
        self.pending.insert(node.to_owned(), (since, fault.clone()));
        false
    }

    fn has_injected(&self, step: &str) -> bool {
        let mut nodes = self
            .injected
            .iter()
            .filter_map(|node| node.rsplit_once('-'));
        nodes.any(|(name, _)| name == step)
    }
}

async fn not_injected(client: &ResourceClient, fault: &Value) -> anyhow::Error {
    // Events only add detail, and the user may lack the right to read them.
    let events = client.events_of(fault).await.unwrap_or_default();
    let kind = fault["kind"].as_str().unwrap_or("fault");
    anyhow!(
        "Chaos Mesh did not inject the {kind}: {}",
        failure(fault, &events)
    )
}
