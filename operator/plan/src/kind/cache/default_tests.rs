//! Tests of a Cache's defaults, and of what a running one keeps.

use k8s_openapi::ByteString;
use quorate_api::{Cache, RetentionPolicy};
use serde_json::{Value, json};

use super::Caches;
use crate::enumeration::desired;
use crate::{AnyDesired, Dependencies, DependencyKey, Desired, Invalid, Login, Observed, Stage};

/// The desired state of a Cache whose members run `running`.
fn edited(running: &Value, spec: &Value) -> Result<Desired<Caches>, Vec<Invalid>> {
    let fresh = desired::<Caches>(json!({}));
    let mut resource = json!(fresh.resource);
    resource["spec"] = spec.clone();
    resource["status"] = json!({ "stableSpec": running.to_string() });
    let resource: Cache = serde_json::from_value(resource).unwrap();
    Desired::of(resource, &fresh.env)
}

fn has_client_service(desired: &Desired<Caches>) -> bool {
    let pool = &desired.pools[0];
    let stage = Stage {
        pools: [(pool.name.name.to_string(), pool.specified())].into(),
    };
    let objects = desired.build_observed(&stage, &Observed::default());
    objects.into_iter().any(|it| it.name() == "a-che-client")
}

#[test]
fn the_shortest_spec_keeps_what_it_acknowledges() {
    for (spec, members) in [
        (json!({}), 1),
        (json!({ "mode": "Replicated" }), 3),
        (json!({ "mode": "Cluster", "shards": 3 }), 9),
    ] {
        let desired = desired::<Caches>(spec);
        let pool = &desired.pools[0];
        let (config, storage) = (&pool.program.config, pool.storage.as_ref().unwrap());
        assert!(config.contains("eviction: NoEviction\n"), "{config}");
        assert!(config.contains("appendFsync: EverySecond\n"), "{config}");
        assert_eq!(config.contains("acknowledge: Replica\n"), members > 1);
        assert_eq!((pool.members, storage.size.0.as_str()), (members, "2Gi"));
        assert_eq!(storage.retention.when_deleted, RetentionPolicy::Retain);
        assert!(has_client_service(&desired));
    }
}

#[test]
fn persistence_can_be_turned_off_only_while_the_members_have_none() {
    for mode in ["Standalone", "Replicated"] {
        let volatile = json!({ "mode": mode, "persistence": { "enabled": false } });
        // Only a record of today has `tls.clients`.
        let today = json!({ "mode": mode, "tls": { "clients": "Tls" } });
        let errors = edited(&today, &volatile).err().unwrap();
        assert_eq!(errors[0].field, "spec.persistence");
        assert!(edited(&json!({ "mode": mode }), &volatile).is_ok());
    }
}

#[test]
fn independent_shards_keep_their_shared_address_until_sharding_is_stated() {
    let running = json!({ "shards": 3 });
    assert!(has_client_service(&edited(&running, &running).unwrap()));
    assert!(edited(&running, &json!({ "shards": 4 })).is_err());
    let stated = edited(&running, &json!({ "shards": 4, "sharding": "Client" }));
    assert!(!has_client_service(&stated.unwrap()));
}

#[test]
fn adding_an_acl_keeps_the_login_of_auth_in_the_binding() {
    let mut dependencies = Dependencies::default();
    for (name, key, text) in [
        ("a-che-tls", "ca.crt", "CA"),
        ("auth", "password", "sesame"),
        ("users", "users.acl", "user shop on >other ~* +@all"),
    ] {
        let secret = json!({ "data": { key: ByteString(text.into()) } });
        dependencies
            .0
            .insert(DependencyKey::secret(name), Some(secret));
    }
    let entries = |spec: &Value| {
        let desired = desired::<Caches>(spec.clone());
        let binding = desired.binding(Login::default(), &mut dependencies.reader());
        binding.unwrap().entries
    };
    let mut spec = json!({ "auth": { "secretName": "auth" } });
    let before = entries(&spec);
    assert_eq!(before["password"], "sesame");
    spec["acl"] = json!({ "secretName": "users" });
    assert_eq!(entries(&spec), before);
}
