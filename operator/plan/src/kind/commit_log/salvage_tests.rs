//! Tests of what the operator does when a broker reports a salvage.

use jiff::{SignedDuration, Timestamp};
use quorate_wire::MemberStatus;
use serde_json::{Value, json};

use super::CommitLogs;
use crate::fake::healthy_member;
use crate::{
    AnyDesired, Desired, Env, OWNER_UID, Observed, Platform, RELEASE_BACKUPS, StatusResponse,
};

fn parse<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Stores the next status, and returns its reset.
fn reconcile(resource: &mut Value, minute: i64, salvaged_at: Option<i64>) -> Value {
    let now = Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minute);
    let env = Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member:1".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: Platform::Local,
    };
    let desired = Desired::<CommitLogs>::of(parse(resource.clone()), &env).unwrap();
    let name = format!("{}-0", desired.pools[0].set);
    let pod = json!({ "metadata": { "name": name, "uid": name, "labels": { OWNER_UID: "uid" } } });
    let response = StatusResponse {
        pod_uid: name.clone(),
        at: now,
        status: Ok(MemberStatus {
            cluster: "uid".into(),
            kind_status: Some(json!({ "salvagedAt": salvaged_at })),
            ..healthy_member()
        }),
    };
    let mut observed = Observed::default();
    observed.pods.insert(name.clone(), parse(pod));
    observed.members.insert(name, response);
    resource["status"] = desired.decide(&observed, now).status.json();
    resource["status"]["data"]["reset"].clone()
}

#[test]
fn each_salvage_holds_the_last_backup_until_it_is_released() {
    for brokers in [1, 3] {
        let backup = json!({ "name": "good", "time": "1970-01-01T00:00:00Z", "bytes": 1 });
        let mut resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
            "metadata": { "name": "a", "namespace": "n", "uid": "uid" },
            "spec": { "brokers": brokers, "backup": { "volume": { "claimName": "backups" } } },
        });
        assert_eq!(reconcile(&mut resource, 1, None), Value::Null);
        resource["status"]["backup"] = json!({ "backups": [backup] });
        let reset = reconcile(&mut resource, 2, Some(7));
        assert_eq!(reset["heldBackups"], json!(["good"]), "{resource}");
        assert!(reset["cause"].as_str().unwrap().contains("salvage"));
        assert_eq!(reconcile(&mut resource, 3, None), reset);
        assert_eq!(reconcile(&mut resource, 4, Some(7)), reset);
        resource["metadata"]["annotations"] = json!({ RELEASE_BACKUPS: reset["id"] });
        assert_eq!(reconcile(&mut resource, 5, Some(7)), Value::Null);
        assert_ne!(reconcile(&mut resource, 6, Some(8)), Value::Null);
    }
}
