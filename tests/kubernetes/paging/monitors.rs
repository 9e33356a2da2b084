//! Translates PodMonitors and ServiceMonitors into scrape configurations with Kubernetes discovery, as the Prometheus operator does.

use std::path::Path;

use serde_json::{Value, json};

const META: &str = "__meta_kubernetes";

/// One scrape configuration for each endpoint of the monitor.
pub fn scrape_configs(monitor: &Value, kubeconfig: &Path) -> Vec<Value> {
    let spec = &monitor["spec"];
    let (role, selected, port, endpoints) = if monitor["kind"] == "PodMonitor" {
        ("pod", "pod", "pod_container_port", "podMetricsEndpoints")
    } else {
        (
            "endpointslice",
            "service",
            "endpointslice_port",
            "endpoints",
        )
    };
    let namespace = text(&monitor["metadata"]["namespace"]);
    let name = text(&monitor["metadata"]["name"]);
    let mut discovery = json!({ "role": role, "kubeconfig_file": kubeconfig });
    if spec["namespaceSelector"]["any"] != true {
        let names = spec["namespaceSelector"].get("matchNames").cloned();
        discovery["namespaces"] = json!({ "names": names.unwrap_or(json!([namespace])) });
    }
    let config = |(index, endpoint): (usize, &Value)| {
        let mut relabelings = selection(&spec["selector"], selected);
        relabelings.extend([
            filter("drop", "pod_phase", "Failed|Succeeded"),
            filter("keep", &format!("{port}_name"), text(&endpoint["port"])),
            copy(&json!([format!("{META}_namespace")]), "namespace"),
            copy(&json!([format!("{META}_pod_name")]), "pod"),
            copy(&json!([format!("{META}_pod_container_name")]), "container"),
        ]);
        let own = items(&endpoint["relabelings"]);
        relabelings.extend(own.map(|it| copy(&it["sourceLabels"], text(&it["targetLabel"]))));
        let mut config = json!({
            "job_name": format!("{role}/{namespace}/{name}/{index}"),
            "kubernetes_sd_configs": [discovery],
            "relabel_configs": relabelings,
        });
        for (from, to) in [("path", "metrics_path"), ("interval", "scrape_interval")] {
            if let Some(value) = endpoint.get(from) {
                config[to] = value.clone();
            }
        }
        config
    };
    items(&spec[endpoints]).enumerate().map(config).collect()
}

/// The relabelings that keep the targets whose pod or Service matches a label selector.
fn selection(selector: &Value, selected: &str) -> Vec<Value> {
    let keep = |key: &str, values: &str| {
        let key = key.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        filter("keep", &format!("{selected}_label_{key}"), values)
    };
    let labels = selector["matchLabels"].as_object().into_iter().flatten();
    let labels = labels.map(|(key, value)| keep(key, text(value)));
    let expressions = items(&selector["matchExpressions"]).map(|it| {
        assert_eq!(it["operator"], "In", "no other operator is translated");
        let values: Vec<_> = items(&it["values"]).map(text).collect();
        keep(text(&it["key"]), &values.join("|"))
    });
    labels.chain(expressions).collect()
}

fn filter(action: &str, label: &str, regex: &str) -> Value {
    json!({ "action": action, "source_labels": [format!("{META}_{label}")], "regex": regex })
}

fn copy(sources: &Value, target: &str) -> Value {
    json!({ "source_labels": sources, "target_label": target })
}

/// The elements of an array that may be absent.
pub fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// A string that may be absent.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
