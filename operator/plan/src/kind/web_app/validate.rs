//! Validates a WebApp.

use kube::core::ObjectMeta;
use quorate_api::web_app::{
    Autoscaling, Isolation, Monitoring, Rollout, WebApp, WebAppSpec, WebAppStatus,
};
use quorate_api::{NetworkPolicy, Pods, Resources};
use serde_json::{Value, json};

use super::{config_sources, uses};
use crate::common::check::{ValidationErrors, is_dns_subdomain};
use crate::common::endpoint::EndpointHost;
use crate::common::tracing::Tracing;
use crate::common::{network_policy, pods};
use crate::{
    Argo, Checked, Env, Invalid, KindNames, OWNER_UID, Object, Observed, Owner, Platform, Rejected,
    Rules,
};

pub(super) const NAMES: KindNames = KindNames {
    app: "web-app",
    tag: "web",
    ports: &[],
};
/// The name of the container, and the component label.
pub(super) const APP: &str = "app";

static RULES: Rules<WebApp> = Rules::new(&[]);

/// A WebApp that passed validation.
pub(super) struct ValidWebApp {
    pub metadata: ObjectMeta,
    pub spec: WebAppSpec,
    pub status: WebAppStatus,
    pub owner: Owner,
    pub env: Env,
    pub pods: Checked<Pods>,
    pub resources: Checked<Resources>,
    pub tracing: Option<Tracing>,
}

impl ValidWebApp {
    pub fn of(raw: &Value, env: &Env) -> Result<Self, Rejected> {
        let resource: WebApp = serde_path_to_error::deserialize(raw)
            .map_err(|error| Rejected::Schema(error.to_string()))?;
        let mut errors = ValidationErrors::from(RULES.validate(&resource));
        let spec = resource.spec;
        check_known_fields("spec", &raw["spec"], &json!(spec), &mut errors);
        let inherited = spec.inherited_metadata.as_ref();
        let mut owner = Owner::checked::<WebApp>(NAMES, &resource.metadata, inherited, &mut errors);
        if let Some(status) = &resource.status {
            owner.read_status(&status.common);
        }
        let app = Self {
            owner,
            pods: pods::checked(&spec.pods, &mut errors),
            resources: pods::checked_resources("spec.resources", &spec.resources, &mut errors),
            tracing: spec
                .tracing
                .as_ref()
                .and_then(|it| Tracing::checked(it, None, &mut errors)),
            metadata: resource.metadata,
            status: resource.status.unwrap_or_default(),
            env: env.clone(),
            spec,
        };
        app.check_pod(&mut errors);
        app.check_network(&mut errors);
        app.check_metrics(&mut errors);
        uses::check(&app.spec.uses, &mut errors);
        errors.into_result(app).map_err(Rejected::Invalid)
    }

    pub fn is_local(&self) -> bool {
        self.env.platform == Platform::Local
    }

    /// Whether the operator must leave its objects alone.
    pub fn is_frozen(&self) -> bool {
        self.spec.paused || self.metadata.deletion_timestamp.is_some()
    }

    /// `replicas: 0` stops the application, so it has no autoscaler.
    pub fn autoscaling(&self) -> Option<&Autoscaling> {
        self.spec
            .autoscaling
            .as_ref()
            .filter(|it| it.enabled && self.spec.replicas > 0 && !self.is_local())
    }

    /// The autoscaler's target in percent, if it scales by CPU.
    pub fn cpu_target(&self) -> Option<i32> {
        let autoscaling = self.autoscaling()?;
        autoscaling
            .target_cpu_utilization
            .or(autoscaling.metrics.is_empty().then_some(70))
    }

    /// The number of pods that must be ready.
    pub fn min_replicas(&self) -> i32 {
        self.autoscaling()
            .map_or(self.spec.replicas, |it| it.min_replicas)
    }

    pub fn rollout(&self) -> Option<&Rollout> {
        self.spec.rollout.as_ref().filter(|_| !self.is_local())
    }

    pub fn monitoring(&self) -> Option<&Monitoring> {
        self.spec.monitoring.as_ref().filter(|it| it.enabled)
    }

    /// The port of the metrics, if it is not the HTTP port.
    pub fn metrics_port(&self) -> Option<i32> {
        self.monitoring()?
            .port
            .filter(|port| *port != self.spec.port)
    }

    /// The metadata of an object named `NAME-web`.
    pub fn meta(&self) -> ObjectMeta {
        self.owner.meta(self.owner.base_name(), APP)
    }

    /// Refuses a spec that needs something which this cluster lacks.
    pub fn check_installed(&self, observed: &Observed) -> Result<(), Invalid> {
        let (field, message) = if self.is_local() {
            return Ok(());
        } else if !is_served(observed, "Deployment") {
            (
                "spec",
                "the operator does not run WebApps; set the chart's value webApps.enabled to true",
            )
        } else if self.spec.rollout.is_some()
            && !(is_served(observed, "Rollout") && is_served(observed, "AnalysisTemplate"))
        {
            (
                "spec.rollout",
                "needs Argo Rollouts, which is not installed; remove the field for rolling updates",
            )
        } else if self.spec.rollout.is_some() && !matches!(observed.argo, Argo::Available { .. }) {
            (
                "spec.rollout",
                "needs a Prometheus that Argo Rollouts can query without credentials; set the chart's value prometheus",
            )
        } else if self.spec.http_route.is_some() && !is_served(observed, "HTTPRoute") {
            (
                "spec.httpRoute",
                "needs the Gateway API, which is not installed; use ingress instead",
            )
        } else {
            return Ok(());
        };
        Err(Invalid {
            field: field.into(),
            message: message.into(),
        })
    }

    fn check_pod(&self, errors: &mut ValidationErrors) {
        let spec = &self.spec;
        if self.is_local() && spec.command.is_empty() {
            errors.add(
                "spec.command",
                "is required under `quorate up`, which runs no images",
            );
        } else if !self.is_local() && spec.image.is_none() {
            errors.add("spec.image", "is required on Kubernetes");
        }
        let variables = json!([spec.env, spec.env_from]);
        let mounted = spec
            .volumes
            .iter()
            .filter_map(|it| it.secret_name.as_deref().or(it.config_map_name.as_deref()));
        for name in config_sources::find(&variables)
            .into_iter()
            .map(|it| it.name)
            .chain(mounted)
        {
            if !is_dns_subdomain(name) {
                errors.add(
                    "spec",
                    format!("`{name}` is not a valid name of a Secret or ConfigMap"),
                );
            }
        }
        for (index, variable) in spec.env.iter().enumerate() {
            if spec.env[..index].iter().any(|it| it.name == variable.name) {
                errors.add(
                    format!("spec.env[{index}].name"),
                    "is set twice; remove one",
                );
            }
        }
        if let Some(overrides) = &spec.pod_overrides {
            let (path, own) = ("spec.podOverrides.metadata", self.owner.labels(APP));
            errors.annotations(
                &format!("{path}.annotations"),
                &overrides.metadata.annotations,
            );
            errors.labels(&format!("{path}.labels"), &overrides.metadata.labels);
            for key in overrides
                .metadata
                .labels
                .keys()
                .filter(|key| own.contains_key(*key) || *key == OWNER_UID)
            {
                errors.add(
                    format!("{path}.labels.{key}"),
                    "is set by the operator; remove it",
                );
            }
        }
        let has_cpu = spec.resources.requests.contains_key("cpu")
            || spec.resources.limits.contains_key("cpu");
        if self.cpu_target().is_some() && !has_cpu {
            errors.add(
                "spec.resources.requests.cpu",
                "is required for autoscaling by CPU",
            );
        }
    }

    fn check_network(&self, errors: &mut ValidationErrors) {
        let (spec, security) = (&self.spec, &self.spec.security);
        let policy = NetworkPolicy {
            enabled: true,
            clients: security.clients.clone(),
            monitoring: None,
            egress: security.egress.clone(),
        };
        network_policy::check_at("spec.security", &policy, errors);
        errors.annotations("spec.service.annotations", &spec.service.annotations);
        let has_external_collector = self
            .tracing
            .as_ref()
            .is_some_and(|it| it.host == EndpointHost::Unknown);
        if has_external_collector
            && security.network_policy == Isolation::Strict
            && security.egress.as_ref().is_none_or(Vec::is_empty)
        {
            errors.add("spec.security.egress", "needs a rule for the collector, unless tracing.endpoint names SERVICE.NAMESPACE.svc");
        }
        for (block, path) in [
            ("monitoring", spec.monitoring.as_ref().map(|it| &it.path)),
            (
                "ingress",
                spec.ingress.as_ref().and_then(|it| it.path.as_ref()),
            ),
            (
                "httpRoute",
                spec.http_route.as_ref().and_then(|it| it.path.as_ref()),
            ),
        ] {
            if path.is_some_and(|path| !path.starts_with('/')) {
                errors.add(format!("spec.{block}.path"), "must begin with /");
            }
        }
    }

    /// `monitoring.scrapeInterval`.
    pub fn scrape_seconds(&self) -> Option<u32> {
        let interval: jiff::SignedDuration = self.monitoring()?.scrape_interval.parse().ok()?;
        interval.as_secs().try_into().ok()
    }

    fn check_metrics(&self, errors: &mut ValidationErrors) {
        if let Some((rollout, interval)) = self.spec.rollout.as_ref().zip(self.scrape_seconds())
            && i64::from(rollout.analyse_seconds) / 3 < i64::from(interval)
        {
            errors.add(
                "spec.rollout.analyseSeconds",
                "must be at least three times monitoring.scrapeInterval",
            );
        }
        let Some(queries) = self.spec.slo.as_ref().and_then(|slo| slo.queries.as_ref()) else {
            return;
        };
        let slow = queries.slow.as_ref().map(|query| ("slow", query));
        for (name, query) in [("requests", &queries.requests), ("errors", &queries.errors)]
            .into_iter()
            .chain(slow)
        {
            let field = format!("spec.slo.queries.{name}");
            if !query.contains("$window") {
                errors.add(
                    field,
                    "must be a rate over $window, such as rate(requests_total{$pods}[$window])",
                );
            } else if self.spec.rollout.is_some() && !query.contains("$pods") {
                errors.add(
                    field,
                    "must select by $pods, so that a rollout can tell the new pods from the old",
                );
            }
        }
    }
}

pub(super) fn is_served(observed: &Observed, kind: &str) -> bool {
    observed.application_types.iter().any(|it| it.kind == kind)
}

/// Builds an object from the JSON of its spec, in which `null` stands for an absent field.
pub(super) fn object(kind: &str, metadata: ObjectMeta, mut spec: Value) -> Object {
    remove_nulls(&mut spec);
    Object::of(json!({ "kind": kind, "metadata": metadata, "spec": spec }))
        .expect("the builders follow the schema")
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Kubernetes' own types drop unknown fields when they are parsed. This reports them.
fn check_known_fields(path: &str, given: &Value, parsed: &Value, errors: &mut ValidationErrors) {
    match given {
        Value::Object(fields) => {
            for (name, field) in fields {
                check_known_fields(&format!("{path}.{name}"), field, &parsed[name], errors);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                check_known_fields(&format!("{path}[{index}]"), item, &parsed[index], errors);
            }
        }
        _ if parsed.is_null() && !given.is_null() => errors.add(path, "is not a known field"),
        _ => {}
    }
}
