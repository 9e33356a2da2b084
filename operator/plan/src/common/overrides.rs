//! Validates `spec.podOverrides`, a partial PodTemplateSpec, and merges it over the operator's own pod template.
//!
//! The schema takes anything (a whole PodTemplateSpec in it would be 334 KB), so everything is checked here: that each
//! field exists, and that none carries what the operator decides.

use std::collections::BTreeSet;

use k8s_openapi::DeepMerge;
use k8s_openapi::api::core::v1::{Capabilities, Container, PodTemplateSpec, SecurityContext};
use quorate_api::PodOverrides;
use serde_json::Value;

use super::canonical;
use super::check::{ValidationErrors, is_dns_subdomain};
use super::names::KindNames;

const ROOT: &str = "spec.podOverrides";
/// The operator's own container, and the component in its labels.
pub(crate) const MEMBER: &str = "member";
const ADDRESS: &str = "members listen on their pod's own address";
const IDENTITY: &str = "peers find a member by the name that the StatefulSet gives";
const ACCOUNT: &str = "members use their own ServiceAccount, which has no permissions";
const RESTRICTED: &str = "the restricted security profile forbids it";
const OWN_SECURITY: &str =
    "every container gets what the restricted security profile demands, and no more";
const PROBES: &str = "the operator depends on its own probes";
const START: &str = "the operator starts the members; add another container for your own programs";
const OWN_LABEL: &str = "labels and annotations of app.kubernetes.io and quorate.dev are the operator's: choose another prefix";
const SET_LABEL: &str = "the StatefulSet's controller sets it on its pods";
const OWN_VOLUME: &str =
    "the operator mounts data, config, tmp and tls itself: choose another name";
const OWN_MOUNT: &str = "it overlaps a path that the operator mounts: choose another path";

/// A path pattern into a pod template. Spaces separate its steps, because keys contain dots and slashes. List items are
/// addressed by merge key, and a trailing `*` matches any suffix. A mount path also matches its parents and children.
type FieldPath = &'static str;

/// The fields that `podOverrides` must not set, each with the reason.
pub fn forbidden_overrides(kind: KindNames) -> impl Iterator<Item = (FieldPath, String)> {
    let ports = kind.ports.iter();
    let ports: Vec<_> = ports
        .map(|port| format!("{} {}", port.number, port.name))
        .collect();
    let ports = format!("the ports are fixed: {}", ports.join(", "));
    let always = FORBIDDEN.iter();
    always
        .map(|(steps, why)| (*steps, (*why).to_owned()))
        .chain([(PORTS, ports)])
}

const PORTS: FieldPath = "spec containers member ports";

/// The fields that are forbidden for every kind.
const FORBIDDEN: &[(FieldPath, &str)] = &[
    ("metadata name", IDENTITY),
    ("metadata generateName", IDENTITY),
    ("metadata namespace", "pods are in the resource's namespace"),
    ("metadata ownerReferences", "the StatefulSet owns its pods"),
    (
        "metadata finalizers",
        "a pod that cannot be deleted blocks every repair",
    ),
    ("metadata labels app.kubernetes.io/*", OWN_LABEL),
    ("metadata labels quorate.dev/*", OWN_LABEL),
    ("metadata labels statefulset.kubernetes.io/*", SET_LABEL),
    ("metadata labels apps.kubernetes.io/*", SET_LABEL),
    ("metadata labels controller-revision-hash", SET_LABEL),
    ("metadata annotations quorate.dev/*", OWN_LABEL),
    (
        "metadata annotations container.apparmor.security.beta.kubernetes.io/*",
        RESTRICTED,
    ),
    ("spec hostNetwork", ADDRESS),
    ("spec hostPID", RESTRICTED),
    ("spec hostIPC", RESTRICTED),
    ("spec os", "members run only on Linux"),
    ("spec hostname", IDENTITY),
    ("spec hostnameOverride", IDENTITY),
    ("spec setHostnameAsFQDN", IDENTITY),
    ("spec subdomain", IDENTITY),
    ("spec nodeName", "use pods.nodeSelector"),
    ("spec nodeSelector", "use pods.nodeSelector"),
    ("spec tolerations", "use pods.tolerations"),
    ("spec priorityClassName", "use pods.priorityClassName"),
    ("spec imagePullSecrets", "use pods.imagePullSecrets"),
    (
        "spec terminationGracePeriodSeconds",
        "use pods.terminationGracePeriodSeconds",
    ),
    ("spec restartPolicy", "a StatefulSet allows only Always"),
    (
        "spec activeDeadlineSeconds",
        "a StatefulSet does not allow it",
    ),
    (
        "spec ephemeralContainers",
        "a pod template does not allow it",
    ),
    ("spec serviceAccount", ACCOUNT),
    ("spec serviceAccountName", ACCOUNT),
    ("spec automountServiceAccountToken", ACCOUNT),
    ("spec volumes data", OWN_VOLUME),
    ("spec volumes config", OWN_VOLUME),
    ("spec volumes tmp", OWN_VOLUME),
    ("spec volumes tls", OWN_VOLUME),
    ("spec volumes quorate-*", OWN_VOLUME),
    ("spec containers member image", "use image"),
    ("spec containers member command", START),
    ("spec containers member args", START),
    ("spec containers member resources", "use resources"),
    (
        "spec containers member env QUORATE_*",
        "use the fields of the spec: this prefix is reserved for the operator",
    ),
    (
        "spec containers member volumeMounts /var/lib/quorate",
        OWN_MOUNT,
    ),
    (
        "spec containers member volumeMounts /etc/quorate*",
        OWN_MOUNT,
    ),
    ("spec containers member volumeMounts /tmp", OWN_MOUNT),
    ("spec containers member livenessProbe", PROBES),
    ("spec containers member readinessProbe", PROBES),
    ("spec containers member startupProbe", PROBES),
    ("spec securityContext runAsNonRoot", RESTRICTED),
    ("spec securityContext runAsUser", RESTRICTED),
    ("spec securityContext seccompProfile", RESTRICTED),
    ("spec securityContext seLinuxOptions", RESTRICTED),
    ("spec securityContext appArmorProfile", RESTRICTED),
    ("spec securityContext sysctls", RESTRICTED),
    ("spec securityContext windowsOptions", RESTRICTED),
    ("spec containers * ports * hostPort", RESTRICTED),
    ("spec initContainers * ports * hostPort", RESTRICTED),
    // In any probe or lifecycle hook.
    ("spec containers * * httpGet host", RESTRICTED),
    ("spec containers * * tcpSocket host", RESTRICTED),
    ("spec containers * lifecycle * httpGet host", RESTRICTED),
    ("spec containers * lifecycle * tcpSocket host", RESTRICTED),
    ("spec initContainers * * httpGet host", RESTRICTED),
    ("spec initContainers * * tcpSocket host", RESTRICTED),
    ("spec initContainers * lifecycle * httpGet host", RESTRICTED),
    (
        "spec initContainers * lifecycle * tcpSocket host",
        RESTRICTED,
    ),
    ("spec containers * securityContext", OWN_SECURITY),
    ("spec initContainers * securityContext", OWN_SECURITY),
];

/// The sources of a volume that the restricted profile of Pod Security Standards admits.
const VOLUME_SOURCES: [&str; 8] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// Overrides that can be merged.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overrides(PodTemplateSpec);

impl Overrides {
    /// Checks `spec.podOverrides`.
    pub(crate) fn checked(
        overrides: Option<&PodOverrides>,
        kind: KindNames,
        errors: &mut ValidationErrors,
    ) -> Self {
        let Some(PodOverrides(fields)) = overrides else {
            return Self::default();
        };
        let given = Value::Object(fields.clone());
        let template = match serde_json::from_value::<PodTemplateSpec>(given.clone()) {
            Ok(template) => template,
            Err(error) => {
                errors.add(ROOT, format!("is not a valid PodTemplateSpec: {error}"));
                return Self::default();
            }
        };
        // Deserializing drops unknown fields and fills in required ones, so a round trip reveals both.
        let understood = serde_json::to_value(&template).unwrap_or_default();
        check_unknown_fields(ROOT, &given, &understood, errors);
        for (pattern, reason) in forbidden_overrides(kind) {
            let steps: Vec<_> = pattern.split(' ').collect();
            forbidden(ROOT, &given, &steps, &reason, errors);
        }
        volumes(&given, errors);
        names(&given, errors);
        variables(&given, errors);
        if let Some(metadata) = &template.metadata {
            errors.metadata(&format!("{ROOT}.metadata"), metadata);
        }
        check_images(&given, errors);
        mounts(&given, errors);
        Self(template)
    }

    /// Applies the overrides as a strategic merge: objects by field, keyed lists by key, other lists as a whole.
    pub(crate) fn merge_into(&self, own: PodTemplateSpec) -> PodTemplateSpec {
        if self.0 == PodTemplateSpec::default() {
            return own;
        }
        let mut template = own.clone();
        template.merge_from(self.0.clone());
        if let Some(spec) = &mut template.spec {
            let added = spec.init_containers.iter_mut().flatten();
            let all = spec.containers.iter_mut().chain(added);
            all.for_each(restrict);
        }
        canonical::template(template, &own)
    }
}

/// Gives a container the security context that the `restricted` Pod Security Standard requires. The pod sets the rest.
fn restrict(container: &mut Container) {
    container
        .security_context
        .get_or_insert_with(|| SecurityContext {
            allow_privilege_escalation: Some(false),
            capabilities: Some(Capabilities {
                drop: Some(vec!["ALL".into()]),
                add: None,
            }),
            ..SecurityContext::default()
        });
}

/// Checks that each volume has exactly one source, and an allowed one. Without any, the API server would add an `emptyDir`.
fn volumes(given: &Value, errors: &mut ValidationErrors) {
    for (name, volume) in children(&given["spec"]["volumes"]) {
        let sources: Vec<_> = children(volume)
            .map(|(field, _)| field)
            .filter(|field| *field != "name")
            .collect();
        let message = match sources.len() {
            0 => Some(format!(
                "has no source: use one of {}",
                VOLUME_SOURCES.join(", ")
            )),
            1 => None,
            _ => Some(format!(
                "has more than one source: choose one of {}",
                sources.join(", ")
            )),
        };
        if let Some(message) = message {
            errors.add(format!("{ROOT}.spec.volumes.{name}"), message);
        }
        for source in sources {
            if !VOLUME_SOURCES.contains(&source) {
                errors.add(
                    format!("{ROOT}.spec.volumes.{name}.{source}"),
                    format!("{RESTRICTED}; use one of {}", VOLUME_SOURCES.join(", ")),
                );
            }
        }
    }
}

fn check_unknown_fields(
    path: &str,
    given: &Value,
    understood: &Value,
    errors: &mut ValidationErrors,
) {
    match (given, understood) {
        (Value::Null, _) => errors.add(path, "must not be null: set a value, or leave it out"),
        (Value::Object(given), Value::Object(understood)) => {
            for (name, value) in given {
                let path = format!("{path}.{name}");
                match understood.get(name) {
                    None if value.is_null() => {
                        check_unknown_fields(&path, value, &Value::Null, errors)
                    }
                    None => errors.add(
                        path,
                        "is not a field of a PodTemplateSpec; check its spelling",
                    ),
                    Some(understood) => check_unknown_fields(&path, value, understood, errors),
                }
            }
            for (name, value) in understood {
                if !given.contains_key(name) && value.as_str() == Some("") {
                    errors.add(format!("{path}.{name}"), "is required");
                }
            }
        }
        (Value::Array(given), Value::Array(understood)) => {
            for (at, (given, understood)) in given.iter().zip(understood).enumerate() {
                check_unknown_fields(&format!("{path}[{at}]"), given, understood, errors);
            }
        }
        _ => {}
    }
}

fn forbidden(
    path: &str,
    node: &Value,
    pattern: &[&str],
    reason: &str,
    errors: &mut ValidationErrors,
) {
    let Some((step, rest)) = pattern.split_first() else {
        errors.add(path, reason);
        return;
    };
    let matches = |name: &str| {
        if step.starts_with('/') {
            let own = path_components(step);
            own.iter()
                .zip(path_components(name))
                .all(|(own, other)| matches_pattern(own, other))
        } else {
            matches_pattern(step, name)
        }
    };
    for (name, child) in children(node).filter(|(name, _)| matches(name)) {
        forbidden(&format!("{path}.{name}"), child, rest, reason, errors);
    }
}

fn matches_pattern(step: &str, name: &str) -> bool {
    match step.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == step,
    }
}

/// The components of a path, with `.` and `..` resolved.
fn path_components(path: &str) -> Vec<&str> {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    segments
}

/// Rejects invalid and duplicate names.
fn names(given: &Value, errors: &mut ValidationErrors) {
    let spec = &given["spec"];
    for list in ["volumes", "containers", "initContainers"] {
        let path = format!("{ROOT}.spec.{list}");
        for (name, item) in children(&spec[list]) {
            let mounts = &item["volumeMounts"];
            check_unique(&format!("{path}.{name}.volumeMounts"), mounts, errors);
            if !is_dns_subdomain(name) || name.contains('.') || name.len() > 63 {
                let message = "must be lower-case letters, digits and '-', at most 63, and begin and end with a letter or digit";
                errors.add(format!("{path}.{name}.name"), message);
            }
        }
        check_unique(&path, &spec[list], errors);
    }
}

/// Rejects duplicate keys in a list, because the merge would combine their items.
fn check_unique(path: &str, list: &Value, errors: &mut ValidationErrors) {
    let mut keys = BTreeSet::new();
    for (key, _) in children(list) {
        if !keys.insert(key) {
            errors.add(format!("{path}.{key}"), "appears twice: remove one");
        }
    }
}

/// The longest `NAME=VALUE` that Linux passes to a program: MAX_ARG_STRLEN without the terminating NUL.
const MAX_ENV_VAR_BYTES: usize = 131_071;

/// Rejects oversized variables. The container would fail to start with only "argument list too long".
fn variables(given: &Value, errors: &mut ValidationErrors) {
    let spec = &given["spec"];
    for list in ["containers", "initContainers"] {
        for (container, fields) in children(&spec[list]) {
            for (name, variable) in children(&fields["env"]) {
                let value = variable["value"].as_str().unwrap_or_default();
                let bytes = name.len() + 1 + value.len();
                if bytes > MAX_ENV_VAR_BYTES {
                    errors.add(
                        format!("{ROOT}.spec.{list}.{container}.env.{name}.value"),
                        format!(
                            "is too long: with its name it has {bytes} bytes, and no program on Linux gets more than \
                             {MAX_ENV_VAR_BYTES}; mount it as a file, from a ConfigMap or a Secret"
                        ),
                    );
                }
            }
        }
    }
}

/// Requires an image for added containers. The API server would report that only on the StatefulSet.
fn check_images(given: &Value, errors: &mut ValidationErrors) {
    let spec = &given["spec"];
    for list in ["containers", "initContainers"] {
        for (name, container) in children(&spec[list]) {
            if name != MEMBER && container["image"].as_str().is_none_or(str::is_empty) {
                errors.add(format!("{ROOT}.spec.{list}.{name}.image"), "is required");
            }
        }
    }
}

/// Checks that each mount names one of the operator's volumes or an added one.
fn mounts(given: &Value, errors: &mut ValidationErrors) {
    let spec = &given["spec"];
    let given = children(&spec["volumes"]).map(|(name, _)| name);
    let own = ["data", "config", "tmp", "tls"].into_iter();
    let volumes: Vec<_> = own.chain(given).collect();
    for list in ["containers", "initContainers"] {
        for (container, fields) in children(&spec[list]) {
            for (path, mount) in children(&fields["volumeMounts"]) {
                let name = mount["name"].as_str().unwrap_or_default();
                if !name.is_empty() && !volumes.contains(&name) {
                    errors.add(
                        format!("{ROOT}.spec.{list}.{container}.volumeMounts.{path}.name"),
                        format!("there is no volume `{name}`: add it to {ROOT}.spec.volumes"),
                    );
                }
            }
        }
    }
}

/// The fields of an object, or the items of a list by merge key. Items without a key are named `item`.
fn children(node: &Value) -> Box<dyn Iterator<Item = (&str, &Value)> + '_> {
    match node {
        Value::Object(fields) => {
            Box::new(fields.iter().map(|(name, value)| (name.as_str(), value)))
        }
        Value::Array(items) => Box::new(items.iter().map(|item| {
            let key = item.get("mountPath").or_else(|| item.get("name"));
            (key.and_then(Value::as_str).unwrap_or("item"), item)
        })),
        _ => Box::new(std::iter::empty()),
    }
}
