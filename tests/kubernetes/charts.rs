//! Checks the objects that Helm renders from Quorate's charts.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::{Cluster, run};
use crate::install::{SYSTEM, path};

/// Objects by their kind and name.
type Objects = BTreeMap<String, Value>;

const AUTHOR_ROLE: &str = "ClusterRole quorate-web-app-author";

pub fn check_charts_match_manifests(cluster: &Cluster) -> Result<()> {
    let [operator, definitions] = ["charts/quorate", "charts/quorate-crds"].map(path);
    let lint = ["lint", "--strict", &operator, &definitions];
    println!("{}", run(cluster.helm(&lint))?);

    let mut expected = objects(&std::fs::read_to_string(path("examples/operator.yaml"))?)?;
    let made_by_helm = expected.remove(&format!("Namespace {SYSTEM}"));
    ensure!(made_by_helm.is_some());
    let mut actual = rendered(
        cluster,
        &operator,
        "webApps.enabled=true,webApps.authorRole=true",
    )?;
    ensure!(actual.remove(AUTHOR_ROLE).is_some());
    ensure_same(&actual, &expected)?;

    let mut expected = Objects::new();
    for file in std::fs::read_dir(path("crds"))? {
        expected.extend(objects(&std::fs::read_to_string(file?.path())?)?);
    }
    let mut kept = rendered(cluster, &definitions, "")?;
    for (name, definition) in &mut kept {
        let metadata = definition["metadata"].as_object_mut();
        let annotations = metadata.and_then(|metadata| metadata.remove("annotations"));
        let policy = &annotations.context("no annotations")?["helm.sh/resource-policy"];
        ensure!(policy == "keep", "{name} would be deleted with the chart");
    }
    ensure_same(&kept, &expected)?;

    let more = "namespace=team,podMonitor.enabled=true,dashboards=true,nodeSelector.disk=fast";
    let more = rendered(cluster, &operator, more)?;
    // The rights for WebApps are granted only on request.
    ensure!(!more.keys().any(|name| name.starts_with(AUTHOR_ROLE)));
    let role = more["ClusterRole quorate-operator-in-team"].to_string();
    ensure!(!role.contains("deployments"), "{role}");
    let bound = &more["RoleBinding quorate-operator-in-team"];
    ensure!(bound["metadata"]["namespace"] == "team", "{bound}");
    ensure!(
        !more
            .keys()
            .any(|name| name.starts_with("ClusterRoleBinding"))
    );
    let pods = &more["Deployment quorate-operator"]["spec"]["template"]["spec"];
    ensure!(pods["nodeSelector"]["disk"] == "fast", "{pods}");
    let dashboard = &more["ConfigMap quorate-raft-cluster"]["data"]["raft-cluster.json"];
    let dashboard: Value = serde_json::from_str(
        dashboard
            .as_str()
            .context("the dashboard is not a string")?,
    )?;
    ensure!(dashboard["title"] == "Quorate: RaftCluster");
    ensure!(more.contains_key("PodMonitor quorate"));
    let rules: Value =
        serde_saphyr::from_str(&std::fs::read_to_string(path("slo/operator.yaml"))?)?;
    let rendered = &more["PrometheusRule quorate"]["spec"];
    ensure!(*rendered == without_empty(rules), "{rendered}");

    values_reach_their_objects(cluster, &operator)?;
    listed_namespaces_get_only_roles(cluster, &operator)?;
    each_monitored_namespace_has_one_pod_monitor(cluster, &operator)?;
    let refused = [
        "namespaces={red},namespace=blue",
        "namespaces={red,red}",
        "namespacedInstall=true",
        "networkPolicy.egress[0].ports[0].port=9090",
        "replica=3",
        "replicas=-1",
        "image=",
        "leaseSeconds=soon",
        "clusterDomain=a..b",
        "env[0].name=QUORATE_LOG",
    ];
    for wrong in refused {
        let output = cluster.helm(&template(&operator, wrong)).output()?;
        let printed = String::from_utf8(output.stderr)?;
        let name = wrong.split(['=', '[']).next().unwrap_or_default();
        let is_rejected = !output.status.success() && printed.contains(name);
        ensure!(is_rejected, "{wrong}: {printed}");
    }
    Ok(())
}

fn each_monitored_namespace_has_one_pod_monitor(cluster: &Cluster, chart: &str) -> Result<()> {
    let values = format!("podMonitor.enabled=true,podMonitor.namespaces={{red,{SYSTEM}}}");
    let text = run(cluster.helm(&template(chart, &values)))?;
    let all: Vec<Value> = serde_saphyr::from_multiple(&text)?;
    let monitors = all.iter().filter(|it| it["kind"] == "PodMonitor");
    let found: Value = monitors
        .map(|it| json!([it["metadata"]["namespace"], it["spec"]["namespaceSelector"]]))
        .collect();
    let expected = json!([[SYSTEM, { "matchNames": [SYSTEM] }], ["red", null]]);
    ensure!(found == expected, "{found}");
    Ok(())
}

fn listed_namespaces_get_only_roles(cluster: &Cluster, chart: &str) -> Result<()> {
    let values = "namespaces={red,blue},podMonitor.enabled=true,webApps.enabled=true";
    let text = run(cluster.helm(&template(chart, values)))?;
    ensure!(!text.contains("ClusterRole"), "{text}");
    let all: Vec<Value> = serde_saphyr::from_multiple(&text)?;
    let find = |kind: &str, name: &str, namespace: Option<&str>| {
        let found = all.iter().find(|it| {
            let metadata = &it["metadata"];
            it["kind"] == kind
                && metadata["name"] == name
                && metadata["namespace"].as_str() == namespace
        });
        found.with_context(|| format!("no {kind} {name} in {namespace:?}"))
    };
    let manifests = objects(&std::fs::read_to_string(path("examples/operator.yaml"))?)?;
    for namespace in ["red", "blue"].map(Some) {
        for name in ["quorate-operator", "quorate-view", "quorate-edit"] {
            let rules = &manifests[&format!("ClusterRole {name}")]["rules"];
            let rules = rules.as_array().into_iter().flatten();
            let namespaced: Value = rules
                .filter(|it| it["resources"][0] != "nodes")
                .cloned()
                .collect();
            ensure!(
                find("Role", name, namespace)?["rules"] == namespaced,
                "{name}"
            );
        }
        let binding = find("RoleBinding", "quorate-operator", namespace)?;
        ensure!(binding["subjects"][0]["namespace"] == SYSTEM, "{binding}");
    }
    let variable = json!({ "name": "QUORATE_NAMESPACES", "value": "red,blue" });
    let pods = &find("Deployment", "quorate-operator", Some(SYSTEM))?["spec"]["template"]["spec"];
    let env = pods["containers"][0]["env"].as_array();
    ensure!(env.is_some_and(|env| env.contains(&variable)), "{pods}");
    let monitored = &find("PodMonitor", "quorate", Some(SYSTEM))?["spec"]["namespaceSelector"];
    ensure!(
        monitored["matchNames"] == json!([SYSTEM, "red", "blue"]),
        "{monitored}"
    );
    let policy = format!("quorate-confirm-deletion-of-{SYSTEM}");
    let binding = &find("ValidatingAdmissionPolicyBinding", &policy, None)?["spec"];
    let selector = &binding["matchResources"]["namespaceSelector"]["matchExpressions"][0];
    ensure!(selector["values"] == json!(["red", "blue"]), "{binding}");

    for (name, object) in rendered(cluster, chart, "namespaces={red},namespacedInstall=true")? {
        ensure!(
            object["metadata"]["namespace"].is_string(),
            "{name} is cluster-scoped"
        );
    }
    Ok(())
}

fn values_reach_their_objects(cluster: &Cluster, chart: &str) -> Result<()> {
    let values = [
        "clusterDomain=corp.example,imagePullSecrets[0].name=pull,priorityClassName=high,podAnnotations.team=db",
        "podSecurityContext.runAsUser=1234,env[0].name=QUORATE_CONCURRENCY,env[0].value=two",
        "prometheus=https://prometheus,prometheusCaSecret=ca,prometheusTokenSecret=bearer,prometheusTenant=db",
        "podMonitor.enabled=true,podMonitor.labels.release=kps,ruleLabels.tier=db",
        "dashboards=true,runbookUrl=https://wiki.example/runbooks/,namespace=team",
    ];
    let objects = rendered(cluster, chart, &values.join(","))?;
    let template = &objects["Deployment quorate-operator"]["spec"]["template"];
    for (path, expected) in [
        ("/metadata/annotations/team", json!("db")),
        ("/metadata/annotations/prometheus.io~1scrape", json!("true")),
        ("/spec/imagePullSecrets/0/name", json!("pull")),
        ("/spec/priorityClassName", json!("high")),
        ("/spec/securityContext/runAsUser", json!(1234)),
        ("/spec/securityContext/runAsNonRoot", json!(true)),
        ("/spec/volumes/1/secret/secretName", json!("bearer")),
        (
            "/spec/containers/0/volumeMounts/1/mountPath",
            json!("/etc/quorate/prometheus-token"),
        ),
    ] {
        ensure!(
            template.pointer(path) == Some(&expected),
            "{path}: {template}"
        );
    }
    let env = template["spec"]["containers"][0]["env"].as_array();
    for (name, value) in [
        ("QUORATE_CLUSTER_DOMAIN", "corp.example"),
        ("QUORATE_CONCURRENCY", "two"),
        (
            "QUORATE_PROMETHEUS_CA_FILE",
            "/etc/quorate/prometheus-ca/ca.crt",
        ),
        (
            "QUORATE_PROMETHEUS_TOKEN_FILE",
            "/etc/quorate/prometheus-token/token",
        ),
        ("QUORATE_PROMETHEUS_TENANT", "db"),
        ("QUORATE_RULE_LABELS", "release=kps,tier=db"),
    ] {
        let variable = json!({ "name": name, "value": value });
        ensure!(
            env.is_some_and(|env| env.contains(&variable)),
            "{name}: {env:?}"
        );
    }

    let rules = &objects["PrometheusRule quorate"];
    ensure!(rules["metadata"]["labels"] == json!({ "release": "kps", "tier": "db" }));
    let url = "https://wiki.example/runbooks/QuorateOperatorGone.md";
    let groups = rules["spec"]["groups"].as_array().into_iter().flatten();
    let mut alerts = groups.flat_map(|it| it["rules"].as_array().into_iter().flatten());
    let gone = alerts.find(|it| it["alert"] == "QuorateOperatorGone");
    ensure!(gone.is_some_and(|it| it["annotations"]["runbook_url"] == url));
    let dashboard = objects["ConfigMap quorate-operator"]["data"]["operator.json"].as_str();
    ensure!(dashboard.is_some_and(|json| json.contains(&format!("[QuorateOperatorGone]({url})"))));
    let monitored = &objects["PodMonitor quorate"]["spec"]["namespaceSelector"];
    ensure!(
        *monitored == json!({ "matchNames": [SYSTEM, "team"] }),
        "{monitored}"
    );

    for (name, object) in &objects {
        let is_cluster_scoped = object["metadata"]["namespace"].is_null();
        ensure!(!is_cluster_scoped || name.ends_with("-in-team"), "{name}");
    }
    let defaults = rendered(cluster, chart, "")?;
    let pods = &defaults["Deployment quorate-operator"]["spec"]["template"]["spec"];
    ensure!(
        !pods.to_string().contains("runAsUser"),
        "OpenShift refuses a fixed UID"
    );
    Ok(())
}

/// The arguments of `helm template`. Without a cluster, helm assumes an old Kubernetes version.
fn template<'a>(chart: &'a str, values: &'a str) -> [&'a str; 9] {
    let system = ["--namespace", SYSTEM];
    let [as_real, only] = ["--kube-version=1.34", "--skip-tests"];
    [
        "template", "quorate", chart, as_real, only, system[0], system[1], "--set", values,
    ]
}

fn rendered(cluster: &Cluster, chart: &str, values: &str) -> Result<Objects> {
    objects(&run(cluster.helm(&template(chart, values)))?)
}

fn objects(text: &str) -> Result<Objects> {
    let mut objects = Objects::new();
    for object in serde_saphyr::from_multiple::<Value>(text)? {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let name = format!(
            "{} {}",
            text(&object["kind"]),
            text(&object["metadata"]["name"])
        );
        ensure!(
            objects
                .insert(name.clone(), without_empty(object))
                .is_none(),
            "duplicate object {name}"
        );
    }
    Ok(objects)
}

/// Removes empty strings, lists and maps, which are equivalent to absent ones.
fn without_empty(value: Value) -> Value {
    let is_empty = |value: &Value| {
        value.as_str().is_some_and(str::is_empty)
            || value.as_array().is_some_and(Vec::is_empty)
            || value.as_object().is_some_and(|it| it.is_empty())
    };
    match value {
        Value::Object(fields) => {
            let fields = fields
                .into_iter()
                .map(|(name, field)| (name, without_empty(field)));
            fields.filter(|(_, field)| !is_empty(field)).collect()
        }
        Value::Array(items) => items.into_iter().map(without_empty).collect(),
        _ => value,
    }
}

fn ensure_same(found: &Objects, expected: &Objects) -> Result<()> {
    let names = |objects: &Objects| objects.keys().cloned().collect::<Vec<_>>();
    ensure!(
        names(found) == names(expected),
        "found {:?}, expected {:?}",
        names(found),
        names(expected)
    );
    for (name, object) in found {
        ensure!(
            object == &expected[name],
            "{name}: found {object}, expected {}",
            expected[name]
        );
    }
    Ok(())
}
