//! The operator's support for WebApp resources. It builds standard objects, and leaves scaling and
//! rollouts to their controllers.

mod argo_rollout;
mod config_sources;
mod decide;
mod monitoring;
mod network;
mod plan;
mod pod;
mod startup;
mod status;
mod surge;
#[cfg(test)]
mod tests;
mod uses;
mod validate;
mod workload;

use std::sync::LazyLock;

use jiff::Timestamp;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use kube::core::ObjectMeta;
use quorate_api::Status;
use quorate_api::web_app::{WebApp, WebAppStatus};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::binding::generated_user;
use crate::health::{Health, Rank};
use crate::kstatus::with_default_status;
use crate::slo::{Slo, WantedPods};
use crate::{
    AnyDesired, AnyKind, AnyStatus, Applied, Decision, DependencyReader, Env, Invalid, KindNames,
    KindStatus, Names, Object, Objects, Observed, Prepared, Refusal, Rejected, SecretChanges,
    Stage, TokenSecret, defaults, history, impact, maintenance,
};
use plan::Plan;
use validate::{NAMES, ValidWebApp};

/// The field whose default the operator applies, so that it can tell whether it is stated.
const ISOLATION: &str = "spec.security.networkPolicy";

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct WebApps;

impl AnyKind for WebApps {
    fn names(&self) -> &Names {
        static API_NAMES: LazyLock<Names> = LazyLock::new(Names::of::<WebApp>);
        &API_NAMES
    }

    fn has_members(&self) -> bool {
        false
    }

    /// Its pods have no volume that stores data, so only access can change.
    fn impacts(&self, old: &Value, new: &Value) -> Vec<crate::Impact> {
        let running = maintenance::running(old);
        let [old, new] = [&running, new].map(|it| &it["spec"]["security"]);
        if new["networkPolicy"] == "none" {
            return Vec::new();
        }
        let clients = impact::access::of_peers(
            "spec.security.clients",
            &old["clients"],
            &new["clients"],
            "any client could reach the application",
        );
        let opens_egress = old["networkPolicy"] == "strict" && new["networkPolicy"].is_null();
        let egress = opens_egress.then(|| {
            crate::Impact::of_defaulted(ISOLATION, "the pods could reach any address")
                .with_values("strict", "ingress")
        });
        clients.into_iter().chain(egress).collect()
    }

    fn crd(&self) -> CustomResourceDefinition {
        static CRD: LazyLock<CustomResourceDefinition> = LazyLock::new(|| {
            with_default_status(defaults::without_defaults(WebApp::crd(), &[ISOLATION]))
        });
        CRD.clone()
    }

    fn fill_defaults(&self, resource: &mut Value) {
        if let Ok(parsed) = WebApp::deserialize(&*resource) {
            defaults::fill(resource, &json!({ "spec": parsed.spec }), &[ISOLATION]);
        }
    }

    fn kind_names(&self) -> KindNames {
        NAMES
    }

    fn validate(&self, resource: &Value, env: &Env) -> Result<Box<dyn AnyDesired>, Rejected> {
        let app = ValidWebApp::of(resource, env)?;
        // The objects of an invalid resource stay as they are, including its NetworkPolicy.
        let missing = impact::missing_consents(&self.impacts(resource, resource), resource);
        if !missing.is_empty() {
            return Err(Rejected::Invalid(missing));
        }
        Ok(Box::new(app))
    }

    fn invalid_status(
        &self,
        resource: &Value,
        errors: &[Invalid],
        observed: &Observed,
        now: Timestamp,
    ) -> Option<(Box<dyn AnyStatus>, Health)> {
        let mut status = WebAppStatus::deserialize(&resource["status"]).unwrap_or_default();
        status::count_pods(observed, &mut status.common);
        let health = Health::invalid(
            errors,
            resource["metadata"]["generation"].as_i64(),
            now,
            &mut status.common,
        );
        Some((Box::new(status), health))
    }

    fn example_commands(&self, _: &Value, endpoint: &str) -> Vec<String> {
        vec![format!("curl {endpoint}/")]
    }

    fn refusals(&self) -> &'static [Refusal] {
        &[Refusal::BudgetBurns, Refusal::BudgetUnknown]
    }

    #[cfg(feature = "testing")]
    fn example(&self) -> &'static crate::testing::Example {
        &crate::testing::Example {
            pools: &[],
            extra_spec: r#"{"image": "shop:1", "command": ["shop"]}"#,
            voters: None,
            leader_drains: false,
            limits: &[],
            defaults: crate::testing::defaults::<quorate_api::web_app::WebAppSpec>,
            cases: quorate_api::web_app::CASES,
            golden: &[],
        }
    }
}

impl AnyDesired for ValidWebApp {
    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn undo_patch(&self) -> Option<Value> {
        history::undo_patch(&json!({ "spec": self.spec, "status": self.status }))
    }

    fn decide(&self, observed: &Observed, now: Timestamp) -> Decision<Box<dyn AnyStatus>> {
        let mut decision = decide::decide(self, observed, now);
        let warning = crate::warnings::pending_load_balancer(observed, &self.env, now);
        decision.health.add(Rank::Warning, warning);
        decision
            .health
            .write(&mut decision.status.common.conditions);
        decision.map(|status| Box::new(status) as Box<dyn AnyStatus>)
    }

    fn build(&self, _: &Stage) -> Objects<Prepared> {
        Objects::prepared(plan::preview(self))
    }

    fn build_observed(&self, _: &Stage, observed: &Observed) -> Objects<Prepared> {
        let objects = Plan::of(self, observed, &mut observed.dependencies.reader()).objects();
        self.isolate(Objects::prepared(objects), observed)
    }

    fn isolate(&self, objects: Objects<Prepared>, observed: &Observed) -> Objects<Prepared> {
        crate::common::isolation::apply(objects, observed, |_, rules| network::close(self, rules))
    }

    fn connection_policies(&self, resources: &[Value]) -> Vec<Object> {
        let policies = self.spec.uses.iter().filter_map(|used| {
            let servers = uses::servers(used, resources, &self.env)?;
            let secret = uses::secret_name(used, &self.owner);
            Some(network::connection_policies(self, &secret, &servers))
        });
        policies.flatten().collect()
    }

    fn binding_secrets(
        &self,
        observed: &Observed,
        reader: &mut DependencyReader<'_>,
    ) -> SecretChanges {
        if self.check_installed(observed).is_err() {
            return SecretChanges::default();
        }
        Plan::of(self, observed, reader).secrets()
    }

    fn token_secrets(&self) -> Vec<TokenSecret> {
        let user = self.owner.qualified_name();
        let uses = self.spec.uses.iter().filter(|it| it.access.is_some());
        let names = uses.map(|it| generated_user::secret_name(&user, &it.name));
        names
            .map(|name| TokenSecret::new(&self.owner, name))
            .collect()
    }

    fn wanted_pods(&self) -> Option<WantedPods> {
        Some(WantedPods::serving(self.min_replicas()))
    }

    fn slo(&self) -> Slo {
        monitoring::slo(self)
    }

    fn finish_status(&self, _: &Objects<Applied>, _: &mut Status, _: &mut Health) {}
}

impl KindStatus for WebAppStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        None
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}
