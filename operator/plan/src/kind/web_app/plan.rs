//! The objects that a WebApp should have now, given its dependencies and its error budget.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use quorate_api::web_app::{Isolation, Use};
use quorate_api::{TopicAccess, UsedResource};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::uses::{Connection, access, is_copy, mounted_secrets, pending_grant, secret_name};
use super::validate::ValidWebApp;
use super::{config_sources, monitoring, network, pod, workload};
use crate::binding::generated_user;
use crate::digest::short;
use crate::pool::check_error_budget;
use crate::{
    APPLICATION_TYPES, Argo, CONFIG_HASH, DependencyReader, IGNORE_BLOCKERS, Object, Observed,
    Refused, SecretChanges, history,
};

/// Why the workload keeps its live template, or is not created yet. Scaling continues.
pub(super) enum Hold {
    /// Something that the spec names is missing or unusable.
    Dependency(String),
    /// A used resource has not become Ready or has not granted the rights, so new pods would fail.
    Starting(String),
    Budget(Refused),
}

pub(super) struct Plan<'a> {
    pub app: &'a ValidWebApp,
    pub observed: &'a Observed,
    /// See [`workload::live`].
    pub live: Value,
    /// See [`workload::REVISION`].
    pub revision: String,
    pub hold: Option<Hold>,
    /// The binding Secrets of earlier revisions, and of entries that cannot be resolved now.
    pub retained: Vec<String>,
    pub connections: Vec<Connection<'a>>,
    template: Value,
    /// The template to apply instead during a hold.
    held: Value,
}

impl<'a> Plan<'a> {
    pub fn of(
        app: &'a ValidWebApp,
        observed: &'a Observed,
        reader: &mut DependencyReader<'_>,
    ) -> Self {
        let revision = history::revision(&json!(app.spec)).to_string();
        let mut plan = Self {
            app,
            observed,
            live: workload::live(app, observed),
            revision: short(Sha256::new_with_prefix(revision)),
            hold: None,
            retained: app.status.binding_secrets.clone(),
            connections: Vec::new(),
            template: Value::Null,
            held: Value::Null,
        };
        plan.connect(reader);
        plan.build_template(reader);
        if plan.hold.is_none() {
            plan.hold = plan.budget_refusal().map(Hold::Budget);
        }
        if plan.hold.is_some() {
            plan.held = plan.held_template(reader);
        }
        plan
    }

    fn connect(&mut self, reader: &mut DependencyReader<'_>) {
        let (app, mut variables) = (self.app, BTreeSet::new());
        let live_pod = self.live["spec"]["template"]["spec"].clone();
        let live_pod: PodSpec = serde_json::from_value(live_pod).unwrap_or_default();
        for used in &app.spec.uses {
            let name = format!("{} {}", used.kind, used.name);
            let unusable = |cause| Some(Hold::Dependency(format!("cannot use {name}: {cause}")));
            let grant = pending_grant(used, &app.owner, reader);
            if let Some(message) = &grant {
                self.hold.get_or_insert(Hold::Starting(message.clone()));
            }
            let password = generated_user::secret_name(&app.owner.qualified_name(), &used.name);
            let lacks_password = grant.is_some() && reader.get("secrets", &password).is_none();
            match Connection::resolve(used, &app.owner, &app.env, &live_pod, reader) {
                // This reconcile generates the password.
                Err(_) if lacks_password => {}
                Err(cause) => self.hold = unusable(cause),
                Ok(connection) => {
                    if let Some((taken, _)) = connection
                        .variables()
                        .find(|(name, _)| !variables.insert(name.clone()))
                    {
                        self.hold =
                            unusable(format!("an earlier entry also sets {taken}; set `prefix`"));
                    } else if self.live.is_null() && !connection.is_ready {
                        self.hold.get_or_insert(Hold::Starting(format!(
                            "waiting for {name} to be Ready"
                        )));
                    }
                    self.retained.retain(|secret| *secret != connection.secret);
                    self.connections.push(connection);
                }
            }
        }
        self.retained
            .retain(|secret| reader.get("secrets", secret).is_some());
    }

    /// The template carries a digest of itself and of all that its pods read, so a change rolls them.
    fn build_template(&mut self, reader: &mut DependencyReader<'_>) {
        self.template = pod::template(self.app, &self.connections);
        let own = template_digest(&self.template);
        match config_sources::digest(&self.template, reader) {
            Ok(data) => {
                self.template["metadata"]["annotations"][CONFIG_HASH] =
                    json!(format!("{own}-{data}"))
            }
            Err(cause) => self.hold = Some(Hold::Dependency(cause)),
        }
    }

    fn live_template_digest(&self) -> Option<&str> {
        let hash = self.live["spec"]["template"]["metadata"]["annotations"][CONFIG_HASH].as_str();
        Some(hash?.split_once('-')?.0)
    }

    /// The live template. Its pods still follow their Secrets, because a store refuses an old password.
    fn held_template(&self, reader: &mut DependencyReader<'_>) -> Value {
        let live = &self.live["spec"]["template"];
        let mut template = live.clone();
        if let Some(own) = self.live_template_digest()
            && let Ok(data) = config_sources::digest(live, reader)
        {
            template["metadata"]["annotations"][CONFIG_HASH] = json!(format!("{own}-{data}"));
        }
        template
    }

    /// The error budget holds up a new revision, but nothing that may be the fix: a changed Secret,
    /// a return to the previous revision, or the successor of one that never became Ready.
    fn budget_refusal(&self) -> Option<Refused> {
        let status = &self.app.status.common;
        let stable = status.internal.stable_templates.first()?;
        if self.live_revision() != stable
            || self.revision == *stable
            || status.internal.earlier_templates.contains(&self.revision)
        {
            return None;
        }
        let annotation = self
            .app
            .metadata
            .annotations
            .as_ref()
            .and_then(|it| it.get(IGNORE_BLOCKERS));
        let is_overridden = annotation.is_some_and(|value| value == "true");
        let has_slo = self.app.monitoring().is_some() || self.app.spec.slo.is_some();
        let (refusal, message) =
            check_error_budget(self.observed.budget.filter(|_| has_slo), is_overridden).err()?;
        Some(Refused { refusal, message })
    }

    fn live_revision(&self) -> &str {
        self.live["metadata"]["annotations"][workload::REVISION]
            .as_str()
            .unwrap_or_default()
    }

    /// The digest that pods of the wanted template have as an annotation.
    pub fn config_hash(&self) -> &Value {
        &self.template["metadata"]["annotations"][CONFIG_HASH]
    }

    /// Whether the status of the live workload describes the wanted template.
    pub fn is_observed(&self) -> bool {
        let live = &self.live;
        self.hold.is_none()
            && live["kind"] == workload::kind(self.app)
            && live["spec"]["template"]["metadata"]["annotations"][CONFIG_HASH]
                == *self.config_hash()
            && self.is_live_status_current()
    }

    /// Whether the status of the live workload describes that workload's spec.
    pub fn is_live_status_current(&self) -> bool {
        // A Rollout has it as a string.
        let observed = self.live["status"]["observedGeneration"].to_string();
        observed.trim_matches('"').parse().ok() == self.live["metadata"]["generation"].as_i64()
    }

    /// A number of pods in the status of the live workload.
    pub fn count(&self, field: &str) -> i64 {
        self.live["status"][field].as_i64().unwrap_or(0)
    }

    /// Whether the workload has no pod of an older template, and Argo Rollouts has promoted this one.
    pub fn is_updated(&self) -> bool {
        let status = &self.live["status"];
        self.is_observed()
            && self.count("updatedReplicas") == self.count("replicas")
            && status["stableRS"] == status["currentPodHash"]
    }

    pub fn objects(&self) -> Vec<Object> {
        let (app, observed) = (self.app, self.observed);
        let mut objects = vec![network::service(app, observed)];
        let (template, revision) = match self.hold {
            None => (&self.template, self.revision.as_str()),
            Some(_) => (&self.held, self.live_revision()),
        };
        if !template.is_null() {
            objects.extend(workload::objects(
                app, template, revision, &self.live, observed,
            ));
        }
        if !app.is_local() {
            objects.push(workload::disruption_budget(app));
            objects.extend(network::policies(app, &self.connections));
            if let Some(monitor) = monitoring::service_monitor(app, observed) {
                objects.extend([network::metrics_service(app), monitor]);
            }
            objects.extend(network::ingress(app));
            objects.extend(network::http_route(app));
        }
        objects
    }

    /// Whether running pods depend on an object that the spec no longer asks for.
    pub fn is_still_needed(&self, object: &Object) -> bool {
        let is_retained = |name: &str| self.retained.iter().any(|secret| secret == name);
        match (
            object.kind(),
            object.name().strip_suffix(network::EGRESS_SUFFIX),
        ) {
            ("NetworkPolicy", Some(name)) => {
                is_retained(name) && self.app.spec.security.network_policy == Isolation::Strict
            }
            ("NetworkPolicy", None) => is_retained(object.name()),
            ("Deployment" | "Rollout" | "AnalysisTemplate", _) => {
                !self.is_updated()
                    || Some(self.count("readyReplicas")) < self.live["spec"]["replicas"].as_i64()
            }
            // The engine applies the rules.
            _ => object.name() == self.app.owner.rules_name(),
        }
    }

    /// `status.uses`.
    pub fn uses(&self) -> Vec<UsedResource> {
        let uses = self.app.spec.uses.iter().map(|used| {
            let secret = secret_name(used, &self.app.owner);
            let connection = self.connections.iter().find(|it| it.base_name == secret);
            UsedResource {
                kind: used.kind.clone(),
                name: used.name.clone(),
                user: used.user.clone(),
                tenant: used.tenant.clone(),
                access: self.requested_access(used),
                loaded: connection
                    .filter(|it| self.is_loaded(it))
                    .map(|it| it.binding.loaded()),
            }
        });
        let mut uses: Vec<_> = uses.collect();
        // Older pods still use the entries that were removed from the spec.
        if !self.retained.is_empty() {
            let unloaded = |it: &UsedResource| UsedResource {
                loaded: None,
                ..it.clone()
            };
            // A current entry already includes the earlier rights.
            let login = |it: &UsedResource| UsedResource {
                access: it.access.as_ref().map(|_| TopicAccess::default()),
                ..unloaded(it)
            };
            for earlier in self.app.status.common.uses.iter().map(unloaded) {
                if !uses.iter().any(|it| login(it) == login(&earlier)) {
                    uses.push(earlier);
                }
            }
        }
        uses
    }

    /// Pods of an earlier revision keep their rights until they are gone.
    fn requested_access(&self, used: &Use) -> Option<TopicAccess> {
        let wanted = access(used, &self.app.owner)?;
        let mut earlier = generated_user::requested(&self.app.status.common, &used.name);
        if self.app.is_frozen() {
            return Some(earlier);
        }
        let is_terminating = |pod: &Pod| pod.metadata.deletion_timestamp.is_some();
        if self.is_updated() && !self.observed.pods.values().any(is_terminating) {
            earlier = TopicAccess::default();
        }
        Some(wanted.union(&earlier))
    }

    /// Whether every pod has started with this binding. A terminating pod still sends requests.
    fn is_loaded(&self, connection: &Connection<'_>) -> bool {
        let (name, binding) = (&connection.secret, &connection.binding);
        // The Secret of a paused application is not written.
        let stored = self.observed.dependencies.reader().get("secrets", name);
        let wanted = json!(binding.secret(&self.app.owner, name.clone()).data);
        let template = if self.hold.is_some() {
            &self.held
        } else {
            &self.template
        };
        let hash = template["metadata"]["annotations"][CONFIG_HASH].as_str();
        let is_current = |pod: &Pod| {
            let annotations = pod.metadata.annotations.as_ref();
            let own = annotations.and_then(|it| it.get(CONFIG_HASH));
            let mut mounted = pod.spec.iter().flat_map(mounted_secrets);
            let copy = mounted.find(|it| is_copy(&it.name, &connection.base_name));
            // A held template lacks the variables of entries that were added since.
            copy.is_none_or(|it| {
                it.name == *name
                    && it.items.iter().flatten().count() == binding.entries.len()
                    && own.map(String::as_str) == hash
            })
        };
        stored.is_some_and(|it| it["data"] == wanted)
// Without its digest, a held template does not follow the Secret.
&& config_sources::digest(template, &mut self.observed.dependencies.reader()).is_ok()
&& self.observed.pods.values().all(|pod| has_ended(pod) || is_current(pod))
    }

    pub fn secrets(&self) -> SecretChanges {
        let app = self.app;
        if app.is_frozen() {
            return SecretChanges::default();
        }
        let is_unused = |secret: &&String| {
            let pods = self
                .observed
                .pods
                .values()
                .filter(|it| !has_ended(it))
                .filter_map(|it| it.spec.as_ref());
            self.is_updated() && !pods.flat_map(mounted_secrets).any(|it| it.name == **secret)
        };
        SecretChanges {
            wanted: self
                .connections
                .iter()
                .map(|it| it.binding.secret(&app.owner, it.secret.clone()))
                .collect(),
            unused: self.retained.iter().filter(is_unused).cloned().collect(),
        }
    }
}

/// The first half of a template's [`CONFIG_HASH`].
fn template_digest(template: &Value) -> String {
    short(Sha256::new_with_prefix(template.to_string()))
}

/// An evicted pod stays until it is garbage-collected.
pub(super) fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    matches!(phase, Some("Failed" | "Succeeded"))
}

/// The objects on a cluster that has every optional component, without the parts from `uses`.
pub(super) fn preview(app: &ValidWebApp) -> Vec<Object> {
    let observed = Observed {
        application_types: APPLICATION_TYPES.iter().collect(),
        argo: Argo::of(true, Some("PROMETHEUS".into()), None),
        ..Observed::default()
    };
    let mut plan = Plan::of(app, &observed, &mut observed.dependencies.reader());
    plan.hold = None;
    plan.objects()
}
