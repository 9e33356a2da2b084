//! Tests that ids keep their meaning, in the records of release 3 and of Confluent's registry.

use serde_json::{Value, json};

use super::error::Code;
use super::formats::Equality::Canonical;
use super::state::{Schema, State};

const INT: &str = "\"int\"";
const LONG: &str = "\"long\"";

fn local(subject: &str, version: i32, id: i32, text: &str) -> (Value, Value) {
    (
        json!({ "keytype": "SCHEMA", "subject": subject, "version": version }),
        json!({ "subject": subject, "version": version, "id": id, "schema": text }),
    )
}

fn mirrored(subject: &str, version: i32, id: i32, text: &str) -> (Value, Value) {
    let (mut key, value) = local(subject, version, id, text);
    key["magic"] = 1.into();
    (key, value)
}

fn load(records: impl IntoIterator<Item = (Value, Value)>) -> State {
    let mut state = State::default();
    for (key, value) in records {
        state
            .apply((serde_json::from_value(key).unwrap(), value))
            .unwrap();
    }
    state
}

fn avro(text: &str) -> Schema {
    serde_json::from_value(json!({ "schema": text })).unwrap()
}

fn texts(state: &State, id: i32) -> Vec<&str> {
    state
        .with_id(id)
        .map(|one| one.schema.text.as_str())
        .collect()
}

#[test]
fn two_ids_of_equal_schemas_stay_apart() {
    let object = r#"{"type":"int"}"#;
    let state = load([local("s", 1, 1, INT), local("s", 2, 2, object)]);
    assert_eq!([texts(&state, 1), texts(&state, 2)], [[INT], [object]]);
    for (text, id) in [
        (INT, 1),
        (" \"int\"\n", 1),
        (object, 2),
        (r#"{"type":"int","doc":null}"#, 2),
    ] {
        let (version, records) = state.register("s", &avro(text), Canonical).unwrap();
        assert_eq!((version.id, records.len()), (id, 0), "{text}");
    }
}

#[test]
fn a_stored_schema_that_is_no_longer_valid_is_found_and_evolves() {
    let with_default = |default: Value| {
        let field = json!({ "name": "a", "type": "bytes", "default": default });
        json!({ "type": "record", "name": "R", "fields": [field] }).to_string()
    };
    let state = load([local("s", 1, 1, &with_default(json!([1])))]);
    for (subject, default, expected) in [
        ("s", json!([1]), Ok(1)),
        ("other", json!([1]), Ok(1)),
        ("s", json!(""), Ok(2)),
        ("s", json!([2]), Err(Code::InvalidSchema)),
    ] {
        let result = state.register(subject, &avro(&with_default(default)), Canonical);
        assert_eq!(
            result.map(|(new, _)| new.id).map_err(|error| error.code),
            expected
        );
    }
}

#[test]
fn a_schema_is_found_with_its_references_inlined() {
    let fixed = r#"{"type":"fixed","name":"F","size":1}"#;
    let mut union = local("s", 1, 2, r#"["F"]"#);
    union.1["references"] = json!([{ "name": "F", "subject": "f", "version": 1 }]);
    let state = load([local("f", 1, 1, fixed), union]);
    let found = state.look_up("s", &avro(&format!("[{fixed}]")), Canonical, false);
    assert_eq!(found.unwrap().id, 2);
}

#[test]
fn a_mirrored_record_never_changes_an_id_or_a_version() {
    for (subject, id) in [("a", 1), ("s", 1), ("s", 7), ("a", 7)] {
        let (ours, theirs) = (local("s", 1, 1, INT), mirrored(subject, 1, id, LONG));
        let tombstone = (theirs.0.clone(), Value::Null);
        // Compaction can leave the two in either order.
        for records in [[ours.clone(), theirs.clone()], [theirs, ours]] {
            let state = load(records.clone());
            assert_eq!(texts(&state, 1), [INT]);
            assert_eq!(state.version("s", "1", false).unwrap().id, 1);
            assert_eq!(texts(&state, 7), (id == 7).then_some(LONG).as_slice());
            let state = load(records.into_iter().chain([tombstone.clone()]));
            assert_eq!((texts(&state, 1), texts(&state, 7)), (vec![INT], vec![]));
        }
    }
    for records in [
        [local("s", 1, 1, INT), local("a", 1, 1, LONG)],
        [
            mirrored(":.context:a", 1, 1, LONG),
            mirrored("s", 1, 1, INT),
        ],
    ] {
        assert_eq!(texts(&load(records), 1), [INT]);
    }
}

#[test]
fn mirrored_subjects_stay_deleted() {
    let deletion = (
        json!({ "keytype": "DELETE_SUBJECT", "subject": "s", "magic": 0 }),
        json!({ "subject": "s", "version": 1 }),
    );
    let mut state = load([
        mirrored("s", 1, 1, INT),
        mirrored("s", 2, 2, LONG),
        deletion,
    ]);
    assert_eq!(texts(&state, 1), [INT]);
    let (deleted, records) = state.delete("s", None, false).unwrap();
    assert_eq!(deleted, json!([2]));
    records
        .into_iter()
        .for_each(|record| state.apply(record).unwrap());
    let (_, records) = state.delete("s", None, true).unwrap();
    assert_eq!(
        Vec::from_iter(records[..3].iter().map(|(key, _)| key.encode())),
        [
            r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#,
            r#"{"keytype":"SCHEMA","subject":"s","version":2}"#,
            r#"{"keytype":"SCHEMA","subject":"s","version":2,"magic":1}"#,
        ]
    );
    records
        .into_iter()
        .for_each(|record| state.apply(record).unwrap());
    assert_eq!(state.all().chain(state.with_id(2)).count(), 0);
}
