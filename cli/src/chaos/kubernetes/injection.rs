//! Follows a Chaos Mesh object until its faults are over, and fails if one was not injected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::{Context, anyhow, ensure};
use quorate_faults::kubernetes::{
    INJECTION_TIMEOUT, POLL_INTERVAL, describe, is_injected, not_injected,
};
use quorate_resource_client::ResourceClient;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::chaos_object::ChaosObject;
use crate::output::print_line;

/// Waits for the injection, and then for the fault's duration.
pub(super) async fn follow_fault(
    client: &ResourceClient,
    object: &ChaosObject,
    target: &str,
) -> anyhow::Result<()> {
    let (fault, mut watch) = object.experiment.await_injection(client).await?;
    let description = describe(&fault);
    if object.duration.is_zero() {
        print_line(format!("{target}: {description}"));
        return Ok(());
    }
    let seconds = object.duration.as_secs();
    print_line(format!(
        "{target}: {description} for {seconds} s (Ctrl-C ends it)"
    ));
    let early_end = async {
        while is_injected(&watch.next_object().await?) {}
        let label = object.experiment.label();
        Err(anyhow!(
            "the fault ended early: {label} was paused or deleted"
        ))
    };
    timeout(object.duration, early_end).await.unwrap_or(Ok(()))
}

/// Waits for the end of a Workflow. It deletes each step's object when the step ends.
pub(super) async fn follow_workflow(
    client: &ResourceClient,
    object: &ChaosObject,
    target: &str,
) -> anyhow::Result<()> {
    let (label, seconds, started) = (
        object.experiment.label(),
        object.duration.as_secs(),
        Instant::now(),
    );
    print_line(format!(
        "{target}: {label} runs for at most {seconds} s (Ctrl-C ends it)"
    ));
    let mut steps = StepTracker::default();
    loop {
        let workflow = client.list(&object.experiment.query()).await?.pop();
        let workflow = workflow.with_context(|| format!("{label} was deleted"))?;
        ensure!(
            workflow["metadata"]["annotations"]["workflow.chaos-mesh.org/abort"] != "true",
            "{label} was aborted, by a user or by its status check: check the error budget, and the URL in the file"
        );
        for children in object.experiment.children() {
            for child in client.list(&children).await? {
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
