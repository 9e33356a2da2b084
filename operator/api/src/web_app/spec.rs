//! The spec of a WebApp.

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar, Probe};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::container::{self, Volume};
use super::delivery::{Autoscaling, Rollout};
use super::network::{HttpRoute, Ingress, Security};
use super::slo::{Monitoring, Slo};
use super::status::WebAppStatus;
use crate::rules::{NAME, Rule};
use crate::{InheritedMetadata, Pods, Resources, Service, TopicAccess, Tracing};

const IMAGE: Rule = (
    crate::rules::IMAGE.0,
    "image must be an image reference without spaces, such as registry.example.com/shop:1.4",
);
const HAS_METRICS: Rule = (
    "!has(self.slo) && !has(self.rollout) || has(self.monitoring) && self.monitoring.enabled || has(self.slo) && has(self.slo.queries)",
    "monitoring.enabled must be true for slo and rollout, unless slo.queries reads other metrics",
);

/// A stateless HTTP application.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "WebApp",
    shortname = "web",
    doc = "An HTTP application with autoscaling, an SLO, canaries and connections to its stores.",
    status = "WebAppStatus",
    namespaced,
    derive = "PartialEq",
    category = "quorate",
    cel,
    validation = NAME,
    scale(spec_replicas_path = ".spec.replicas", status_replicas_path = ".status.replicas", label_selector_path = ".status.selector"),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".status.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.currentVersion"),
    printcolumn(name = "Budget", type_ = "string", json_path = ".status.errorBudgetRemaining"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Health", type_ = "string", json_path = ".status.conditions[?(@.type==\"Degraded\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Endpoints", type_ = "string", json_path = ".status.endpoints.client", priority = "1")
)]
#[x_kube(validation = HAS_METRICS)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WebAppSpec {
    /// The container image. Kubernetes requires it.
    #[schemars(length(max = 512))]
    #[x_kube(validation = IMAGE)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Replaces the image's entrypoint. `quorate up` requires it.
    #[schemars(length(max = 256))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// The arguments of the command.
    #[schemars(length(max = 256))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// The HTTP port of the container and of the Service. The application gets it as `PORT`.
    #[serde(default = "default_port")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// The number of pods. With autoscaling, it is the initial number, and 0 stops all pods.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 0, max = 10_000))]
    pub replicas: i32,
    /// Environment variables, as in a container. They override those of `uses`.
    #[schemars(schema_with = "container::env")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<EnvVar>,
    /// Secrets and ConfigMaps whose keys become variables, as in a container.
    #[schemars(schema_with = "container::env_from")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env_from: Vec<EnvFromSource>,
    /// Secrets, ConfigMaps and empty folders to mount.
    #[schemars(length(max = 64))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    /// As in a container. By default a pod is ready when `port` accepts connections.
    #[schemars(schema_with = "container::probe")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness_probe: Option<Probe>,
    /// As in a container.
    #[schemars(schema_with = "container::probe")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub liveness_probe: Option<Probe>,
    /// As in a container.
    #[schemars(schema_with = "container::probe")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_probe: Option<Probe>,
    /// Resource requests and limits of each pod.
    #[serde(default)]
    pub resources: Resources,
    /// The pods' ServiceAccount. Without one, they get no API token.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Labels and annotations of every generated object, including pods. A change replaces the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_metadata: Option<InheritedMetadata>,
    /// Pod scheduling and lifecycle settings.
    #[serde(default)]
    pub pods: Pods,
    /// Labels and annotations of the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_overrides: Option<container::PodOverrides>,
    /// The resources in this namespace that the application connects to.
    #[schemars(length(max = 16))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<Use>,
    /// The Service `NAME-web`.
    #[serde(default)]
    pub service: Service,
    /// An Ingress for the Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<Ingress>,
    /// A Gateway API HTTPRoute for the Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_route: Option<HttpRoute>,
    /// A HorizontalPodAutoscaler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Autoscaling>,
    /// Prometheus scrape settings. Off if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Service level objectives. With monitoring, the defaults apply if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slo: Option<Slo>,
    /// Sets the `OTEL_*` variables for trace export.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tracing: Option<Tracing>,
    /// The NetworkPolicy and the pods' security context.
    #[serde(default)]
    pub security: Security,
    /// A canary or blue-green rollout by Argo Rollouts. If absent, updates are rolling.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// If true, the operator makes no changes but still updates the status.
    #[serde(default)]
    pub paused: bool,
}

/// A resource that the application connects to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Use {
    /// Its kind, such as `Cache`.
    #[schemars(length(min = 1, max = 32))]
    pub kind: String,
    /// Its name.
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// A prefix for its variables, such as `SESSIONS_`.
    #[schemars(length(min = 1, max = 63))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The user to log in as, for a Cache with `acl` or a CommitLog.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// For a CommitLog, instead of `user`: generates the user `webapp/NAME` with these rights.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<TopicAccess>,
    /// The tenant of a JobQueue. Defaults to the first.
    #[schemars(length(min = 1, max = 63))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The region of a GeoStore. Defaults to the first.
    #[schemars(length(min = 1, max = 63))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

fn default_port() -> i32 {
    8080
}

fn default_replicas() -> i32 {
    2
}
