//! Generates charts/quorate-net: the pod network's DaemonSet, and the hook that uninstalls it from the nodes.

use anyhow::Result;
use quorate_cluster::pod_network::{IMAGE, NAME};
use quorate_manager::manifests::NAMESPACE;
use quorate_plan::{APP, USER};
use serde_json::{Value, json};

use super::settings::{self, Setting, text, value};
use super::{Files, chart, document, template, under};

const HOOK: &str = "quorate-net-uninstall";
const CHECK: &str = "{{- if not (or .Values.apiServer .Values.policyOnly) }}
{{- fail \"set apiServer to the API server's URL, such as https://10.0.0.1:6443: its ClusterIP works only once quorate-net runs\" }}
{{- end }}
";
/// Placeholders for arguments that depend on a value, each with that value and its argument.
const API_SERVER: [&str; 3] = [
    "API_SERVER_ARGUMENT",
    "apiServer",
    "{{ printf \"--api-server=%s\" .Values.apiServer | quote }}",
];
const POLICY_ONLY: [&str; 3] = ["POLICY_ONLY_ARGUMENT", "policyOnly", "--policy-only"];

/// The chart's files.
pub fn files(notice: &str) -> Result<Files> {
    let about = "A pod network for development and test clusters: CNI plugin, Service proxy and NetworkPolicy";
    let settings = settings();
    let agent = CHECK.to_owned() + &documents(&agent())?;
    let files = [
        ("Chart.yaml", chart(NAME, about, notice)?),
        ("values.yaml", settings::values(&settings, notice)?),
        ("values.schema.json", settings::schema(&settings, notice)?),
        ("templates/agent.yaml", template(&agent, notice)),
        (
            "templates/uninstall.yaml",
            template(&documents(&hook())?, notice),
        ),
    ];
    Ok(under(&format!("charts/{NAME}"), files))
}

fn settings() -> Vec<Setting> {
    let folder = |default| json!({ "type": "string", "pattern": "^/", "default": default });
    vec![
        Setting::plain(
            "image",
            "The image from `cargo xtask image --net`.",
            json!({ "type": "string", "minLength": 1, "default": IMAGE }),
        ),
        Setting::plain(
            "imagePullSecrets",
            "Secrets for pulling the image.",
            json!({ "type": "array", "default": [] }),
        ),
        Setting::plain(
            "apiServer",
            "The API server's URL as the nodes reach it. Required unless `policyOnly` is set.",
            json!({ "type": "string", "pattern": "^(https://.+)?$", "default": "" }),
        ),
        Setting::plain(
            "policyOnly",
            "Only enforce NetworkPolicy, chained after the cluster's CNI plugin and beside its Service proxy.",
            json!({ "type": "boolean", "default": false }),
        ),
        Setting::plain(
            "cniBinDir",
            "The container runtime's folder of CNI plugins.",
            folder("/opt/cni/bin"),
        ),
        Setting::plain(
            "cniConfDir",
            "The container runtime's folder of CNI configurations.",
            folder("/etc/cni/net.d"),
        ),
        Setting::plain(
            "resources",
            "The agent's requests and limits. Its memory grows with the cluster's pods and Services.",
            json!({ "type": "object", "default": { "requests": { "cpu": "10m", "memory": "32Mi" } } }),
        ),
    ]
}

fn agent() -> Vec<Value> {
    let read = |group, resources: &[&str]| json!({ "apiGroups": [group], "resources": resources, "verbs": ["list", "watch"] });
    let cluster_rules = json!([
        read("", &["namespaces", "nodes", "pods", "services"]),
        read("discovery.k8s.io", &["endpointslices"]),
        read("networking.k8s.io", &["networkpolicies"]),
        { "apiGroups": [""], "resources": ["pods/status"], "verbs": ["patch"] },
    ]);
    let folders = [
        (
            "state",
            "/var/lib/quorate-net",
            "/var/lib/quorate-net".into(),
        ),
        ("cni-bin", "/opt/cni/bin", text("cniBinDir")),
        ("cni-conf", "/etc/cni/net.d", text("cniConfDir")),
    ];
    let mounts = folders
        .iter()
        .map(|(name, path, _)| json!({ "name": name, "mountPath": path }));
    let volumes = folders.iter().map(|(name, _, path)| json!({ "name": name, "hostPath": { "path": path, "type": "DirectoryOrCreate" } }));
    let status = json!({ "command": [NAME, "status"] });
    let arguments = ["agent", "--daemon-set", NAME, API_SERVER[0], POLICY_ONLY[0]];
    let mut pod = pod(NAME, &arguments);
    pod["spec"]["priorityClassName"] = json!("system-node-critical");
    pod["spec"]["volumes"] = volumes.collect();
    let container = &mut pod["spec"]["containers"][0];
    container["env"] = json!([{ "name": "QUORATE_NODE", "valueFrom": { "fieldRef": { "fieldPath": "spec.nodeName" } } }]);
    container["volumeMounts"] = mounts.collect();
    container["resources"] = json!(value("resources"));
    container["securityContext"]["runAsUser"] = json!(0);
    // Release archives of the CNI plugins leave their folder owned by another user.
    container["securityContext"]["capabilities"]["add"] = json!(["NET_ADMIN", "DAC_OVERRIDE"]);
    container["startupProbe"] =
        json!({ "exec": status, "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 600 });
    container["readinessProbe"] =
        json!({ "exec": status, "periodSeconds": 10, "timeoutSeconds": 5 });
    let daemon_set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata(NAME),
        "spec": { "selector": { "matchLabels": { APP: NAME } }, "template": pod },
    });
    let mut objects = account(NAME, &["get"]);
    objects.extend(role(NAME, "ClusterRole", cluster_rules));
    objects.push(daemon_set);
    objects
}

/// Deletes the DaemonSet while its agents still have their permissions. They then clean up their nodes.
fn hook() -> Vec<Value> {
    let mut pod = pod(HOOK, &["delete-daemon-set", NAME, API_SERVER[0]]);
    pod["spec"]["restartPolicy"] = json!("Never");
    pod["spec"]["containers"][0]["securityContext"]["runAsUser"] = json!(USER);
    // With the agent's tolerations the pod could be placed on a node that is down.
    pod["spec"]["tolerations"] = [
        "node.kubernetes.io/not-ready",
        "node-role.kubernetes.io/control-plane",
    ]
    .map(|key| json!({ "key": key, "operator": "Exists" }))
    .into();
    let mut job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata(HOOK),
        "spec": { "backoffLimit": 0, "template": pod },
    });
    job["metadata"]["annotations"] = json!({
        "helm.sh/hook": "pre-delete",
        "helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded",
    });
    let mut objects = account(HOOK, &["get", "delete"]);
    objects.push(job);
    objects
}

/// A pod template in the host's network, since it must run without a pod network.
fn pod(name: &str, arguments: &[&str]) -> Value {
    json!({
        "metadata": { "labels": { APP: name } },
        "spec": {
            "serviceAccountName": name,
            "hostNetwork": true,
            "nodeSelector": { "kubernetes.io/os": "linux" },
            "tolerations": [{ "operator": "Exists" }],
            "imagePullSecrets": value("imagePullSecrets"),
            "containers": [{
                "name": NAME, "image": text("image"), "imagePullPolicy": "IfNotPresent",
                "command": [NAME], "args": arguments,
                "terminationMessagePolicy": "FallbackToLogsOnError",
                "securityContext": {
                    "allowPrivilegeEscalation": false,
                    "readOnlyRootFilesystem": true,
                    "capabilities": { "drop": ["ALL"] },
                    "seccompProfile": { "type": "RuntimeDefault" },
                },
            }],
        },
    })
}

/// A ServiceAccount that may use these verbs on the agents' DaemonSet.
fn account(name: &str, verbs: &[&str]) -> Vec<Value> {
    let rules = json!([{ "apiGroups": ["apps"], "resources": ["daemonsets"], "resourceNames": [NAME], "verbs": verbs }]);
    let account =
        json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata(name) });
    [account]
        .into_iter()
        .chain(role(name, "Role", rules))
        .collect()
}

/// A Role or ClusterRole, and its binding to the ServiceAccount of the same name.
fn role(name: &str, kind: &str, rules: Value) -> [Value; 2] {
    let group = "rbac.authorization.k8s.io";
    let mut metadata = metadata(name);
    if let Some(fields) = metadata.as_object_mut().filter(|_| kind == "ClusterRole") {
        fields.remove("namespace");
    }
    let version = format!("{group}/v1");
    [
        json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "rules": rules }),
        json!({
            "apiVersion": version, "kind": format!("{kind}Binding"), "metadata": metadata,
            "roleRef": { "apiGroup": group, "kind": kind, "name": name },
            "subjects": [{ "kind": "ServiceAccount", "name": name, "namespace": NAMESPACE }],
        }),
    ]
}

fn metadata(name: &str) -> Value {
    json!({ "name": name, "namespace": NAMESPACE, "labels": { APP: name } })
}

fn documents(objects: &[Value]) -> Result<String> {
    let all = objects.iter().map(document).collect::<Result<String>>()?;
    let line = |line: &str| {
        let optional =
            [API_SERVER, POLICY_ONLY]
                .into_iter()
                .find_map(|[placeholder, value, argument]| {
                    let item = line.strip_suffix(placeholder)?;
                    Some(format!(
                        "{{{{- if .Values.{value} }}}}\n{item}{argument}\n{{{{- end }}}}\n"
                    ))
                });
        optional.unwrap_or_else(|| format!("{line}\n"))
    };
    Ok(all.lines().map(line).collect())
}
