//! Changes of `spec.tls` that the contract table cannot set up.

use super::*;

type Running = (Value, InitialState);

fn kind() -> &'static dyn AnyKind {
    all()
        .find(|kind| kind.names().kind == "RaftCluster")
        .unwrap()
}

/// The resource with a new spec and its old status.
fn edited(status: &Value, spec: &Value) -> Value {
    let generation = status["observedGeneration"].as_i64().unwrap_or(0) + 1;
    let mut next = resource(kind(), &[3], generation);
    next["spec"] = spec.clone();
    next["status"] = status.clone();
    next
}

fn create(spec: &Value) -> Running {
    apply((Value::Null, InitialState::default()), spec)
}

fn apply((status, state): Running, spec: &Value) -> Running {
    settled(kind(), edited(&status, spec), state)
}

fn plaintext() -> Value {
    json!({ "tls": { "clients": "Plaintext" } })
}

/// Members without certificates, as the operator of 0.6.0 ran them for a spec without `tls`.
fn without_certificates(version: &str) -> Running {
    let mut spec = plaintext();
    (spec["image"], spec["version"]) = (json!("old"), json!(version));
    settled(
        kind(),
        edited(&json!({ "tls": {} }), &spec),
        InitialState::default(),
    )
}

fn has_flag(state: &InitialState, flag: &str) -> bool {
    json!(state.observed.pods).to_string().contains(flag)
}

#[test]
fn members_have_certificates_although_clients_use_plaintext() {
    let (status, state) = create(&plaintext());
    assert!(has_flag(&state, "QUORATE_TLS_DIR") && has_flag(&state, "--client-tls-mode=disable"));
    let url = status["endpoints"]["service"][0].as_str().unwrap();
    assert!(url.starts_with("http://"), "{url}");
}

#[test]
fn each_phase_goes_through_the_canary_steps() {
    let (status, state) = create(&plaintext());
    let steps = json!([{ "members": 1, "pause": true }]);
    let spec = json!({ "tls": { "issuer": "Operator" }, "rollout": { "steps": steps } });
    let result = of(kind(), edited(&status, &spec), state);
    assert!(result.final_state.is_ready, "{result:?}");
    assert_eq!(targets(&result, &ActionKind::Restart).len(), 6);
    let pauses = result
        .actions
        .iter()
        .filter(|it| it.kind == ActionKind::AwaitApproval);
    assert_eq!(pauses.count(), 2);
}

#[test]
fn old_members_are_upgraded_first() {
    let (status, state) = without_certificates("0.6.0");
    assert!(status.to_string().contains("update spec.image"), "{status}");
    assert!(!has_flag(&state, "tls-mode") && !has_flag(&state, "QUORATE_TLS_"));

    for clients in ["Plaintext", "Tls"] {
        let spec = json!({ "image": "new", "version": "0.7.0", "tls": { "clients": clients } });
        let result = of(kind(), edited(&status, &spec), state.clone());
        assert!(result.final_state.is_ready, "{result:?}");
        assert_eq!(targets(&result, &ActionKind::Restart).len(), 12);
    }
}

#[test]
fn a_missing_record_restarts_nothing() {
    let first = json!({ "tls": { "issuer": "Operator" } });
    let second = json!({ "tls": { "certManager": { "issuerRef": { "name": "a" } } } });
    for (spec, secret) in [(&first, "a-rcl-tls"), (&second, "a-rcl-tls-alt")] {
        let (mut status, state) = apply(create(&first), spec);
        assert_eq!(status["tls"].take()["active"]["secretName"], secret);
        let result = of(kind(), edited(&status, spec), state);
        assert!(
            result.final_state.is_ready && result.actions.is_empty(),
            "{result:?}"
        );
    }
}

#[test]
fn cert_managers_objects_are_deleted_if_it_is_replaced_before_any_member_was_ready() {
    let first = json!({ "tls": { "certManager": { "issuerRef": { "name": "a" } } } });
    let (mut status, state) = create(&first);
    status["stable"] = Value::Null;
    status["readyReplicas"] = json!(0);
    let mut observed = state.observed;
    let now = observed.members.values().next().unwrap().at;
    let annotations = json!({ "cert-manager.io/certificate-name": "a-rcl-tls" });
    let metadata = json!({ "name": "a-rcl-tls", "uid": "1", "annotations": annotations });
    let key = quorate_plan::DependencyKey::secret("a-rcl-tls");
    (observed.dependencies.0).insert(key, Some(json!({ "metadata": metadata })));
    let deletes_secret = |tls: Value| {
        let next = edited(&status, &json!({ "tls": tls }));
        let desired = kind().validate(&next, &env()).unwrap();
        let actions = desired.decide(&observed, now).actions;
        (actions.iter()).any(|it| {
            matches!(
                it,
                quorate_plan::Action::DeleteObject { kind: "Secret", .. }
            )
        })
    };
    assert!(deletes_secret(json!({ "issuer": "Operator" })));
    assert!(deletes_secret(json!({ "clients": "Plaintext" })));
    // These go on using it.
    assert!(!deletes_secret(json!({ "secretName": "a-rcl-tls" })));
    assert!(!deletes_secret(
        json!({ "certManager": { "issuerRef": { "name": "b" } } })
    ));
}

#[test]
fn a_setting_that_needs_tls_is_refused_until_plaintext_has_ended() {
    let tls = json!({ "issuer": "Operator" });
    let spec =
        json!({ "tls": tls, "auth": { "secretName": "a" }, "etcd": { "clientCaSecretName": "b" } });
    let plain = create(&plaintext());
    let error = kind().validate(&edited(&plain.0, &spec), &env()).err();
    assert!(
        error
            .unwrap()
            .to_string()
            .contains("still accept plaintext")
    );
    let (status, _) = apply(plain, &json!({ "tls": tls }));
    assert!(kind().validate(&edited(&status, &spec), &env()).is_ok());
}

#[test]
fn an_aborted_canary_reverts_the_change() {
    let (status, state) = create(&plaintext());
    let before = status["tls"].clone();
    let steps = json!([{ "members": 1, "pause": true }]);
    let spec = json!({ "tls": { "issuer": "Operator" }, "rollout": { "steps": steps } });
    let mut next = edited(&status, &spec);
    next["metadata"]["annotations"][ROLLOUT] = json!("abort 2100-01-01T00:00:00Z");
    let (status, state) = settled(kind(), next, state);
    assert_eq!(status["rollout"]["progress"]["phase"], "RolledBack");
    assert_eq!(status["tls"], before, "{status}");
    assert!(!has_flag(&state, "--client-tls-mode=allow"));
}

#[test]
fn an_issuer_change_waits_for_the_old_ca_and_the_bundle() {
    let (status, state) = create(&json!({ "tls": { "secretName": "old" } }));
    let now = state.observed.members.values().next().unwrap().at;
    // One reconcile enters `Preparing`, and the second may end it.
    let change = |secrets: &[(&str, &str)], cap: u32| {
        let mut observed = state.observed.clone();
        observed.omits_secrets = false;
        for (name, ca) in secrets {
            let data = json!({ "ca.crt": k8s_openapi::ByteString(ca.as_bytes().into()) });
            let key = quorate_plan::DependencyKey::secret(name);
            observed
                .dependencies
                .0
                .insert(key, Some(json!({ "data": data })));
        }
        let spec = json!({ "tls": { "secretName": "new" }, "clientOverlapSeconds": cap });
        let mut next = edited(&status, &spec);
        for _ in 0..2 {
            let desired = kind().validate(&next, &env()).unwrap();
            next["status"] = desired.decide(&observed, now).status.json();
        }
        next["status"].take()
    };
    let secrets = [("new", "A"), ("old", "B"), ("a-rcl-ca-bundle", "A\nB")];
    for (present, cap, phase, message) in [
        (0, 0, "Preparing", "ca.crt in the Secret new"),
        (1, 60, "Preparing", "there is no Secret old"),
        (1, 0, "Closing", "accept only TLS from the Secret new"),
        (2, 0, "Preparing", "writing the Secret"),
        (3, 60, "Accepting", "begin to accept"),
    ] {
        let status = change(&secrets[..present], cap);
        assert_eq!(status["tls"]["phase"], phase, "{status}");
        assert!(status.to_string().contains(message), "{status}");
    }
}
