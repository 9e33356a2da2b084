//! The values of the operator's Helm chart: their schema, their defaults, and where each goes in the Deployment.

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};

/// One of the chart's values.
pub struct Setting {
    name: &'static str,
    description: &'static str,
    /// Where it goes in the operator's Deployment. Empty if only templates use it.
    targets: &'static [Target],
    /// Its schema. The default is the Deployment's value at the first target.
    schema: Value,
}

impl Setting {
    /// A value that only templates use. Its schema has its default.
    pub fn plain(name: &'static str, description: &'static str, schema: Value) -> Self {
        Self {
            name,
            description,
            targets: &[],
            schema,
        }
    }
}

/// A location in the Deployment.
enum Target {
    /// By its path.
    Field(&'static str),
    /// A variable of the container's environment.
    Variable(&'static str),
}

use Target::{Field, Variable};

/// In the order of values.yaml.
pub fn settings() -> Vec<Setting> {
    let setting = |name, about, targets, schema| Setting {
        name,
        description: about,
        targets,
        schema,
    };
    // Kubernetes would drop a misspelled field, and the rule would then allow more.
    let egress_rule = json!({
        "type": "object", "additionalProperties": false,
        "properties": { "to": { "type": "array" }, "ports": { "type": "array" } },
    });
    vec![
        setting(
            "image",
            "The image of the operator, and of members whose resource specifies none.",
            &[
                Field("/spec/template/spec/containers/0/image"),
                Variable("QUORATE_DEFAULT_IMAGE"),
            ],
            json!({ "type": "string", "minLength": 1 }),
        ),
        setting(
            "replicas",
            "Number of operator pods. One is the leader; the others are standbys.",
            &[Field("/spec/replicas")],
            json!({ "type": "integer", "minimum": 0 }),
        ),
        setting(
            "namespace",
            "The namespace to watch; the operator then has permissions only there. Empty watches all namespaces.",
            &[Variable("QUORATE_NAMESPACE")],
            json!({ "type": "string", "pattern": "^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?$" }),
        ),
        setting(
            "namespaces",
            "The namespaces to watch, instead of `namespace`. They must exist. The chart creates Roles in each, and no ClusterRole.",
            &[],
            json!({
                "type": "array", "uniqueItems": true, "default": [],
                "items": { "type": "string", "pattern": "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$" },
            }),
        ),
        setting(
            "namespacedInstall",
            "With `namespaces`, Helm itself needs no cluster-wide rights. Deleting a resource with its volumes then needs no confirmation, and a release for all namespaces is not detected.",
            &[],
            json!({ "type": "boolean", "default": false }),
        ),
        setting(
            "clusterDomain",
            "The cluster's DNS domain. Members find each other by names under it, so set it before you create resources.",
            &[Variable("QUORATE_CLUSTER_DOMAIN")],
            json!({ "type": "string", "pattern": "^[-a-z0-9]+(\\.[-a-z0-9]+)*$" }),
        ),
        setting(
            "prometheus",
            "The URL of a Prometheus that evaluates the operator's rules. Upgrades and scaling in wait while a burn-rate page fires.",
            &[Variable("QUORATE_PROMETHEUS")],
            json!({ "type": "string", "pattern": "^(https?://.+)?$" }),
        ),
        setting(
            "prometheusCaSecret",
            "A Secret in the release's namespace whose key `ca.crt` verifies Prometheus. Required for https: the image has no CAs.",
            &[],
            json!({ "type": "string", "default": "" }),
        ),
        setting(
            "prometheusTokenSecret",
            "A Secret in the release's namespace whose key `token` is a bearer token for Prometheus.",
            &[],
            json!({ "type": "string", "default": "" }),
        ),
        setting(
            "prometheusTenant",
            "The value of the header X-Scope-OrgID, for Mimir or Cortex.",
            &[Variable("QUORATE_PROMETHEUS_TENANT")],
            json!({ "type": "string" }),
        ),
        setting(
            "prometheusFailurePolicy",
            "While Prometheus gives no complete answer, `Fail` holds upgrades and scaling in, and `Ignore` lets them continue.",
            &[Variable("QUORATE_PROMETHEUS_FAILURE_POLICY")],
            json!({ "type": "string", "enum": ["Fail", "Ignore"] }),
        ),
        setting(
            "ruleLabels",
            "Labels for every PrometheusRule, in addition to podMonitor.labels.",
            &[],
            json!({ "type": "object", "additionalProperties": { "type": "string" }, "default": {} }),
        ),
        setting(
            "runbookUrl",
            "The URL of a copy of docs/runbooks. Alerts and dashboards then link to URL/ALERT.md.",
            &[Variable("QUORATE_RUNBOOK_URL")],
            json!({ "type": "string", "pattern": "^(https?://[-A-Za-z0-9._~:/%+=,@]+)?$" }),
        ),
        setting(
            "argoInstanceId",
            "The instance ID of the Argo Rollouts controller that runs the AnalysisRuns for upgrades; empty if it has none.",
            &[Variable("QUORATE_ARGO_INSTANCE_ID")],
            json!({ "type": "string", "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$" }),
        ),
        setting(
            "leaseDurationSeconds",
            "How long a standby waits after the leader's last renewal. The leader stops after two thirds of it without a renewal.",
            &[Variable("QUORATE_LEASE_DURATION_SECONDS")],
            json!({ "type": "integer", "minimum": 2, "maximum": 60 }),
        ),
        setting(
            "log",
            "The log filter, such as `info` or `info,quorate_manager=debug`.",
            &[Variable("QUORATE_LOG")],
            json!({ "type": "string", "minLength": 1 }),
        ),
        setting(
            "tracing",
            "Exports the operator's reconciles over OTLP/HTTP. It has the fields of a resource's spec.tracing: endpoint, sampling, headersSecretName and caSecretName.",
            &[],
            json!({
                "type": "object", "additionalProperties": false, "default": {},
                "properties": {
                    "endpoint": { "type": "string", "pattern": "^https?://[^@?# ]+$" },
                    "sampling": { "type": "string", "pattern": "^(100|[0-9]{1,2}([.][0-9]+)?)%$" },
                    "headersSecretName": { "type": "string" },
                    "caSecretName": { "type": "string" },
                },
                "dependencies": { "sampling": ["endpoint"], "headersSecretName": ["endpoint"], "caSecretName": ["endpoint"] },
            }),
        ),
        setting(
            "resources",
            "Of each operator.",
            &[Field("/spec/template/spec/containers/0/resources")],
            json!({
                "type": "object", "additionalProperties": false,
                "properties": { "requests": { "type": "object" }, "limits": { "type": "object" } },
            }),
        ),
        setting(
            "nodeSelector",
            "For the operator's pods, as in a pod's spec.",
            &[Field("/spec/template/spec/nodeSelector")],
            json!({ "type": "object", "additionalProperties": { "type": "string" }, "default": {} }),
        ),
        setting(
            "tolerations",
            "For the operator's pods, as in a pod's spec.",
            &[Field("/spec/template/spec/tolerations")],
            json!({ "type": "array", "items": { "type": "object" }, "default": [] }),
        ),
        setting(
            "affinity",
            "For the operator's pods, as in a pod's spec.",
            &[Field("/spec/template/spec/affinity")],
            json!({ "type": "object", "default": {} }),
        ),
        setting(
            "imagePullSecrets",
            "For the operator's pods, as in a pod's spec. Members take theirs from their resource.",
            &[Field("/spec/template/spec/imagePullSecrets")],
            json!({
                "type": "array", "default": [],
                "items": { "type": "object", "required": ["name"], "properties": { "name": { "type": "string" } } },
            }),
        ),
        setting(
            "priorityClassName",
            "For the operator's pods, as in a pod's spec.",
            &[Field("/spec/template/spec/priorityClassName")],
            json!({ "type": "string", "default": "" }),
        ),
        setting(
            "podAnnotations",
            "For the operator's pods. Helm merges yours with these; null removes one.",
            &[Field("/spec/template/metadata/annotations")],
            json!({ "type": "object", "additionalProperties": { "type": "string" } }),
        ),
        setting(
            "podSecurityContext",
            "For the operator's pods. Without runAsUser they run as the image's user, or as the one that OpenShift assigns.",
            &[Field("/spec/template/spec/securityContext")],
            json!({ "type": "object" }),
        ),
        setting(
            "env",
            "More environment variables for the operator, as in a container's spec. Those that the chart sets are refused.",
            &[],
            json!({
                "type": "array", "default": [],
                "items": { "type": "object", "required": ["name"], "properties": { "name": { "type": "string" } } },
            }),
        ),
        setting(
            "networkPolicy",
            "For a namespace that denies egress by default. With `restrictEgress`, the operator reaches only DNS, the members, the API server and the NetworkPolicy rules in `egress`, such as Prometheus. The rule `apiServer` replaces TCP 443 and 6443 at any address.",
            &[],
            json!({
                "type": "object", "additionalProperties": false,
                "properties": {
                    "restrictEgress": { "type": "boolean" },
                    "apiServer": egress_rule,
                    "egress": { "type": "array", "items": egress_rule },
                },
                "default": { "restrictEgress": false, "apiServer": {}, "egress": [] },
            }),
        ),
        setting(
            "podMonitor",
            "For the Prometheus operator: the metrics of the operator and of all members, and the operator's alerts. The labels also go on every PrometheusRule. If Prometheus ignores namespace selectors, as on OpenShift, list the namespaces of your resources: each gets its own PodMonitor.",
            &[],
            json!({
                "type": "object", "additionalProperties": false,
                "properties": {
                    "enabled": { "type": "boolean" },
                    "labels": { "type": "object", "additionalProperties": { "type": "string" } },
                    "namespaces": { "type": "array", "uniqueItems": true, "items": { "type": "string", "minLength": 1 } },
                },
                "default": { "enabled": false, "labels": {}, "namespaces": [] },
            }),
        ),
        setting(
            "webApps",
            "Lets the operator run applications. It then may also write Deployments, autoscalers, Ingresses, HTTPRoutes, ServiceMonitors and Argo Rollouts. `authorRole` adds what an author needs to Kubernetes' roles `edit` and `admin`.",
            &[],
            json!({
                "type": "object", "additionalProperties": false,
                "properties": { "enabled": { "type": "boolean" }, "authorRole": { "type": "boolean" } },
                "default": { "enabled": false, "authorRole": false },
            }),
        ),
        setting(
            "guardrails",
            "Requires TLS, authentication, backups, three members and pinned images in the namespaces of `namespaceSelector`, by default those labelled quorate.dev/environment=production. The `engine` may be Gatekeeper, and the `action` Warn.",
            &[],
            json!({
                "type": "object", "additionalProperties": false,
                "properties": {
                    "enabled": { "type": "boolean" },
                    "engine": { "enum": ["ValidatingAdmissionPolicy", "Gatekeeper"] },
                    "action": { "enum": ["Deny", "Warn"] },
                    "namespaceSelector": {
                        "type": "object", "additionalProperties": false,
                        "properties": { "matchLabels": { "type": "object" }, "matchExpressions": { "type": "array" } },
                    },
                    "skip": {
                        "type": "array", "maxItems": 4,
                        "items": { "enum": ["tls", "authentication", "backups", "members", "pinnedImages"] },
                    },
                },
                "default": { "enabled": false, "engine": "ValidatingAdmissionPolicy", "action": "Deny", "namespaceSelector": {}, "skip": [] },
            }),
        ),
        setting(
            "dashboards",
            "For Grafana's sidecar: a ConfigMap per dashboard, with the label grafana_dashboard.",
            &[],
            json!({ "type": "boolean", "default": false }),
        ),
    ]
}

/// Replaces each setting's targets with placeholders, and takes the original value as its default.
pub fn insert_placeholders(settings: &mut [Setting], deployment: &mut Value) -> Result<()> {
    for setting in settings {
        for target in setting.targets {
            let there = target.of(deployment)?;
            let asked = if there.is_string() {
                text(setting.name)
            } else {
                value(setting.name)
            };
            let default = std::mem::replace(there, json!(asked));
            let known = &mut setting.schema["default"];
            if known.is_null() {
                let is_number = setting.schema["type"] == "integer";
                let number = default.as_str().filter(|_| is_number);
                setting.schema["default"] = match number {
                    Some(number) => serde_json::from_str(number)?,
                    None => default,
                };
            }
        }
    }
    Ok(())
}

/// Fills the locations whose content a named template of `_helpers.tpl` computes. Returns the named template `quorate.ownEnv`,
/// which lists the variables that `env` may not set.
pub fn include_helpers(deployment: &mut Value) -> Result<String> {
    *Variable("QUORATE_NAMESPACES").of(deployment)? = json!(helper("namespaceList"));
    *Variable("QUORATE_APPLICATIONS").of(deployment)? = json!(helper("applications"));
    *Variable("QUORATE_RULE_LABELS").of(deployment)? = json!(helper("ruleLabelList"));
    *Field("/spec/template/spec/volumes").of(deployment)? = json!(helper("volumes"));
    *Field("/spec/template/spec/containers/0/volumeMounts").of(deployment)? =
        json!(helper("volumeMounts"));
    let env = Field("/spec/template/spec/containers/0/env").of(deployment)?;
    let env = env.as_array_mut().context("the operator has no env")?;
    let names: Vec<_> = env
        .iter()
        .map(|variable| variable["name"].clone())
        .collect();
    env.push(json!(EXTRA_ENV));
    Ok(format!(
        "{{{{- define \"quorate.ownEnv\" }}}}{}{{{{ end }}}}\n",
        json!(names)
    ))
}

impl Target {
    fn of<'a>(&self, deployment: &'a mut Value) -> Result<&'a mut Value> {
        match self {
            Field(path) => {
                let (parent, field) = path.rsplit_once('/').context("invalid path")?;
                let parent = deployment.pointer_mut(parent);
                Ok(&mut parent.with_context(|| format!("there is no {path}"))?[field])
            }
            Variable(name) => {
                let all = deployment.pointer_mut("/spec/template/spec/containers/0/env");
                let mut all = all.and_then(Value::as_array_mut).into_iter().flatten();
                let found = all.find(|variable| variable["name"] == *name);
                Ok(&mut found.with_context(|| format!("there is no {name}"))?["value"])
            }
        }
    }
}

const TEXT: &str = "TEXT_OF_";
const VALUE: &str = "VALUE_OF_";
const HELPER: &str = "HELPER_OF_";
/// The last item of the container's `env`.
const EXTRA_ENV: &str = "EXTRA_ENV";
const HELPER_END: &str = "_INCLUDED";
const END: &str = "_END";

/// A placeholder for a string setting, which [`expression`] replaces.
pub fn text(name: &str) -> String {
    format!("{TEXT}{name}{END}")
}

/// A placeholder for a setting of any type.
pub fn value(name: &str) -> String {
    format!("{VALUE}{name}{END}")
}

/// A placeholder for the output of the named template `quorate.NAME`.
pub fn helper(name: &str) -> String {
    format!("{HELPER}{name}{HELPER_END}")
}

/// Replaces the placeholders by Helm's expressions, which YAML would have quoted.
pub fn expression(yaml: &str) -> String {
    let lines = yaml
        .lines()
        .map(|line| match line.strip_suffix(&format!("- {EXTRA_ENV}")) {
            Some(indent) => format!(
                "{indent}{{{{- range include \"quorate.env\" . | fromJsonArray }}}}\n\
             {indent}- {{{{ toJson . }}}}\n{indent}{{{{- end }}}}\n"
            ),
            None => format!("{line}\n"),
        });
    lines
        .collect::<String>()
        .replace(TEXT, "{{ quote .Values.")
        .replace(VALUE, "{{ toJson .Values.")
        .replace(HELPER, "{{ $ | include `quorate.")
        .replace(HELPER_END, "` }}")
        .replace(END, " }}")
}

/// The named template `quorate.defaults`, which sets absent values. `helm upgrade --reuse-values` omits all that are newer
/// than the release.
pub fn defaults(settings: &[Setting]) -> String {
    // `resources: null` is how a user removes the requests and limits.
    let mut text = String::from("{{- define \"quorate.defaults\" }}\n");
    for Setting { name, schema, .. } in settings.iter().filter(|it| it.name != "resources") {
        let default = &schema["default"];
        let default = match default.is_object() || default.is_array() {
            true => format!("(mustFromJson `{default}`)"),
            false => default.to_string(),
        };
        text += &format!(
            "{{{{- if not (hasKey .Values \"{name}\") }}}}{{{{ $_ := set .Values \"{name}\" {default} }}}}{{{{ end }}}}\n"
        );
    }
    text + "{{- end }}\n"
}

/// values.yaml: each with its default.
pub fn values(settings: &[Setting], notice: &str) -> Result<String> {
    let mut text = format!("# {notice}\n");
    for setting in settings {
        let default = json!({ setting.name: setting.schema["default"] });
        let default = serde_saphyr::to_string(&default)?;
        text += &format!("\n# {}\n{default}", setting.description);
    }
    Ok(text)
}

/// values.schema.json, which rejects unknown values.
pub fn schema(settings: &[Setting], notice: &str) -> Result<String> {
    // Helm adds it when the chart is a subchart.
    let mut properties = Map::from_iter([("global".to_owned(), json!({ "type": "object" }))]);
    for setting in settings {
        let mut schema = setting.schema.clone();
        schema["description"] = json!(setting.description);
        properties.insert(setting.name.into(), schema);
    }
    let schema = json!({
        "$comment": notice,
        "$schema": "http://json-schema.org/draft-07/schema#",
        "type": "object", "additionalProperties": false, "properties": properties,
    });
    Ok(serde_json::to_string_pretty(&schema)? + "\n")
}
