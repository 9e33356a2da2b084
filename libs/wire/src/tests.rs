//! Tests that pin the JSON format between the operator and cluster members, because other versions read these documents.

use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::{Value, json};

use crate::*;

fn status() -> MemberStatus {
    MemberStatus {
        schema: STATUS_VERSION.into(),
        kind: "RaftCluster".into(),
        name: "a-0".into(),
        version: "0.1.0".into(),
        feature_level: 1,
        cluster: "uid".into(),
        incarnation: "00000000000000aa".into(),
        state: MemberState::Running,
        reason: Some("why".into()),
        ready: true,
        insecure: false,
        can_quarantine: false,
        is_log_damaged: None,
        problems: vec![MemberProblem {
            code: DISK_FULL.into(),
            message: "words".into(),
        }],
        leadership_deficit: None,
        overlap_revision: None,
        failed_peers: Vec::new(),
        recovery: vec![],
        is_recovering: false,
        connection_errors: vec![],
        backup: None,
        restart_blockers: vec![RestartBlocker {
            code: "Leader".into(),
            message: "words".into(),
            blocks_rollback: false,
        }],
        summary: Vec::new(),
        kind_status: None,
        groups: vec![GroupStatus {
            group: 1,
            role: Role::PreCandidate,
            term: 2,
            leader: Some("00000000000000aa".into()),
            last: 5,
            commit: 4,
            applied: 3,
            caught_up: true,
            level: 1,
            configuration: ConfigurationStatus {
                index: 1,
                committed: true,
                joint: false,
                members: vec![ConfiguredMember {
                    id: "00000000000000aa".into(),
                    name: "a-0".into(),
                    address: "a-0.a-peers.default.svc:7071".into(),
                    suffrage: Suffrage::Voter,
                    match_index: Some(5),
                    caught_up: Some(true),
                }],
            },
        }],
    }
}

/// `status()` as it was first served, and must be for as long as its schema is v1.
fn v1_json() -> Value {
    json!({
        "schema": "quorate.dev/member-status/v1",
        "kind": "RaftCluster",
        "name": "a-0",
        "version": "0.1.0",
        "featureLevel": 1,
        "cluster": "uid",
        "incarnation": "00000000000000aa",
        "state": "Running",
        "reason": "why",
        "ready": true,
        "insecure": false,
        "problems": [{"code": "DiskFull", "message": "words"}],
        "restartBlockers": [{"code": "Leader", "message": "words"}],
        "groups": [{
            "group": 1,
            "role": "PreCandidate",
            "term": 2,
            "leader": "00000000000000aa",
            "last": 5,
            "commit": 4,
            "applied": 3,
            "caughtUp": true,
            "configuration": {
                "index": 1,
                "committed": true,
                "joint": false,
                "members": [{
                    "id": "00000000000000aa",
                    "name": "a-0",
                    "address": "a-0.a-peers.default.svc:7071",
                    "part": "Voter",
                    "matchIndex": 5,
                    "caughtUp": true
                }]
            }
        }]
    })
}

/// Adds a field to every object.
fn add_unknown_fields(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(add_unknown_fields),
        Value::Object(fields) => {
            fields.values_mut().for_each(add_unknown_fields);
            fields.insert("somethingNew".into(), json!({"of": ["a later version"]}));
        }
        _ => {}
    }
}

/// Removes a field at every depth.
fn without(value: &mut Value, name: &str) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(|value| without(value, name)),
        Value::Object(fields) => {
            fields.remove(name);
            fields.values_mut().for_each(|value| without(value, name));
        }
        _ => {}
    }
}

#[test]
fn status_json_is_stable() {
    assert_eq!(serde_json::to_value(status()).unwrap(), v1_json());
    let read: MemberStatus = serde_json::from_value(v1_json()).unwrap();
    assert_eq!(read, status());
    let mut damaged = status();
    damaged.can_quarantine = true;
    let mut since = v1_json();
    since["canSetAside"] = json!(true);
    assert_eq!(serde_json::to_value(damaged).unwrap(), since);
}

proptest! {
    /// A corrupted status that still parses must round-trip.
    #[test]
    fn no_bytes_make_it_panic(damage in prop::collection::vec((any::<Index>(), b' '..=b'~'), 1..4)) {
        let mut text = v1_json().to_string().into_bytes();
        for (at, byte) in damage {
            let at = at.index(text.len());
            text[at] = byte;
        }
        if let Ok(read) = serde_json::from_slice::<MemberStatus>(&text) {
            let again = serde_json::to_vec(&read).unwrap();
            prop_assert_eq!(serde_json::from_slice::<MemberStatus>(&again).unwrap(), read);
        }
    }
}

#[test]
fn unknown_fields_are_ignored() {
    let mut later = v1_json();
    add_unknown_fields(&mut later);
    let read: MemberStatus = serde_json::from_value(later).unwrap();
    assert_eq!(read, status());
    let problem =
        json!({"type": "t", "title": "t", "status": 400, "detail": "d", "instance": "/x"});
    let problem: Problem = serde_json::from_value(problem).unwrap();
    assert_eq!((problem.field, problem.leader), (None, None));
}

#[test]
fn missing_optional_fields_have_defaults() {
    let mut earlier = v1_json();
    let optional = [
        "reason",
        "problems",
        "restartBlockers",
        "leader",
        "matchIndex",
    ];
    for name in optional {
        without(&mut earlier, name);
    }
    let read: MemberStatus = serde_json::from_value(earlier.clone()).unwrap();
    assert_eq!((read.reason.as_ref(), read.problems.len()), (None, 0));
    assert_eq!(
        serde_json::to_value(&read).unwrap(),
        earlier,
        "absent fields are not serialized"
    );
    without(&mut earlier, "incarnation");
    let error = serde_json::from_value::<MemberStatus>(earlier).unwrap_err();
    assert!(
        error.to_string().contains("incarnation"),
        "the identity has no default: {error}"
    );
}

#[test]
fn a_change_with_an_unknown_field_is_rejected() {
    let body = json!({"configurationIndex": 7});
    let read: ChangeMember = serde_json::from_value(body.clone()).unwrap();
    assert_eq!(read.configuration_index, 7);
    assert_eq!(serde_json::to_value(read).unwrap(), body);
    // What a member does not understand may be what makes the change safe.
    for body in [
        json!({"configurationIndex": 7, "force": false}),
        json!({"configuration_index": 7}),
    ] {
        assert!(
            serde_json::from_value::<ChangeMember>(body.clone()).is_err(),
            "{body}"
        );
    }
    let anyone: TransferLeader = serde_json::from_value(json!({})).unwrap();
    assert_eq!(
        (anyone.to.clone(), serde_json::to_value(anyone).unwrap()),
        (None, json!({}))
    );
}

#[test]
fn only_a_member_of_release_0_6_reports_a_damaged_log_in_its_reason() {
    let released = "log 1.log is damaged at byte 7: checksum";
    for (field, reason, expected) in [
        (Some(true), "other words", true),
        (Some(false), released, false),
        (None, released, true),
        (None, "the log is missing", false),
    ] {
        let damaged = MemberStatus {
            state: MemberState::Damaged,
            reason: Some(reason.into()),
            is_log_damaged: field,
            ..status()
        };
        assert_eq!(damaged.has_damaged_log(), expected, "{field:?} {reason}");
    }
}
