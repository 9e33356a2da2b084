//! Scalars, anchors, limits and errors.

use serde_json::{from_value, json};
use utoipa::PartialSchema;

use crate::spec::{CronSpec, TaskSpec, WorkflowSpec};
use crate::yaml::read;

#[test]
fn crlf_line_ends_stay_out_of_lists_and_scripts() {
    let yaml = "items:\n  - a\n  - b\ncommand:\n  - |\n    x\n    y\n";
    let expected = json!({ "items": ["a", "b"], "command": ["x\ny\n"] });
    assert_eq!(read(&yaml.replace('\n', "\r\n")), Ok(expected));
}

#[test]
fn scalars_keep_their_written_form() {
    for text in "2024_01 1_1 +49 0x1F 01 3.10 1e3 1 no True null ~ .inf 2027-01-01".split(' ') {
        let yaml = format!(
            "tasks:\n- items: [{text}]\n  command: [sleep, {text}]\n  env: {{retries: {text}}}"
        );
        let task =
            json!({ "items": [text], "command": ["sleep", text], "env": { "retries": text } });
        assert_eq!(read(&yaml), Ok(json!({ "tasks": [task] })));
    }
}

#[test]
fn a_field_decides_the_type() {
    for (yaml, expected) in [
        ("name: 007\nimage:", json!({ "name": "007", "image": null })),
        (
            "env:\n  A:\n  1: b",
            json!({ "env": { "A": "", "1": "b" } }),
        ),
        ("env: {A: , B}", json!({ "env": { "A": "", "B": "" } })),
        ("items:\n-\n- a", json!({ "items": ["", "a"] })),
        ("image: !!str null", json!({ "image": "null" })),
        ("timeoutSeconds: 3_600", json!({ "timeoutSeconds": 3600 })),
        (
            "resources: {cpu: .5, memory: 1Gi}",
            json!({ "resources": { "cpu": 0.5, "memory": "1Gi" } }),
        ),
        (
            "items: [{n: 1, month: 2024_01}]",
            json!({ "items": [{ "n": 1, "month": "2024_01" }] }),
        ),
        ("\u{feff}---\nname: a\n---\n", json!({ "name": "a" })),
        ("# nothing", json!(null)),
    ] {
        assert_eq!(read(yaml), Ok(expected), "{yaml}");
    }
}

#[test]
fn every_number_and_boolean_in_the_schemas_is_typed() {
    for schema in [
        TaskSpec::schema(),
        WorkflowSpec::schema(),
        CronSpec::schema(),
    ] {
        for (field, property) in json!(schema)["properties"].as_object().unwrap() {
            let types = property["type"].to_string();
            for (name, value) in [("integer", json!(1)), ("boolean", json!(true))] {
                if types.contains(name) {
                    assert_eq!(
                        read(&format!("{field}: {value}")),
                        Ok(json!({ field: value }))
                    );
                }
            }
        }
    }
}

#[test]
fn own_keys_win_over_merged_ones_and_earlier_over_later() {
    let yaml = "a: &a {x: a, y: a}\nb: &b {y: b, z: b}\nc: {x: c, <<: [*a, *b]}";
    assert_eq!(
        read(yaml).unwrap()["c"],
        json!({ "x": "c", "y": "a", "z": "b" })
    );
}

#[test]
fn ten_thousand_tasks_may_share_an_anchor() {
    let mut yaml = "# comment\n".repeat(200);
    yaml += "tasks:\n- &first {name: t, command: [a, b, c, d, e, f, g, h], env: {A: 1, B: 2, C: 3}, retries: 2}\n";
    yaml.extend((1..10_000).map(|n| format!("- {{<<: *first, name: {n}, dependsOn: [t]}}\n")));
    let spec: WorkflowSpec = from_value(read(&yaml).unwrap()).unwrap();
    assert_eq!(spec.tasks[9999].job.retries, 2);
}

#[test]
fn errors_name_the_cause_and_the_position() {
    let chain = |first: &str, copies: usize| {
        let links =
            (0..100).map(|n| format!("- &{} [{}]\n", n + 1, format!("*{n},").repeat(copies)));
        format!("- &0 {first}\n{}", links.collect::<String>())
    };
    for (yaml, expected) in [
        ("a: 1\n---\nb: 2", "a second begins at line 3, column 1"),
        ("a: 1\na: 2", "duplicate key \"a\" at line 2, column 1"),
        ("a: &a [*a]", "an alias is inside its own anchor"),
        ("a: *b", "anchor at line 1, column 4"),
        ("a: {{b}}", "a key must be text"),
        ("a: ! grep x", "text that begins with ! needs quotes"),
        ("<<: a", "<< takes a mapping"),
        ("a: [b", "at line 1"),
        (&"- ".repeat(100), "64 levels of nesting"),
        (&chain("x", 1), "64 levels of nesting"),
        (&chain("x", 9), "1000000 keys and values"),
        (&chain(&"x".repeat(999), 9), "16777216 bytes of text"),
    ] {
        let error = read(yaml).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
