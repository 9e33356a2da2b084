//! Resources that are held, because their manifests lack a consent.

use super::*;

/// A resource that runs as release 0.6.0 ran a manifest without `auth` and `tls`, and the same
/// manifest once the operator has been upgraded.
fn released(kind: &'static dyn AnyKind) -> (Value, InitialState) {
    let mut manifest = resource(kind, &sizes(kind), 1);
    let recorded = manifest["spec"].to_string();
    let mut running = manifest.clone();
    kind.convert_recorded_spec(&mut running["spec"]);
    running["spec"]["image"] = json!("released");
    running["spec"]["version"] = json!("0.6.0");
    running["status"] = json!({ "tls": {} });
    let (mut status, state) = settled(kind, running, InitialState::default());
    let fields = status.as_object_mut().unwrap();
    fields.retain(|name, _| !["tls", "conditions", "wait"].contains(&name.as_str()));
    // That release had its records at the top of the status.
    let mut records = fields.remove("internal").unwrap_or_default();
    if let Some(templates) = records.get_mut("stableTemplates") {
        status["stableTemplates"] = templates.take();
    }
    status["stableSpec"] = json!(recorded);
    status["stable"] = json!({ "image": "released" });
    manifest["status"] = status;
    (manifest, state)
}

fn reconciled(
    kind: &'static dyn AnyKind,
    mut resource: Value,
    state: InitialState,
) -> (Value, InitialState) {
    let stored = StoredObjects {
        stateful_sets: &state.observed.stateful_sets,
        claims: &state.observed.claims,
    };
    kind.migrate(&mut resource, stored);
    let (status, state) = settled(kind, resource.clone(), state);
    resource["status"] = status;
    (resource, state)
}

fn condition<'a>(resource: &'a Value, type_: &str) -> &'a Value {
    let mut conditions = resource["status"]["conditions"].as_array().unwrap().iter();
    conditions
        .find(|it| it["type"] == type_)
        .unwrap_or(&Value::Null)
}

fn pod_uids(state: &InitialState) -> Vec<Option<String>> {
    let pods = state.observed.pods.values();
    pods.map(|pod| pod.metadata.uid.clone()).collect()
}

fn templates(state: &InitialState) -> Vec<Value> {
    let sets = state.observed.stateful_sets.values();
    sets.map(|set| json!(set)["spec"]["template"].take())
        .collect()
}

/// The message's lines that follow `before`, as one spec.
fn lines(message: &str, before: &str) -> serde_json::Map<String, Value> {
    let lines = message
        .split(before)
        .skip(1)
        .map(|it| it.split('`').next().unwrap());
    let lines: Vec<_> = lines.collect();
    serde_saphyr::from_str(&lines.join("\n")).unwrap()
}

#[test]
fn every_kind_keeps_its_pods_until_a_line_of_the_message_is_added() {
    for &kind in quorate_plan::stateful_kinds() {
        let (manifest, before) = released(kind);
        let (held, state) = reconciled(kind, manifest, before.clone());
        assert_eq!(pod_uids(&state), pod_uids(&before), "{kind:?}");
        assert_eq!(templates(&state), templates(&before), "{kind:?}");
        for type_ in ["Ready", "Stalled", "Degraded"] {
            let found = condition(&held, type_);
            assert!(
                found["status"] == "True" && found["reason"] == "ConsentRequired",
                "{kind:?}: {found}"
            );
        }
        assert!(!kind.tls_state(&held).clients_use_tls() && kind.auth(&held).is_null());
        assert_eq!(held["status"]["stable"]["image"], "released");

        let message = condition(&held, "Stalled")["message"].as_str().unwrap();
        for (before, is_secure) in [("Add `", false), ("behaviour, or `", true)] {
            let mut next = held.clone();
            next["metadata"]["generation"] = json!(2);
            next["spec"]
                .as_object_mut()
                .unwrap()
                .extend(lines(message, before));
            let (next, _) = reconciled(kind, next, state.clone());
            let ready = condition(&next, "Ready");
            assert_eq!(ready["reason"], "AsSpecified", "{kind:?}: {ready}");
            assert!(condition(&next, "Stalled").is_null(), "{kind:?}");
            let tls = kind.tls_state(&next);
            assert!(tls.secret().is_some(), "{kind:?}");
            assert_eq!(tls.clients_use_tls(), is_secure, "{kind:?}");
            let has_auth = message.contains("spec.auth");
            assert_eq!(
                kind.auth(&next).is_object(),
                is_secure && has_auth,
                "{kind:?}"
            );
        }
    }
}

#[test]
fn every_kind_with_members_before_the_previous_release_restarts_together_on_its_claims() {
    let claim_uids = |state: &InitialState| {
        let claims = state.observed.claims.values();
        Vec::from_iter(claims.map(|claim| claim.metadata.uid.clone()))
    };
    for &kind in quorate_plan::stateful_kinds() {
        let (manifest, mut before) = released(kind);
        let (held, _) = reconciled(kind, manifest, before.clone());
        for response in before.observed.members.values_mut() {
            response.status.as_mut().unwrap().version = "0.5.0".into();
        }
        let message = condition(&held, "Stalled")["message"].as_str().unwrap();
        let mut next = held.clone();
        next["metadata"]["generation"] = json!(2);
        let spec = next["spec"].as_object_mut().unwrap();
        spec.extend(lines(message, "Add `"));

        let (mut next, state) = reconciled(kind, next, before.clone());
        assert_eq!(pod_uids(&state), pod_uids(&before), "{kind:?}");
        assert_eq!(templates(&state), templates(&before), "{kind:?}");
        let degraded = condition(&next, "Degraded");
        assert_eq!(degraded["reason"], "UnsupportedVersion", "{kind:?}");
        let message = degraded["message"].as_str().unwrap();
        let is_cache = kind.names().kind == "Cache";
        assert_eq!(message.contains("loses its keys"), is_cache, "{message}");

        next["metadata"]["annotations"] = json!({ quorate_plan::RESTART_TOGETHER: "true" });
        let (next, state) = reconciled(kind, next, state);
        let ready = condition(&next, "Ready");
        assert_eq!(ready["reason"], "AsSpecified", "{kind:?}: {ready}");
        assert_ne!(next["status"]["currentVersion"], "0.5.0", "{kind:?}");
        let claims = claim_uids(&state);
        let is_kept = claim_uids(&before).iter().all(|it| claims.contains(it));
        assert!(is_kept, "{kind:?}");
    }
}

/// Removes the mark that release 0.6.0 did not write.
fn unmark<'a>(
    objects: impl Iterator<Item = &'a mut k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta>,
) {
    for annotations in objects.filter_map(|it| it.annotations.as_mut()) {
        annotations.remove("quorate.dev/defaults");
    }
}

#[test]
fn every_kind_is_held_beside_its_old_pods_although_its_status_was_lost() {
    for &kind in quorate_plan::stateful_kinds() {
        let (with_status, mut before) = released(kind);
        let (expected, _) = reconciled(kind, with_status, before.clone());
        let sets = before.observed.stateful_sets.values_mut();
        unmark(sets.map(|it| &mut it.metadata));
        let mut manifest = resource(kind, &sizes(kind), 1);
        // A reconcile has recorded this while the StatefulSets still had no owner.
        let mut recorded = manifest["spec"].clone();
        recorded["tls"] = json!({ "clients": "Tls" });
        manifest["status"] = json!({ "appliedSpec": recorded.to_string() });

        let (held, state) = reconciled(kind, manifest, before.clone());
        assert_eq!(pod_uids(&state), pod_uids(&before), "{kind:?}");
        assert_eq!(templates(&state), templates(&before), "{kind:?}");
        assert_eq!(held["status"]["stable"]["image"], "released", "{kind:?}");
        let [found, expected] = [&held, &expected].map(|it| &condition(it, "Stalled")["message"]);
        assert_eq!(found, expected, "{kind:?}");

        let mut lost_again = held.clone();
        lost_again["status"] = json!({});
        let (held, _) = reconciled(kind, lost_again, state);
        assert_eq!(
            &condition(&held, "Stalled")["message"],
            expected,
            "{kind:?}"
        );
    }
}

#[test]
fn a_resource_of_this_release_is_not_held_when_it_loses_its_status() {
    for &kind in quorate_plan::stateful_kinds() {
        let (_, before) = running(kind, &sizes(kind));
        let (found, state) = reconciled(kind, resource(kind, &sizes(kind), 1), before.clone());
        assert_eq!(
            condition(&found, "Ready")["reason"],
            "AsSpecified",
            "{kind:?}"
        );
        assert_eq!(pod_uids(&state), pod_uids(&before), "{kind:?}");
    }
}

#[test]
fn a_held_resource_replaces_a_member_that_lost_its_volume() {
    let kind = all().find(|it| it.names().kind == "RaftCluster").unwrap();
    let (manifest, state) = released(kind);
    let (held, mut state) = reconciled(kind, manifest, state);
    let (before, pods) = (templates(&state), pod_uids(&state));
    let observed = &mut state.observed;
    let (pod, _) = observed.pods.pop_last().unwrap();
    observed.claims.pop_last().unwrap();
    observed.members.remove(&pod).unwrap();

    let (held, state) = reconciled(kind, held, state);
    let ready = condition(&held, "Ready");
    assert_eq!(ready["status"], "True", "{ready}");
    assert_eq!(ready["reason"], "ConsentRequired");
    assert_eq!(templates(&state), before);
    assert_eq!(pod_uids(&state)[..2], pods[..2]);
}

#[test]
fn a_hold_stops_a_rollout_at_its_step() {
    let kind = all().find(|it| it.names().kind == "RaftCluster").unwrap();
    let mut first = resource(kind, &[3], 1);
    first["spec"]["auth"] = json!({ "anonymous": true });
    let (status, state) = settled(kind, first.clone(), InitialState::default());
    let mut next = first;
    (next["status"], next["metadata"]["generation"]) = (status, json!(2));
    next["spec"]["image"] = json!("member:2");
    next["spec"]["rollout"] = json!({ "steps": [{ "members": 1, "pause": true }] });
    let desired = kind.validate(&next, &env()).unwrap();
    let mut cluster = FakeCluster::new(kind, &*desired, next, state, env(), Timestamp::UNIX_EPOCH);
    let key = Key {
        namespace: "default".into(),
        name: "a".into(),
    };
    let mut expectations = Expectations::default();
    let mut step = |cluster: &mut FakeCluster| {
        for _ in 0..60 {
            block_on(reconcile(
                &mut FakeHost::new(cluster),
                kind,
                &key,
                &mut expectations,
            ))
            .unwrap();
            cluster.advance(1).unwrap();
        }
        let pods = FakeHost::new(cluster).observed().pods.into_values();
        let images = pods.map(|pod| pod.spec.unwrap().containers.remove(0).image.unwrap());
        let phase = cluster.api.resource["status"]["rollout"]["progress"]["phase"].clone();
        (images.filter(|it| it == "member:2").count(), phase)
    };
    assert_eq!(step(&mut cluster), (1, json!("Paused")));

    cluster.api.resource["spec"]
        .as_object_mut()
        .unwrap()
        .remove("auth");
    cluster.api.resource["metadata"]["generation"] = json!(3);
    assert_eq!(step(&mut cluster), (1, json!("Paused")));
    assert_eq!(
        condition(&cluster.api.resource, "Stalled")["reason"],
        "ConsentRequired"
    );
}
