//! The operator's decisions for edits of a StreamProcessor, and for the CommitLog that it names.

use super::*;

fn kind() -> &'static dyn AnyKind {
    all()
        .find(|kind| kind.names().kind == "StreamProcessor")
        .unwrap()
}

fn processor(expression: &str, generation: i64) -> Value {
    let mut resource = resource(kind(), &[3], generation);
    resource["spec"]["commitLog"] = json!({ "name": "events" });
    resource["spec"]["sql"] = json!(format!(
        "CREATE TABLE a (k INT, n INT) WITH ('connector' = 'datagen');
         CREATE TABLE b (k INT, n INT) WITH ('connector' = 'blackhole');
         INSERT INTO b SELECT k, {expression} FROM a GROUP BY k;"
    ));
    resource
}

/// An edit of a running sum whose `reset` is `used`.
fn edited(expression: &str) -> (Value, InitialState) {
    let mut first = processor("SUM(n)", 1);
    first["spec"]["reset"] = json!("used");
    let (status, state) = settled(kind(), first, InitialState::default());
    let mut next = processor(expression, 2);
    next["status"] = status;
    (next, state)
}

fn resolve(resource: &mut Value, spec: Option<Value>) {
    let log = spec.map(|spec| {
        json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": "events" }, "spec": spec })
    });
    (kind().reference().unwrap().resolve)(resource, log.as_ref());
}

#[test]
fn an_edit_is_one_request_that_says_what_happens_to_the_state() {
    for (expression, reset, expected) in [
        ("2 * SUM(n)", "", "is compatible"),
        ("MAX(n)", "new", "are discarded"),
    ] {
        let (mut next, state) = edited(expression);
        next["spec"]["reset"] = json!(reset);
        let result = of(kind(), next, state);
        assert!(
            result.final_state.is_ready && result.objects.is_empty(),
            "{result:#?}"
        );
        assert!(
            matches!(&result.actions[..], [only] if only.reason.contains(expected)),
            "{result:#?}"
        );
    }
}

#[test]
fn a_plan_has_the_note_on_every_new_insert() {
    let (mut next, state) = edited("SUM(n)");
    let mut sql = next["spec"]["sql"].as_str().unwrap().to_owned();
    for table in 0..6 {
        sql += &format!(
            "CREATE TABLE t{table} (k INT) WITH ('connector' = 'blackhole'); INSERT INTO t{table} SELECT k FROM a;"
        );
    }
    next["spec"]["sql"] = json!(sql);
    let result = of(kind(), next, state);
    let reason = &result.actions[0].reason;
    assert_eq!(reason.matches("from this edit on").count(), 6, "{reason}");
}

#[test]
fn an_incompatible_edit_needs_a_new_reset_value() {
    // The field is removed in between.
    let (next, state) = edited("SUM(n)");
    let (status, _) = settled(kind(), next, state);
    for (expression, field, value) in [
        ("MAX(n)", "reset", json!("")),
        ("MAX(n)", "reset", json!("used")),
        ("SUM(n)", "sql", json!("")),
        ("SUM(n)", "commitLog", json!({ "name": "other" })),
    ] {
        let mut next = processor(expression, 3);
        (next["spec"][field], next["status"]) = (value, status.clone());
        let error = kind().validate(&next, &env()).err().unwrap().to_string();
        assert!(error.contains("set spec.reset"), "{field}: {error}");
    }
}

#[test]
fn an_edit_is_sent_while_a_member_is_down() {
    let (next, mut state) = edited("2 * SUM(n)");
    let mut members = state.observed.members.iter_mut();
    let (_, follower) = members
        .find(|(name, _)| next["status"]["leader"] != **name)
        .unwrap();
    follower.status = Err("timeout".into());
    let now = follower.at;
    let decision = kind()
        .validate(&next, &env())
        .unwrap()
        .decide(&state.observed, now);
    assert!(
        decision.actions.iter().any(|action| action.name() == "Job"),
        "{decision:?}"
    );
}

#[test]
fn a_member_with_the_only_checkpoint_copy_is_not_restarted() {
    let (next, mut state) = upgraded(kind(), &[3]);
    let job =
        json!({ "generation": 2, "needed": 3, "phase": "Running", "requiredMembers": ["a-stp-2"] });
    for member in state.observed.members.values_mut() {
        member.status.as_mut().unwrap().kind_status = Some(json!({ "job": job }));
    }
    let result = of(kind(), next, state);
    assert_eq!(targets(&result, &ActionKind::Restart), [""; 0]);
    assert!(
        result.final_state.message.contains("only reachable copy"),
        "{result:#?}"
    );
}

#[test]
fn the_members_follow_the_commit_log_and_keep_its_settings_when_it_is_deleted() {
    let mut resource = processor("SUM(n)", 1);
    resolve(&mut resource, None);
    let (status, state) = settled(kind(), resource.clone(), InitialState::default());
    assert!(
        status.to_string().contains("there is no CommitLog events"),
        "{status}"
    );

    resource["status"] = status;
    let auth = json!({ "usersSecretName": "users", "superUsers": ["User:CN=ops", "User:admin"] });
    resolve(
        &mut resource,
        Some(json!({ "tls": { "issuer": "Operator" }, "auth": auth })),
    );
    let (status, state) = settled(kind(), resource.clone(), state);
    for pod in state.observed.pods.values() {
        let volumes = json!(pod)["spec"]["volumes"].to_string();
        assert!(
            volumes.contains("events-clg-tls") && volumes.contains(r#""key":"admin""#),
            "{volumes}"
        );
    }

    resource["status"] = status;
    resolve(&mut resource, None);
    let result = of(kind(), resource, state);
    assert!(
        result.final_state.is_ready && result.actions.is_empty(),
        "{result:#?}"
    );
}
