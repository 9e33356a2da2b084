//! The operator's decisions for edits of a StreamProcessor, and for the CommitLog that it names.

use std::collections::BTreeSet;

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
            volumes.contains("events-clg-tls")
                && volumes.contains("streamprocessor.a.events-clg-user")
                && !volumes.contains(r#""key":"admin""#),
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

/// The entry of the CommitLog in `status.uses`, once the resource has settled.
fn used_log(mut resource: Value, log: Value) -> Value {
    resolve(&mut resource, Some(log));
    settled(kind(), resource, InitialState::default()).0["uses"][0].take()
}

#[test]
fn a_new_job_gets_only_the_rights_of_its_script() {
    let mut resource = processor("SUM(n)", 1);
    resource["spec"]["sql"] = json!(
        "CREATE TABLE a (t TIMESTAMP(3), WATERMARK FOR t AS t) WITH ('connector' = 'kafka', 'topic' = 'in', 'format' = 'json');
         CREATE TABLE b (t TIMESTAMP(3)) WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'json');
         INSERT INTO b SELECT t FROM a;"
    );
    let job = format!("{}.a", resource["metadata"]["namespace"].as_str().unwrap());
    let progress = format!("{job}.progress");
    let used = used_log(resource.clone(), json!({}));
    assert_eq!(used["user"], "streamprocessor/a");
    let names = |field: &str| {
        serde_json::from_value::<BTreeSet<String>>(used["access"][field].clone()).unwrap()
    };
    assert_eq!(names("read"), ["in".into(), progress.clone()].into());
    assert_eq!(
        names("write"),
        ["out".into(), format!("{job}.late"), progress].into()
    );

    let anonymous = json!({ "auth": { "anonymous": true }, "tls": { "clients": "Plaintext" } });
    assert_eq!(used_log(resource, anonymous)["user"], Value::Null);
}

#[test]
fn a_job_that_runs_as_the_super_user_keeps_it_until_its_spec_states_a_login() {
    let log = json!({ "auth": { "usersSecretName": "users", "superUsers": ["User:admin"] } });
    let mut resource = processor("SUM(n)", 1);
    resource["status"]["commitLog"] = json!({
        "name": "events", "found": true, "usersSecretName": "users", "defaultUser": "admin", "acceptsCertificates": false,
    });
    for (generate_user, expected) in [
        (None, "admin"),
        (Some(false), "admin"),
        (None, "streamprocessor/a"),
    ] {
        resource["spec"]["commitLog"] = match generate_user {
            Some(value) => json!({ "name": "events", "generateUser": value }),
            None => json!({ "name": "events" }),
        };
        resolve(&mut resource, Some(log.clone()));
        assert_eq!(used_log(resource.clone(), log.clone())["user"], expected);
    }
}

#[test]
fn only_a_running_script_may_read_debezium_events_without_a_key() {
    let sql = "CREATE TABLE a (n INT) WITH ('connector' = 'kafka', 'topic' = 'a', 'format' = 'debezium-json');
               CREATE TABLE b (n INT) WITH ('connector' = 'blackhole');
               INSERT INTO b SELECT SUM(n) FROM a;";
    let mut resource = processor("SUM(n)", 1);
    resource["spec"]["sql"] = json!(sql);
    let error = kind().validate(&resource, &env()).err().unwrap();
    assert!(error.to_string().contains("needs PRIMARY KEY"), "{error}");

    resource["status"]["accepted"] = json!({ "sql": sql, "reset": "" });
    assert!(kind().validate(&resource, &env()).is_ok());
    let declared = "'debezium-json', 'debezium-json.whole-rows-without-repeats' = 'true'";
    resource["spec"]["sql"] = json!(sql.replace("'debezium-json'", declared));
    assert!(kind().validate(&resource, &env()).is_ok());
}
