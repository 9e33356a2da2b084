//! The part of a CRD that all kinds share: API group, common spec fields, their rules, and printer columns.

use schemars::Schema;

use crate::common::{
    InheritedMetadata, Logging, Monitoring, NetworkPolicy, PodOverrides, Pods, Resources,
    RolloutSpec, Service, Slo, Tls, Tracing,
};

/// Declares a kind's spec and its custom resource. The struct lists the kind's own attributes and fields, and the macro adds
/// the common ones. After the struct come:
///
/// - `slo_classes = RULE;`: the rule that restricts `slo.classes` to the kind's request classes.
/// - `resources = TYPE;`: an optional type for `resources`, which dereferences to [`Resources`].
/// - `wide_column(...);`: any number of printer columns for `-o wide`.
/// - `describe { ... }`: optional doc comments that replace the descriptions of common fields in the CRD.
///
/// It is a macro because `#[serde(flatten)]` drops the field path from errors and does not support `deny_unknown_fields`.
#[macro_export]
macro_rules! custom_resource {
    (
        $(#[$($attribute:tt)*])*
        pub struct $spec:ident { $($own:tt)* }
        slo_classes = $slo_classes:ident;
        $(resources = $resources:ty;)?
        $(wide_column($($column:tt)*);)*
        $(describe { $($(#[doc = $line:literal])+ $field:ident,)+ })?
    ) => {
        #[derive(::kube::CustomResource, ::kube::KubeSchema, Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        $(#[$($attribute)*])*
        #[kube(
            group = "quorate.dev",
            version = "v1alpha1",
            namespaced,
            derive = "PartialEq",
            category = "quorate",
            cel,
            validation = $crate::rules::NAME,
            printcolumn(name = "Version", type_ = "string", json_path = ".status.currentVersion"),
            printcolumn(name = "Budget", type_ = "string", json_path = ".status.errorBudgetRemaining"),
            printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
            printcolumn(name = "Health", type_ = "string", json_path = ".status.conditions[?(@.type==\"Degraded\")].reason"),
            printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
            $(printcolumn($($column)*, priority = "1"),)*
            printcolumn(name = "Service", type_ = "string", json_path = ".status.endpoints.service[0]", priority = "1"),
            printcolumn(name = "Endpoints", type_ = "string", json_path = ".status.endpoints.client", priority = "1")
        )]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        $($(#[schemars(transform = $crate::spec::describe(stringify!($field), &[$($line),+]))])+)?
        pub struct $spec {
            $($own)*
            /// Container image of the members. Defaults to the operator's image. Set it to control when members are upgraded.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(length(max = 512))]
            #[x_kube(validation = $crate::rules::IMAGE)]
            pub image: Option<String>,
            /// The version that the image's binary must report. If set, an upgrade stops at the first member that reports another
            /// version.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(length(max = 63))]
            #[x_kube(validation = $crate::rules::VERSION)]
            pub version: Option<String>,
            /// Resource requests and limits of each member.
            #[serde(default)]
            pub resources: $crate::first_type!($($resources,)? $crate::Resources),
            /// TLS certificates. By default the operator issues them, and clients must use TLS.
            #[serde(default)]
            #[schemars(transform = $crate::spec::without_default)]
            pub tls: $crate::Tls,
            /// Additional HTTP `Host` names accepted without TLS, such as store.example.com or *.example.com. The names of the pod
            /// and the client Service, IP addresses and `localhost` are always accepted. Other names get 403, which prevents DNS
            /// rebinding. gRPC is exempt.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(length(max = 32), inner(length(max = 253)))]
            #[x_kube(validation = $crate::rules::HOSTS)]
            pub allowed_hosts: Option<Vec<String>>,
            /// Origins whose web pages may write, such as https://panel.example.com. Writes from other origins get 403.
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            #[schemars(length(max = 32), inner(length(max = 270)))]
            #[x_kube(validation = $crate::rules::ORIGINS)]
            pub allowed_origins: Vec<String>,
            /// The longest time for which a replaced password, anonymous access or plaintext access stays valid while bound
            /// clients move over. With 0 it ends at once. Defaults to 3600.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(range(min = 0, max = 2_592_000))]
            pub client_overlap_seconds: Option<i32>,
            /// The client Service.
            #[serde(default)]
            pub service: $crate::Service,
            /// The generated NetworkPolicy. By default it admits all clients, unless another policy isolates the pods, and does not restrict egress.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub network_policy: Option<$crate::NetworkPolicy>,
            /// Prometheus scrape settings and alert labels.
            #[serde(default)]
            pub monitoring: $crate::Monitoring,
            /// Service level objectives.
            #[serde(default)]
            #[x_kube(validation = $slo_classes)]
            pub slo: $crate::Slo,
            /// Log format and filter.
            #[serde(default)]
            pub logging: $crate::Logging,
            /// OpenTelemetry trace export. Off if absent.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub tracing: Option<$crate::Tracing>,
            /// Canary steps and rollback policy. If absent, members are updated one at a time, and a failed revision is rolled back.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub rollout: Option<$crate::RolloutSpec>,
            /// If true, the operator makes no changes but still updates the status, and passes a changed password on to clients.
            #[serde(default)]
            pub paused: bool,
            /// Labels and annotations of every generated object, including pods and claims. A change restarts the pods.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub inherited_metadata: Option<$crate::InheritedMetadata>,
            /// Pod scheduling and lifecycle settings.
            #[serde(default)]
            pub pods: $crate::Pods,
            /// A partial PodTemplateSpec, merged last, for settings that `pods` lacks. The container is named `member`. Overrides of
            /// identity, addresses or the security profile are rejected and reported in the Degraded condition.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub pod_overrides: Option<$crate::PodOverrides>,
        }

        impl $crate::spec::KindSpec for $spec {
            fn common(&self) -> $crate::spec::CommonFields<'_> {
                $crate::spec::CommonFields {
                    image: self.image.as_deref(),
                    version: self.version.as_deref(),
                    resources: &self.resources,
                    tls: &self.tls,
                    allowed_hosts: self.allowed_hosts.as_deref(),
                    allowed_origins: &self.allowed_origins,
                    client_overlap_seconds: self.client_overlap_seconds
                        .map_or($crate::DEFAULT_CLIENT_OVERLAP_SECONDS, |it| it.max(0).unsigned_abs()),
                    service: &self.service,
                    network_policy: self.network_policy.as_ref(),
                    monitoring: &self.monitoring,
                    slo: &self.slo,
                    logging: &self.logging,
                    tracing: self.tracing.as_ref(),
                    rollout: self.rollout.as_ref(),
                    paused: self.paused,
                    inherited_metadata: self.inherited_metadata.as_ref(),
                    pods: &self.pods,
                    pod_overrides: self.pod_overrides.as_ref(),
                }
            }
        }
    };
}
pub use custom_resource;

/// The first of one or two types. It gives a type argument of [`custom_resource!`] a default.
#[doc(hidden)]
#[macro_export]
macro_rules! first_type {
    ($first:ty $(, $second:ty)?) => {
        $first
    };
}

/// A spec that [`custom_resource!`] declared.
pub trait KindSpec: serde::Serialize {
    /// The fields common to all kinds.
    fn common(&self) -> CommonFields<'_>;
}

/// The common fields of a spec, before validation.
#[derive(Clone, Copy, Debug)]
pub struct CommonFields<'a> {
    pub image: Option<&'a str>,
    pub version: Option<&'a str>,
    pub resources: &'a Resources,
    pub tls: &'a Tls,
    pub allowed_hosts: Option<&'a [String]>,
    pub allowed_origins: &'a [String],
    pub client_overlap_seconds: u32,
    pub service: &'a Service,
    pub network_policy: Option<&'a NetworkPolicy>,
    pub monitoring: &'a Monitoring,
    pub slo: &'a Slo,
    pub logging: &'a Logging,
    pub tracing: Option<&'a Tracing>,
    pub rollout: Option<&'a RolloutSpec>,
    pub paused: bool,
    pub inherited_metadata: Option<&'a InheritedMetadata>,
    pub pods: &'a Pods,
    pub pod_overrides: Option<&'a PodOverrides>,
}

/// A schema transform that keeps the API server from filling in a field, so that the operator can
/// tell whether a manifest states it.
#[doc(hidden)]
pub fn without_default(schema: &mut Schema) {
    schema.remove("default");
}

/// A schema transform that replaces the description of a field with the lines of a doc comment.
#[doc(hidden)]
pub fn describe(field: &str, lines: &[&str]) -> impl FnMut(&mut Schema) + use<> {
    let pointer = format!("/properties/{field}/description");
    let lines: Vec<_> = lines.iter().map(|line| line.trim()).collect();
    let text = lines.join("\n");
    move |schema| {
        // `KubeSchema` also applies it to schemas that hold a single other field.
        if let Some(description) = schema.pointer_mut(&pointer) {
            *description = text.as_str().into();
        }
    }
}
