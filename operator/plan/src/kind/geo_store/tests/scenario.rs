//! The fixture of the GeoStore table tests: a resource, and an observation that tests edit.

use jiff::Timestamp;
use quorate_api::GeoStoreStatus;
use quorate_wire::MemberStatus;
use serde_json::{Value, json};

use crate::fake::healthy_member;
use crate::geo_store::GeoStores;
use crate::{
    Decision, Desired, Env, IGNORE_BLOCKERS, OWNER_UID, Object, Observed, Platform, Stage,
    StatefulKind, StatusResponse,
};

pub const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// A resource and what the operator observes of it.
pub struct Scenario {
    pub resource: Value,
    pub observed: Observed,
}

pub fn parse<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

impl Scenario {
    /// A healthy store with the regions eu and us of three members each.
    pub fn new() -> Self {
        let regions = json!([{ "name": "eu", "members": 3 }, { "name": "us", "members": 3 }]);
        let mut this = Self {
            resource: json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "GeoStore",
                "metadata": { "name": "a", "namespace": "n", "uid": "uid" }, "spec": { "regions": regions },
            }),
            observed: Observed::default(),
        };
        for object in this.desired().build(&Stage::default()) {
            if let Object::StatefulSet(mut set) = object {
                let name = set.metadata.name.clone().unwrap();
                set.status = parse(
                    json!({ "replicas": 3, "currentRevision": "old", "updateRevision": "old" }),
                );
                this.observed.stateful_sets.insert(name, set);
            }
        }
        for pod in ["eu-0", "eu-1", "eu-2", "us-0", "us-1", "us-2"] {
            this.start(pod, "old");
        }
        this.resource["status"] = json!(this.decide().status);
        this
    }

    pub fn desired(&self) -> Desired<GeoStores> {
        let env = Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member:1".into(),
            is_ipv6: false,
            operator_namespace: None,
            platform: Platform::Local,
        };
        Desired::of(parse(self.resource.clone()), &env).unwrap()
    }

    pub fn decide(&self) -> Decision<GeoStoreStatus> {
        let mut decision = GeoStores::decide(&self.desired(), &self.observed, NOW);
        decision
            .health
            .write(&mut decision.status.common.conditions);
        decision
    }

    /// Runs a ready member with a ring of three.
    pub fn start(&mut self, pod: &str, revision: &str) {
        let name = format!("a-geo-{pod}");
        let labels = json!({ "controller-revision-hash": revision, OWNER_UID: "uid" });
        let ports = json!([{ "name": "client", "containerPort": 8082 }]);
        let address = format!("127.0.0.{}", self.observed.pods.len() + 1);
        let pod = json!({
            "metadata": { "name": name, "uid": name, "labels": labels },
            "spec": { "containers": [{ "name": "member", "ports": ports }] },
            "status": { "podIP": address, "conditions": [{ "type": "Ready", "status": "True" }] },
        });
        let status = MemberStatus {
            cluster: "uid".into(),
            kind_status: Some(json!({ "ringMembers": 3 })),
            ..healthy_member()
        };
        let response = StatusResponse {
            pod_uid: name.clone(),
            at: NOW,
            status: Ok(status),
        };
        self.observed.pods.insert(name.clone(), parse(pod));
        self.observed.members.insert(name, response);
    }

    pub fn stop(&mut self, pod: &str) {
        let name = format!("a-geo-{pod}");
        self.observed.members.remove(&name);
        self.observed.pods.get_mut(&name).unwrap().status = None;
    }

    pub fn report(&mut self, pod: &str, field: &str, value: impl Into<Value>) {
        let response = self
            .observed
            .members
            .get_mut(&format!("a-geo-{pod}"))
            .unwrap();
        response
            .status
            .as_mut()
            .unwrap()
            .kind_status
            .as_mut()
            .unwrap()[field] = value.into();
    }

    pub fn resize_eu(&mut self, members: i32) {
        self.resource["spec"]["regions"][0]["members"] = json!(members);
    }

    /// Lowers eu's size, and lets its members load the new ring.
    pub fn shrink_eu(&mut self, members: i32) {
        self.resize_eu(members);
        for pod in ["eu-0", "eu-1", "eu-2"] {
            self.report(pod, "ringMembers", members);
        }
    }

    pub fn ignore_blockers(&mut self) {
        self.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
    }

    /// Gives both StatefulSets a new revision that no pod runs yet.
    pub fn begin_upgrade(&mut self) {
        for set in self.observed.stateful_sets.values_mut() {
            set.status.as_mut().unwrap().update_revision = Some("new".into());
            set.spec.as_mut().unwrap().update_strategy =
                parse(json!({ "rollingUpdate": { "partition": 3 } }));
        }
    }

    pub fn upgrade_eu(&mut self) {
        let set = self.observed.stateful_sets.get_mut("a-geo-eu").unwrap();
        set.spec.as_mut().unwrap().update_strategy = None;
        for pod in ["eu-0", "eu-1", "eu-2"] {
            self.start(pod, "new");
        }
    }

    /// The size of eu's ring in the topology file.
    pub fn eu_ring(&self) -> Value {
        let file = self.desired().pools[0].program.live_file.clone().unwrap();
        serde_json::from_str::<Value>(&file.content).unwrap()["regions"][0]["members"].take()
    }
}
