//! A bound client: a WebApp with two pods that uses the resource. Its binding comes from the
//! planner, as in a WebApp's reconcile. Its pods read it at their start, and restart one at a time.

use std::collections::BTreeMap;

use quorate_plan::{Binding, BoundClient, Dependencies, Login, running};
use quorate_wire::job_queue::TENANT_TOKEN_PREFIX;
use serde_json::json;

use super::endpoint::Endpoint;
use crate::operator::cluster::{Cluster, NAME, env};

const PODS: usize = 2;

/// The entries of a binding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClientPod(BTreeMap<String, String>);

impl ClientPod {
    pub fn endpoint(&self) -> Endpoint<'_> {
        let ca = self.0.get("ca.crt").filter(|_| self.0["ssl"] == "true");
        Endpoint::client(ca.map(String::as_str), None)
    }

    pub fn password(&self) -> Option<&str> {
        self.0.get("password").map(String::as_str)
    }

    pub fn principal(&self) -> String {
        match self.0.get("tenant") {
            Some(tenant) => format!("{TENANT_TOKEN_PREFIX}{tenant}"),
            None if self.0["type"] == "kafka" => {
                self.0.get("username").cloned().unwrap_or_default()
            }
            None => "default".into(),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Client {
    /// Oldest first. There are none until the resource has been Ready.
    pub pods: Vec<ClientPod>,
    /// The binding of a pod that starts now.
    template: Option<ClientPod>,
    /// The client as the resource's operator sees it.
    pub reported: Vec<BoundClient>,
    /// The resourceVersion and the version of the Secrets at its last reconcile, unless a pod has restarted since.
    reconciled: Option<(String, u64)>,
    next_reconcile: i64,
    next_restart: i64,
}

impl Client {
    /// Advances by one tick, and returns whether a pod has started.
    pub fn step(&mut self, cluster: &mut Cluster) -> bool {
        let max_delay = cluster.parameters.max_client_delay;
        if self.next_reconcile <= cluster.now {
            self.next_reconcile = cluster.now + cluster.rng.i64(0..max_delay);
            self.reconcile(cluster);
        }
        let Some(template) = self.template.as_ref().filter(|_| !self.is_rolled_out()) else {
            return false;
        };
        if cluster.now < self.next_restart {
            return false;
        }
        self.next_restart = cluster.now + cluster.rng.i64(0..max_delay);
        let summary = format!("{:?}, {:?}", template.endpoint(), template.password());
        cluster.record("client pod started", &summary);
        self.pods.push(template.clone());
        if self.pods.len() > PODS {
            self.pods.remove(0);
        }
        self.reconciled = None;
        true
    }

    /// Whether all pods have the latest binding.
    pub fn is_rolled_out(&self) -> bool {
        self.pods.len() == PODS
            && self
                .pods
                .iter()
                .all(|it| Some(it) == self.template.as_ref())
    }

    fn reconcile(&mut self, cluster: &Cluster) {
        let resource = &cluster.api.resource;
        let version = resource["metadata"]["resourceVersion"].to_string();
        let inputs = Some((version, cluster.secrets.version));
        if self.reconciled == inputs {
            return;
        }
        self.reconciled = inputs;
        let has_served = !resource["status"]["stable"].is_null();
        let binding = has_served.then(|| resolve(cluster)).flatten();
        if let Some(binding) = &binding {
            self.template = Some(ClientPod(binding.entries.clone()));
        }
        let loaded = binding.filter(|_| self.is_rolled_out());
        let loaded = loaded.map(|it| it.loaded());
        let used = json!({ "kind": cluster.kind.names().kind, "name": NAME, "loaded": loaded });
        let web_app = BoundClient::kinds().find(|it| !it.has_members());
        self.reported = BoundClient::find(
            (web_app.expect("WebApp is a kind"), "shop"),
            &json!({ "uses": [used] }),
            (cluster.kind, NAME),
        );
    }
}

/// The binding that follows from the stored resource and its Secrets.
fn resolve(cluster: &Cluster) -> Option<Binding> {
    let resource = running(&cluster.api.resource);
    let desired = cluster.kind.validate(&resource, &env()).ok()?;
    let mut dependencies = Dependencies::default();
    loop {
        let mut reader = dependencies.reader();
        let binding = desired.binding(Login::default(), &mut reader);
        let unread = reader.unread;
        if unread.is_empty() {
            return binding.ok();
        }
        for key in unread {
            let object = cluster.read(&key);
            dependencies.0.insert(key, object);
        }
    }
}
