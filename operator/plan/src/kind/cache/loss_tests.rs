//! Tests of what the operator does with the losses that a Cache's members report.

use jiff::{SignedDuration, Timestamp};
use quorate_wire::{BackupProgress, MemberStatus, is_suspect_backup};
use serde_json::{Value, json};

use super::Caches;
use crate::fake::healthy_member;
use crate::{
    AnyDesired, BACKUP, Desired, Env, Event, OWNER_UID, Observed, Platform, RELEASE_BACKUPS,
    StatusResponse,
};

fn parse<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// A Cache whose first members are the primaries.
struct Scenario {
    resource: Value,
    now: Timestamp,
    /// The losses that every member reports.
    losses: Value,
    lossy_failovers: Value,
    /// The identity of each member's volume; `-` while it is not ready.
    volumes: &'static str,
}

impl Scenario {
    fn new(spec: &Value, volumes: &'static str) -> Self {
        let mut this = Self {
            resource: json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "spec": spec,
                "metadata": { "name": "a", "namespace": "n", "uid": "uid" },
            }),
            now: Timestamp::UNIX_EPOCH,
            losses: json!([]),
            lossy_failovers: json!([]),
            volumes,
        };
        assert_eq!(this.reconcile(), 0);
        this
    }

    /// Stores the next status a minute later, and returns the number of events about a loss.
    fn reconcile(&mut self) -> usize {
        self.now += SignedDuration::from_mins(1);
        let env = Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member:1".into(),
            is_ipv6: false,
            operator_namespace: None,
            platform: Platform::Local,
        };
        let desired = Desired::<Caches>::of(parse(self.resource.clone()), &env).unwrap();
        let decision = desired.decide(&self.observed(), self.now);
        self.resource["status"] = decision.status.json();
        let events = decision.events.iter();
        let is_loss = |it: &&Event| ["DataReset", "LossyFailover"].contains(&it.reason.name());
        events.filter(is_loss).count()
    }

    fn observed(&self) -> Observed {
        let mut observed = Observed::default();
        let shards = self.resource["spec"]["shards"].as_u64().unwrap_or(1);
        for (ordinal, volume) in self.volumes.chars().enumerate() {
            let name = format!("a-che-{ordinal}");
            let object = json!({
                "metadata": { "name": name, "uid": name, "labels": { OWNER_UID: "uid" } },
            });
            let status = MemberStatus {
                cluster: "uid".into(),
                ready: volume != '-',
                backup: Some(BackupProgress::default()),
                kind_status: Some(json!({
                    "assignment": { "shard": ordinal, "isPrimary": true }, "layout": { "shards": shards },
                    "dataId": volume, "shardLosses": self.losses, "lossyFailovers": self.lossy_failovers,
                })),
                ..healthy_member()
            };
            let response = StatusResponse {
                pod_uid: name.clone(),
                at: self.now,
                status: Ok(status),
            };
            observed
                .claims
                .insert(format!("data-{name}"), parse(object.clone()));
            observed.pods.insert(name.clone(), parse(object));
            observed.members.insert(name, response);
        }
        observed
    }

    fn reset(&self) -> &Value {
        &self.resource["status"]["data"]["reset"]
    }

    fn message(&self) -> Option<&str> {
        let conditions = self.resource["status"]["conditions"].as_array()?;
        conditions.iter().find(|it| it["type"] == "DataReset")?["message"].as_str()
    }

    fn release(&mut self) {
        let id = self.reset()["id"].clone();
        self.resource["metadata"]["annotations"] = json!({ RELEASE_BACKUPS: id });
        assert_eq!((self.reconcile(), self.message()), (0, None));
    }
}

fn persistent(mode: &str, shards: u32, replicas: u32) -> Value {
    json!({
        "mode": mode, "shards": shards, "replicas": replicas, "persistence": {},
        "backup": { "keep": 1, "volume": { "claimName": "backups" } },
    })
}

#[test]
fn a_stale_disk_is_reported_and_holds_the_earlier_backups_until_the_release() {
    for (spec, before, after) in [
        (persistent("Cluster", 3, 1), "aaaaaa", "baaaaa"),
        (persistent("Replicated", 1, 2), "aaa", "baa"),
    ] {
        let mut it = Scenario::new(&spec, before);
        it.resource["status"]["backup"] =
            json!({ "backups": [{ "name": "old", "time": it.now.to_string(), "bytes": 1 }] });
        it.resource["metadata"]["annotations"] = json!({ BACKUP: "create 1" });
        it.volumes = after;
        it.losses =
            json!([{ "shard": 0, "epoch": 2, "members": ["a-che-0"], "source": "a-che-2" }]);
        assert_eq!((it.reconcile(), it.reconcile()), (1, 0));
        assert_eq!(it.reset()["heldBackups"], json!(["old"]));
        assert_eq!(it.reset()["shards"], json!([0]));
        let message = it.message().unwrap();
        assert!(
            message.starts_with("shard 0 fell back to the out-of-sync copy on a-che-2"),
            "{message}"
        );
        let backup = &it.resource["status"]["backup"]["requested"]["name"];
        assert!(is_suspect_backup(backup.as_str().unwrap()), "{backup}");

        it.release();
        it.losses[0]["epoch"] = json!(1);
        assert_eq!(
            it.reconcile(),
            0,
            "a member with an old map reports an old loss"
        );
        it.losses[0]["epoch"] = json!(3);
        assert_eq!(it.reconcile(), 1);
    }
}

#[test]
fn the_volumes_of_a_reported_loss_do_not_count_as_another() {
    let mut it = Scenario::new(&persistent("Cluster", 2, 1), "aaaa");
    it.volumes = "ba-a";
    it.losses = json!([{ "shard": 0, "epoch": 2, "members": ["a-che-0", "a-che-2"] }]);
    assert_eq!(it.reconcile(), 1);
    it.release();
    it.volumes = "baba";
    assert_eq!((it.reconcile(), it.message()), (0, None));
}

#[test]
fn a_loss_from_memory_is_shown_for_an_hour_and_needs_no_release() {
    let spec = json!({ "mode": "Replicated", "persistence": { "enabled": false } });
    let mut it = Scenario::new(&spec, "aaa");
    it.losses = json!([{ "shard": 0, "epoch": 2, "members": ["a-che-0", "a-che-1"] }]);
    assert_eq!((it.reconcile(), it.reconcile()), (1, 0));
    let expected = "shard 0 restarted empty at 1970-01-01T00:02:00Z, because its in-sync members \
                    (a-che-0, a-che-1) restarted without their data";
    assert_eq!((it.message(), it.reset()), (Some(expected), &Value::Null));
    it.now += SignedDuration::from_hours(1);
    assert_eq!((it.reconcile(), it.message()), (0, None));
    assert_eq!(it.resource["status"]["data"]["shardLosses"][0]["epoch"], 2);
}

#[test]
fn a_lossy_failover_is_reported_once_and_outlasts_the_members_report() {
    let spec = json!({ "mode": "Replicated", "replication": { "acknowledge": "Primary" } });
    let mut it = Scenario::new(&spec, "aaa");
    it.lossy_failovers =
        json!([{ "shard": 0, "epoch": 2, "members": ["a-che-0"], "source": "a-che-1" }]);
    assert_eq!((it.reconcile(), it.reconcile()), (1, 0));
    it.lossy_failovers = json!([]);
    assert_eq!(it.reconcile(), 0);
    let expected = json!([{
        "shard": 0, "epoch": 2, "time": "1970-01-01T00:02:00Z", "from": "a-che-0", "to": "a-che-1",
    }]);
    assert_eq!(it.resource["status"]["lossyFailovers"], expected);
    let has_condition = |it: &Scenario| {
        let conditions = it.resource["status"]["conditions"].as_array().unwrap();
        conditions.iter().any(|it| it["type"] == "LossyFailover")
    };
    assert!(has_condition(&it));
    it.now += SignedDuration::from_hours(1);
    assert_eq!((it.reconcile(), has_condition(&it)), (0, false));
}
