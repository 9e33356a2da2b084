//! Generates the Helm charts. charts/quorate has the objects of examples/operator.yaml, with a template expression wherever a
//! user can set a value. The example's value becomes the default.

mod egress;
pub mod net;
mod settings;

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use quorate_manager::manifests::{NAME, NAMESPACE, application_rules};
use quorate_manager::monitoring;
use quorate_plan::slo::{REVISION, RUNBOOKS};
use quorate_plan::{APP, Registry};
use serde_json::{Value, json};

use settings::{expression, helper, include_helpers, insert_placeholders, settings};

use super::Files;

const OPERATOR: &str = "charts/quorate";
/// The first line of every template that reads values.
const DEFAULTS: &str = "{{- include \"quorate.defaults\" . }}\n";
/// Refuses values that conflict with each other or with another release.
const CHECKS: &str =
    "{{- include \"quorate.validate\" . }}\n{{- include \"quorate.refuseOverlap\" . }}\n";
/// The end of the spec of the admission policy's binding. It limits the policy to `namespaces`.
const POLICY_NAMESPACES: &str = "  {{- with .Values.namespaces }}
  matchResources:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: {{ toJson . }}
  {{- end }}
";
/// The last rule of the operator's role. It stands for those that `webApps.enabled` adds.
const APPLICATION_RULES: &str = "APPLICATION_RULES";
/// The name of the pod of `helm test`, and its `app.kubernetes.io/name`.
const CHECK: &str = "quorate-operator-check";
const DEFINITIONS: &str = "charts/quorate-crds";

/// The operator's chart, from the objects of examples/operator.yaml. Its notes and helpers are written by hand.
pub fn operator(objects: &[Value], kinds: Registry, notice: &str) -> Result<Files> {
    let mut objects = objects.to_vec();
    let deployment = objects.iter_mut().find(|it| it["kind"] == "Deployment");
    let deployment = deployment.context("the operator has no Deployment")?;
    let mut settings = settings();
    insert_placeholders(&mut settings, deployment)?;
    let named_templates = settings::defaults(&settings) + &include_helpers(deployment)?;
    let check = check(deployment)?;
    let role = objects
        .iter_mut()
        .find(|it| it["kind"] == "ClusterRole" && it["metadata"]["name"] == NAME);
    let role_rules = role.and_then(|role| role["rules"].as_array_mut());
    let role_rules = role_rules.context("the operator has no ClusterRole")?;
    // The example always runs applications. The chart does so only on request.
    role_rules.retain(|rule| application_rules().iter().all(|it| json!(it) != *rule));
    role_rules.push(json!(APPLICATION_RULES));
    let roles = roles_per_namespace(&objects)?;
    objects.iter_mut().for_each(add_scope_to_names);
    let mut all = format!("{DEFAULTS}{CHECKS}");
    for object in &objects {
        all += &match object["kind"].as_str() {
            // `helm install --create-namespace` or the user creates it.
            Some("Namespace") => continue,
            Some("ClusterRole") => unless("namespaces", &document(object)?),
            Some("ClusterRoleBinding") => {
                let (every, one) = (document(object)?, document(&in_one_namespace(object))?);
                format!(
                    "{{{{- if .Values.namespace }}}}\n{one}{{{{- else if not .Values.namespaces }}}}\n{every}{{{{- end }}}}\n"
                )
            }
            Some("ValidatingAdmissionPolicy") => unless("namespacedInstall", &document(object)?),
            Some("ValidatingAdmissionPolicyBinding") => unless(
                "namespacedInstall",
                &(document(object)? + POLICY_NAMESPACES),
            ),
            _ => document(object)?,
        };
    }
    // With the Prometheus Operator, both are needed.
    let followed = monitors(kinds)? + &link_runbooks(&rules()?);
    let files = [
        (
            "Chart.yaml",
            chart(
                "quorate",
                "The Quorate operator: distributed systems as Kubernetes resources",
                notice,
            )?,
        ),
        ("values.yaml", settings::values(&settings, notice)?),
        ("values.schema.json", settings::schema(&settings, notice)?),
        (
            "templates/_generated.tpl",
            template(&named_templates, notice),
        ),
        ("templates/operator.yaml", template(&all, notice)),
        (
            "templates/egress.yaml",
            template(&format!("{DEFAULTS}{}", egress::policy(kinds)?), notice),
        ),
        ("templates/roles.yaml", template(&roles, notice)),
        (
            "templates/podmonitor.yaml",
            template(
                &format!(
                    "{DEFAULTS}{{{{- if .Values.podMonitor.enabled }}}}\n{followed}{{{{- end }}}}\n"
                ),
                notice,
            ),
        ),
        (
            "templates/tests/check.yaml",
            template(&format!("{DEFAULTS}{}", document(&check)?), notice),
        ),
    ];
    Ok(under(OPERATOR, files))
}

/// The manifest of the CRD chart. Its one template reads `crds/` through a symbolic link.
pub fn definitions(notice: &str) -> Result<Files> {
    let about = "Quorate's CRDs. They are upgraded with this chart and kept when it is uninstalled";
    let manifest = chart("quorate-crds", about, notice)?;
    Ok(under(DEFINITIONS, [("Chart.yaml", manifest)]))
}

/// The path of a dashboard. It must be inside the chart to become a ConfigMap.
pub fn dashboard(name: &str) -> PathBuf {
    format!("{OPERATOR}/dashboards/{name}.json").into()
}

fn under<const N: usize>(folder: &str, files: [(&str, String); N]) -> Files {
    let path = |(name, text): (&str, String)| (format!("{folder}/{name}").into(), text);
    files.into_iter().map(path).collect()
}

fn chart(name: &str, about: &str, notice: &str) -> Result<String> {
    let version = env!("CARGO_PKG_VERSION");
    let chart = json!({
        "apiVersion": "v2", "type": "application", "name": name, "description": about,
        "version": version, "appVersion": version,
        // The first version with ValidatingAdmissionPolicy.
        "kubeVersion": ">=1.30.0-0",
    });
    Ok(format!("# {notice}\n{}", serde_saphyr::to_string(&chart)?))
}

/// Adds the header as a Helm comment. A YAML comment would render as an object without a kind.
fn template(documents: &str, notice: &str) -> String {
    format!("{{{{- /* {notice} */}}}}\n{documents}")
}

/// An object as a document of a template.
fn document(object: &Value) -> Result<String> {
    let text = serde_saphyr::to_string(object)?;
    ensure!(
        !text.contains("{{"),
        "helm would parse this as a template: {text}"
    );
    // Quoted where it is the whole value, because a name may look like a number.
    let field = format!("namespace: {NAMESPACE}\n");
    let text = text.replace(&field, "namespace: {{ quote .Release.Namespace }}\n");
    let text = text.replace(NAMESPACE, "{{ .Release.Namespace }}");
    Ok(format!(
        "---\n{}",
        expression(&with_application_rules(&text)?)
    ))
}

fn with_application_rules(role: &str) -> Result<String> {
    let rules = serde_saphyr::to_string(&application_rules())?;
    let optional = format!("\n{{{{- if ($.Values.webApps).enabled }}}}\n{rules}{{{{- end }}}}");
    Ok(role.replace(&format!("\n- {APPLICATION_RULES}"), &optional))
}

/// Renders the documents only if this value is empty or false.
fn unless(value: &str, documents: &str) -> String {
    format!("{{{{- if not .Values.{value} }}}}\n{documents}{{{{- end }}}}\n")
}

/// The ClusterRoles and their binding, as Roles and a RoleBinding in each of `namespaces`.
fn roles_per_namespace(objects: &[Value]) -> Result<String> {
    const PLACEHOLDER: &str = "WATCHED_NAMESPACE";
    let mut documents = String::new();
    for mut object in objects.iter().cloned() {
        match object["kind"].as_str() {
            Some("ClusterRole") => object["kind"] = json!("Role"),
            Some("ClusterRoleBinding") => {
                object["kind"] = json!("RoleBinding");
                object["roleRef"]["kind"] = json!("Role");
            }
            _ => continue,
        }
        object["metadata"]["namespace"] = json!(PLACEHOLDER);
        // A Role cannot grant nodes, and a namespace's administrator may not create one that tries.
        if let Some(rules) = object.get_mut("rules").and_then(Value::as_array_mut) {
            rules.retain(|rule| rule["resources"] != json!(["nodes"]));
        }
        // Kubernetes aggregates only ClusterRoles.
        if let Some(labels) = object["metadata"]["labels"].as_object_mut() {
            labels.retain(|label, _| !label.contains("/aggregate-to-"));
        }
        documents += &document(&object)?;
    }
    // Inside `range`, the dot is the namespace.
    let documents = documents
        .replace(" .Release.", " $.Release.")
        .replace(PLACEHOLDER, "{{ quote . }}");
    Ok(format!(
        "{{{{- range .Values.namespaces }}}}\n{documents}{{{{- end }}}}\n"
    ))
}

/// Appends a namespace to cluster-scoped names and to references to them, so that several releases can coexist.
/// A release for all namespaces keeps the plain names.
fn add_scope_to_names(object: &mut Value) {
    let paths: &[&str] = match object["kind"].as_str() {
        Some("ClusterRole" | "ValidatingAdmissionPolicy") => &["/metadata/name"],
        Some("ClusterRoleBinding") => &["/metadata/name", "/roleRef/name"],
        Some("ValidatingAdmissionPolicyBinding") => &["/metadata/name", "/spec/policyName"],
        _ => &[],
    };
    for path in paths {
        if let Some(Value::String(name)) = object.pointer_mut(path) {
            name.push_str(&helper("scope"));
        }
    }
}

/// Adds `runbook_url` after every `runbook` annotation, if the value `runbookUrl` is set.
fn link_runbooks(rules: &str) -> String {
    let annotation = format!("runbook: {RUNBOOKS}/");
    let lines = rules
        .lines()
        .map(|line| match line.split_once(&annotation) {
            Some((indent, file)) => format!(
                "{line}\n{indent}{{{{- with .Values.runbookUrl }}}}\n\
             {indent}runbook_url: \"{{{{ trimSuffix `/` . }}}}/{file}\"\n{indent}{{{{- end }}}}\n"
            ),
            None => format!("{line}\n"),
        });
    lines.collect()
}

/// The operator's role binding when it watches one namespace.
fn in_one_namespace(binding: &Value) -> Value {
    let mut binding = binding.clone();
    binding["kind"] = json!("RoleBinding");
    binding["metadata"]["namespace"] = json!(settings::text("namespace"));
    binding
}

/// `helm test`: runs the operator's `--check` with its ServiceAccount.
fn check(deployment: &Value) -> Result<Value> {
    let mut spec = deployment["spec"]["template"]["spec"].clone();
    let fields = spec.as_object_mut().context("the pod has no spec")?;
    fields.remove("topologySpreadConstraints");
    fields.insert("restartPolicy".into(), json!("Never"));
    let container = spec["containers"][0].as_object_mut();
    let container = container.context("the pod has no container")?;
    for only_of_servers in ["livenessProbe", "readinessProbe", "ports"] {
        container.remove(only_of_servers);
    }
    container.insert("args".into(), json!(["--check"]));
    Ok(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": CHECK, "namespace": NAMESPACE, "labels": { APP: CHECK },
            "annotations": {
                "helm.sh/hook": "test",
                "helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded",
            },
        },
        "spec": spec,
    }))
}

/// The release's PodMonitor, and one in each of `podMonitor.namespaces`.
fn monitors(kinds: Registry) -> Result<String> {
    const PLACEHOLDER: &str = "MONITORED_NAMESPACE";
    let mut own = monitor(kinds, NAMESPACE);
    own["spec"]["namespaceSelector"] = json!(helper("monitoredNamespaces"));
    let listed = document(&monitor(kinds, PLACEHOLDER))?
        .replace(PLACEHOLDER, "{{ quote . }}")
        .replace(" .Values.", " $.Values.");
    Ok(format!(
        "{}{{{{- range without (.Values.podMonitor.namespaces | default list) .Release.Namespace }}}}\n{listed}{{{{- end }}}}\n",
        document(&own)?
    ))
}

/// A PodMonitor for the operator and all members, which serve metrics on their `health` port.
fn monitor(kinds: Registry, namespace: &str) -> Value {
    let members = kinds
        .iter()
        .filter(|kind| kind.has_members())
        .map(|kind| kind.kind_names().app);
    let pods: Vec<_> = std::iter::once(NAME).chain(members).collect();
    json!({
        "apiVersion": "monitoring.coreos.com/v1", "kind": "PodMonitor",
        "metadata": { "name": "quorate", "namespace": namespace, "labels": settings::value("podMonitor.labels") },
        "spec": {
            "selector": { "matchExpressions": [{ "key": "app.kubernetes.io/name", "operator": "In", "values": pods }] },
            "podMetricsEndpoints": [{
                "port": "health",
                // This label separates an upgrade's canaries from the other members.
                "relabelings": [{
                    "sourceLabels": ["__meta_kubernetes_pod_label_controller_revision_hash"], "targetLabel": REVISION,
                }],
            }],
        },
    })
}

/// The operator's alerts. It applies each resource's rules itself.
fn rules() -> Result<String> {
    // The summaries are Prometheus' templates, which Helm must pass on.
    const PLACEHOLDER: &str = "OPENING_BRACES";
    let rules = serde_json::to_string(&monitoring::slo().rules())?;
    let spec: Value = serde_json::from_str(&rules.replace("{{", PLACEHOLDER))?;
    let text = document(&json!({
        "apiVersion": "monitoring.coreos.com/v1", "kind": "PrometheusRule",
        "metadata": { "name": "quorate", "namespace": NAMESPACE, "labels": helper("ruleLabels") },
        "spec": spec,
    }))?;
    Ok(text.replace(PLACEHOLDER, "{{ `{{` }}"))
}
