//! The operator's own manifests: least-privilege RBAC and a Deployment with two replicas. `cargo xtask gen` writes them to
//! examples/operator.yaml and derives charts/quorate from them.

mod deletion;
mod metadata;
mod web_app;

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvVar, EnvVarSource, HTTPGetAction, Namespace, ObjectFieldSelector,
    PodSecurityContext, PodSpec, PodTemplateSpec, Probe, ResourceRequirements, SeccompProfile,
    ServiceAccount, TopologySpreadConstraint,
};
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::api::rbac::v1::{
    ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_plan::{Registry, restricted_security_context};
use serde_json::{Value, to_value};

use crate::settings::{CLUSTER_DOMAIN, LEASE_DURATION_SECONDS, LOG};

pub use metadata::{NAME, NAMESPACE};
use metadata::{cluster_scoped, namespaced, selector};
use web_app::admission_policies;

/// The Role for the lease. It has its own name, because a single-namespace install may bind the other rights in the same
/// namespace.
const LEASE_ROLE: &str = "quorate-operator-lease";

const HEALTH_PORT: i32 = 8080;
const RBAC: &str = "rbac.authorization.k8s.io";

/// Everything that an operator of these kinds needs, in the order of application.
///
/// # Errors
/// When an object cannot be written as JSON.
pub fn manifests(image: &str, kinds: Registry) -> serde_json::Result<Vec<Value>> {
    let mut objects = vec![
        to_value(namespace())?,
        to_value(ServiceAccount {
            metadata: namespaced(NAME),
            ..ServiceAccount::default()
        })?,
        to_value(cluster_role(
            NAME,
            [rules(kinds), application_rules()].concat(),
        ))?,
        to_value(ClusterRoleBinding {
            metadata: cluster_scoped(NAME),
            role_ref: role_ref("ClusterRole", NAME),
            subjects: Some(vec![subject()]),
        })?,
        to_value(Role {
            metadata: namespaced(LEASE_ROLE),
            rules: Some(vec![rule(
                "coordination.k8s.io",
                &["leases"],
                &["create", "get", "update"],
            )]),
        })?,
        to_value(RoleBinding {
            metadata: namespaced(LEASE_ROLE),
            role_ref: role_ref("Role", LEASE_ROLE),
            subjects: Some(vec![subject()]),
        })?,
        to_value(aggregated("view", &["get", "list", "watch"], kinds))?,
        to_value(aggregated(
            "edit",
            &["create", "delete", "deletecollection", "patch", "update"],
            kinds,
        ))?,
        to_value(deletion::policy(kinds))?,
        to_value(deletion::binding())?,
        to_value(deployment(image))?,
        to_value(PodDisruptionBudget {
            metadata: namespaced(NAME),
            spec: Some(PodDisruptionBudgetSpec {
                max_unavailable: Some(IntOrString::Int(1)),
                selector: Some(selector()),
                ..PodDisruptionBudgetSpec::default()
            }),
            status: None,
        })?,
        to_value(network_policy())?,
    ];
    objects.extend(admission_policies(kinds));
    Ok(objects)
}

/// Admits the kubelet and Prometheus to the health port under a default-deny policy, and nothing else.
fn network_policy() -> NetworkPolicy {
    NetworkPolicy {
        metadata: namespaced(NAME),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector()),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(vec![NetworkPolicyIngressRule {
                ports: Some(vec![NetworkPolicyPort {
                    port: Some(IntOrString::String("health".to_owned())),
                    protocol: Some("TCP".to_owned()),
                    end_port: None,
                }]),
                from: None,
            }]),
            egress: None,
        }),
    }
}

/// The operator's permissions in the namespaces of its resources.
fn rules(kinds: Registry) -> Vec<PolicyRule> {
    let plurals: Vec<String> = kinds
        .iter()
        .map(|kind| kind.names().plural.clone())
        .collect();
    let statuses: Vec<String> = plurals
        .iter()
        .map(|plural| format!("{plural}/status"))
        .collect();
    let finalizers: Vec<String> = plurals
        .iter()
        .map(|plural| format!("{plural}/finalizers"))
        .collect();
    // The objects of a pool are deleted when the spec removes it.
    let owned = &["create", "delete", "list", "patch", "watch"];
    vec![
        rule("quorate.dev", &plurals, &["list", "watch"]),
        rule("quorate.dev", &statuses, &["patch"]),
        // The admission plugin OwnerReferencesPermissionEnforcement, which OpenShift enables, requires it for blockOwnerDeletion.
        rule("quorate.dev", &finalizers, &["update"]),
        // They show whether a member could move away from another.
        rule("", &["nodes"], &["list", "watch"]),
        // They hold the zone of each pod's node.
        rule("discovery.k8s.io", &["endpointslices"], &["list", "watch"]),
        rule("", &["configmaps", "serviceaccounts", "services"], owned),
        rule("apps", &["statefulsets"], owned),
        rule("networking.k8s.io", &["networkpolicies"], owned),
        rule("policy", &["poddisruptionbudgets"], owned),
        rule(
            "monitoring.coreos.com",
            &["prometheusrules"],
            &["create", "list", "patch", "watch"],
        ),
        // Only created and read. They are deleted with their resource or by their TTL.
        rule(
            "argoproj.io",
            &["analysisruns"],
            &["create", "list", "watch"],
        ),
        rule(
            "",
            &["persistentvolumeclaims", "pods"],
            &["delete", "list", "patch", "watch"],
        ),
        // A dead member's pod is marked as not Ready, which takes it out of the client Service.
        rule("", &["pods/status"], &["patch"]),
        // Secrets are read by name, and never listed. Tokens are created and deleted, and issued
        // certificates are renewed.
        rule("", &["secrets"], &["create", "delete", "get", "update"]),
        rule(
            "cert-manager.io",
            &["certificates"],
            &["create", "delete", "list", "patch"],
        ),
        rule("events.k8s.io", &["events"], &["create", "get", "patch"]),
        // Only events say why a pod cannot be created, or cannot mount a volume.
        rule("", &["events"], &["list"]),
    ]
}

/// The further permissions of an operator with `--applications`.
pub fn application_rules() -> Vec<PolicyRule> {
    let verbs = ["create", "delete", "list", "patch", "watch"];
    let types = quorate_plan::APPLICATION_TYPES.iter();
    types
        .map(|it| rule(it.group_version().0, &[it.plural], &verbs))
        // Argo Rollouts takes promote, abort and retry from the status.
        .chain([rule("argoproj.io", &["rollouts/status"], &["patch"])])
        .collect()
}

/// A ClusterRole that adds our kinds to Kubernetes' `view` or `edit` role.
fn aggregated(role: &str, verbs: &[&str], kinds: Registry) -> ClusterRole {
    let plurals: Vec<String> = kinds
        .iter()
        .flat_map(|kind| {
            let plural = &kind.names().plural;
            [plural.clone(), format!("{plural}/scale")]
        })
        .collect();
    let mut made = cluster_role(
        &format!("quorate-{role}"),
        vec![rule("quorate.dev", &plurals, verbs)],
    );
    let labels = made.metadata.labels.get_or_insert_default();
    // Kubernetes aggregates `view` into `edit`.
    let into: &[&str] = match role {
        "view" => &["view", "edit", "admin"],
        _ => &["edit", "admin"],
    };
    for role in into {
        labels.insert(format!("{RBAC}/aggregate-to-{role}"), "true".to_owned());
    }
    made
}

fn deployment(image: &str) -> Deployment {
    let labels = selector().match_labels;
    let template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: labels.clone(),
            annotations: Some(
                [
                    ("prometheus.io/scrape", "true".to_owned()),
                    ("prometheus.io/port", HEALTH_PORT.to_string()),
                    ("prometheus.io/path", "/metrics".to_owned()),
                ]
                .map(|(key, value)| (key.to_owned(), value))
                .into(),
            ),
            ..ObjectMeta::default()
        }),
        spec: Some(PodSpec {
            service_account_name: Some(NAME.to_owned()),
            containers: vec![container(image)],
            // The image sets the user. OpenShift assigns its own, and refuses a pod that names another.
            security_context: Some(PodSecurityContext {
                run_as_non_root: Some(true),
                seccomp_profile: Some(SeccompProfile {
                    type_: "RuntimeDefault".to_owned(),
                    localhost_profile: None,
                }),
                ..PodSecurityContext::default()
            }),
            topology_spread_constraints: Some(vec![TopologySpreadConstraint {
                max_skew: 1,
                topology_key: "kubernetes.io/hostname".to_owned(),
                when_unsatisfiable: "ScheduleAnyway".to_owned(),
                label_selector: Some(selector()),
                ..TopologySpreadConstraint::default()
            }]),
            termination_grace_period_seconds: Some(30),
            ..PodSpec::default()
        }),
    };
    Deployment {
        metadata: namespaced(NAME),
        spec: Some(DeploymentSpec {
            // One leader and one standby.
            replicas: Some(2),
            selector: selector(),
            template,
            ..DeploymentSpec::default()
        }),
        status: None,
    }
}

fn container(image: &str) -> Container {
    let pod_field_env = |name: &str, field: &str| EnvVar {
        name: name.to_owned(),
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                api_version: None,
                field_path: field.to_owned(),
            }),
            ..EnvVarSource::default()
        }),
        value: None,
    };
    let plain = |name: &str, value: &str| EnvVar {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        value_from: None,
    };
    let amounts = |amounts: [(&str, &str); 2]| {
        Some(
            amounts
                .map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())))
                .into(),
        )
    };
    Container {
        name: NAME.to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec![format!("/usr/local/bin/{NAME}")]),
        env: Some(vec![
            pod_field_env("QUORATE_IDENTITY", "metadata.name"),
            pod_field_env("QUORATE_OPERATOR_NAMESPACE", "metadata.namespace"),
            pod_field_env("QUORATE_LEASE_NAMESPACE", "metadata.namespace"),
            // Members whose resource names no image run the operator's own.
            plain("QUORATE_DEFAULT_IMAGE", image),
            // All namespaces, and no Prometheus.
            plain("QUORATE_NAMESPACE", ""),
            plain("QUORATE_NAMESPACES", ""),
            plain("QUORATE_PROMETHEUS", ""),
            plain("QUORATE_PROMETHEUS_TENANT", ""),
            plain("QUORATE_PROMETHEUS_FAILURE_POLICY", "Fail"),
            plain("QUORATE_RULE_LABELS", ""),
            plain("QUORATE_RUNBOOK_URL", ""),
            plain("QUORATE_CLUSTER_DOMAIN", CLUSTER_DOMAIN),
            plain("QUORATE_ARGO_INSTANCE_ID", ""),
            plain("QUORATE_APPLICATIONS", "true"),
            plain(
                "QUORATE_LEASE_DURATION_SECONDS",
                &LEASE_DURATION_SECONDS.to_string(),
            ),
            plain("QUORATE_LOG", LOG),
            plain("QUORATE_LOG_FORMAT", "json"),
        ]),
        ports: Some(vec![ContainerPort {
            name: Some("health".to_owned()),
            container_port: HEALTH_PORT,
            ..ContainerPort::default()
        }]),
        // Well beyond the lease duration: a standby replaces a frozen leader before the kubelet restarts it.
        liveness_probe: Some(probe("/livez", 10, 4)),
        readiness_probe: Some(probe("/readyz", 2, 3)),
        resources: Some(ResourceRequirements {
            requests: amounts([("cpu", "50m"), ("memory", "64Mi")]),
            limits: Some([("memory".to_owned(), Quantity("256Mi".to_owned()))].into()),
            claims: None,
        }),
        security_context: Some(restricted_security_context()),
        ..Container::default()
    }
}

fn probe(path: &str, period: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String("health".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}

fn namespace() -> Namespace {
    let mut metadata = cluster_scoped(NAMESPACE);
    metadata.labels.get_or_insert_default().insert(
        "pod-security.kubernetes.io/enforce".to_owned(),
        "restricted".to_owned(),
    );
    Namespace {
        metadata,
        ..Namespace::default()
    }
}

fn rule(group: &str, resources: &[impl ToString], verbs: &[&str]) -> PolicyRule {
    PolicyRule {
        api_groups: Some(vec![group.to_owned()]),
        resources: Some(resources.iter().map(ToString::to_string).collect()),
        verbs: verbs.iter().map(ToString::to_string).collect(),
        ..PolicyRule::default()
    }
}

fn cluster_role(name: &str, rules: Vec<PolicyRule>) -> ClusterRole {
    ClusterRole {
        metadata: cluster_scoped(name),
        rules: Some(rules),
        aggregation_rule: None,
    }
}

fn role_ref(kind: &str, name: &str) -> RoleRef {
    RoleRef {
        api_group: RBAC.to_owned(),
        kind: kind.to_owned(),
        name: name.to_owned(),
    }
}

fn subject() -> Subject {
    Subject {
        kind: "ServiceAccount".to_owned(),
        name: NAME.to_owned(),
        namespace: Some(NAMESPACE.to_owned()),
        api_group: None,
    }
}
