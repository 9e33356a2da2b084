//! Translates a fault into Chaos Mesh objects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, bail};
use quorate_lab_plan::{Fault, FaultAction, Link};
use rustix::io::Errno;
use serde_json::{Value, json};

use super::experiment::{API_VERSION, Experiment, limit_duration, unique_name};

/// Where members mount their data volume.
pub(super) const VOLUME_PATH: &str = "/var/lib/quorate";

/// The objects that inject the fault for `held` at least. `members` are all pods of the resource.
pub(super) fn experiments(
    fault: &Fault,
    resource: &Value,
    members: &[String],
    held: Duration,
) -> Result<Vec<Experiment>> {
    let (kind, parameters) = parameters(&fault.action)?;
    let owner = &resource["metadata"];
    let namespace = owner["namespace"]
        .as_str()
        .expect("the injector sets the namespace");
    let selector = |pods: &[String]| json!({ "pods": { namespace: pods } });
    let groups = match &fault.action {
        FaultAction::Partition(links) => senders_by_receivers(links),
        _ => BTreeMap::from([(members.to_vec(), fault.nodes.clone())]),
    };
    let experiment = |(receivers, victims): (Vec<String>, Vec<String>)| {
        let mut spec = parameters.clone();
        spec["mode"] = json!("all");
        spec["selector"] = selector(&victims);
        if kind == "NetworkChaos" {
            // Without a target, the traffic to clients would be affected too.
            spec["direction"] = json!("to");
            spec["target"] = json!({ "mode": "all", "selector": selector(&receivers) });
        } else if kind != "PodChaos" {
            spec["containerNames"] = json!(["member"]);
        }
        limit_duration(&mut spec, held);
        let name = unique_name(&format!("lab-{}", fault.name()));
        let mut metadata = json!({ "name": name, "namespace": namespace });
        if owner["uid"].is_string() {
            // What a killed run leaves is deleted with the resource.
            metadata["ownerReferences"] = json!([{
                "apiVersion": resource["apiVersion"], "kind": resource["kind"],
                "name": owner["name"], "uid": owner["uid"],
            }]);
        }
        Experiment {
            document: json!({ "apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec }),
            child_kinds: Vec::new(),
        }
    };
    Ok(groups.into_iter().map(experiment).collect())
}

/// The kind, and the spec without its selectors.
fn parameters(action: &FaultAction) -> Result<(&'static str, Value)> {
    let time = |delay: &Duration| format!("{}us", delay.as_micros());
    let network =
        |action: &str, value: Value| ("NetworkChaos", json!({ "action": action, action: value }));
    let stress =
        |name: &str, value: Value| ("StressChaos", json!({ "stressors": { name: value } }));
    let disk = |action: &str, field: &str, value: Value, methods: &[String]| {
        let spec = json!({
            "action": action, field: value, "methods": methods,
            "volumePath": VOLUME_PATH, "percent": 100,
        });
        ("IOChaos", spec)
    };
    Ok(match action {
        FaultAction::Kill => (
            "PodChaos",
            json!({ "action": "pod-kill", "gracePeriod": 0 }),
        ),
        FaultAction::Terminate => (
            "PodChaos",
            json!({ "action": "pod-kill", "gracePeriod": 30 }),
        ),
        FaultAction::Pause => ("PodChaos", json!({ "action": "pod-failure" })),
        FaultAction::Partition(_) => ("NetworkChaos", json!({ "action": "partition" })),
        FaultAction::Delay(delay) => network("delay", json!({ "latency": time(delay) })),
        FaultAction::CorruptMessages { percent } => {
            network("corrupt", json!({ "corrupt": percent.to_string() }))
        }
        FaultAction::ClockSkew { offset_ms } => (
            "TimeChaos",
            json!({ "timeOffset": format!("{offset_ms}ms") }),
        ),
        FaultAction::DiskSlow { delay, methods } => {
            disk("latency", "delay", json!(time(delay)), methods)
        }
        FaultAction::DiskError { errno, methods } => disk("fault", "errno", json!(errno), methods),
        FaultAction::DiskFull => {
            let methods = ["write", "create", "mkdir"].map(String::from);
            disk(
                "fault",
                "errno",
                json!(Errno::NOSPC.raw_os_error()),
                &methods,
            )
        }
        FaultAction::CpuPressure { workers } => {
            stress("cpu", json!({ "workers": workers, "load": 100 }))
        }
        FaultAction::MemoryPressure { bytes } => stress(
            "memory",
            json!({ "workers": 1, "size": format!("{bytes}B") }),
        ),
        FaultAction::ClockJump { .. }
        | FaultAction::DiskCorrupt { .. }
        | FaultAction::PowerLoss { .. }
        | FaultAction::Scale { .. }
        | FaultAction::Upgrade { .. } => {
            bail!(
                "Chaos Mesh has no {} fault: run the plan on local processes, without -k",
                action.name()
            )
        }
    })
}

/// One NetworkChaos blocks all links from one set of pods to another, so most shapes need several.
fn senders_by_receivers(links: &BTreeSet<Link>) -> BTreeMap<Vec<String>, Vec<String>> {
    let mut by_sender = BTreeMap::<_, Vec<_>>::new();
    for (sender, receiver) in links.iter().cloned() {
        by_sender.entry(sender).or_default().push(receiver);
    }
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (sender, receivers) in by_sender {
        groups.entry(receivers).or_default().push(sender);
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_blocks_exactly_its_links_and_ends_by_itself() {
        let links = [("a", "d"), ("b", "d"), ("d", "a"), ("d", "b"), ("c", "a")];
        let links = BTreeSet::from(links.map(|(from, to)| (from.to_owned(), to.to_owned())));
        let fault = Fault::new(FaultAction::Partition(links.clone()), ["d"]);
        let resource = json!({ "metadata": { "name": "r", "namespace": "n", "uid": "u" } });
        let objects = experiments(&fault, &resource, &[], Duration::from_secs(5)).unwrap();
        assert_eq!(objects.len(), 3);
        let pods = |side: &Value| -> Vec<String> {
            serde_json::from_value(side["selector"]["pods"]["n"].clone()).unwrap()
        };
        let mut blocked = BTreeSet::new();
        for Experiment { document, .. } in objects {
            let spec = &document["spec"];
            assert_eq!([&spec["direction"], &spec["duration"]], ["to", "65s"]);
            assert_eq!(document["metadata"]["ownerReferences"][0]["uid"], "u");
            for sender in pods(spec) {
                blocked.extend(
                    pods(&spec["target"])
                        .into_iter()
                        .map(|to| (sender.clone(), to)),
                );
            }
        }
        assert_eq!(blocked, links);
    }
}
