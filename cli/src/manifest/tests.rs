//! Tests of the CLI's manifest reader, on manifests as users write them, for every kind.

use std::fs;

use quorate_local::ResourceType;
use serde_json::json;

use super::*;

const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\n";

fn kinds() -> impl Iterator<Item = &'static ResourceType> {
    resource_types()
        .iter()
        .filter(|resource_type| resource_type.custom.is_some())
}

fn example(resource_type: &ResourceType) -> String {
    let app = resource_type.custom.unwrap().kind_names().app;
    fs::read_to_string(format!("../examples/{app}.yaml")).unwrap()
}

fn resource(kind: &str, rest: &str) -> String {
    format!("apiVersion: quorate.dev/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\n{rest}\n")
}

/// Reads one file, which messages call `x.yaml`.
fn try_read(content: impl AsRef<[u8]>) -> Result<Manifest, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("x.yaml");
    fs::write(&file, content).unwrap();
    let relative = |text: &str| text.replace(&format!("{}/", folder.path().display()), "");
    let mut manifest = read(&[file]).map_err(|error| relative(&format!("{error:#}")))?;
    manifest.errors = manifest.errors.iter().map(|it| relative(it)).collect();
    Ok(manifest)
}

fn documents(content: impl AsRef<[u8]>) -> Vec<Value> {
    let manifest = try_read(content).unwrap();
    assert_eq!(manifest.errors, [""; 0]);
    manifest.documents
}

fn error_of(content: impl AsRef<[u8]>) -> String {
    let mut manifest = try_read(content).unwrap();
    assert_eq!(manifest.errors.len(), 1, "{manifest:?}");
    manifest.errors.remove(0)
}

#[test]
fn unknown_fields_are_refused_at_every_level() {
    let custom = kinds().map(|resource_type| {
        (
            resource_type.api_version.as_str(),
            resource_type.kind.as_str(),
        )
    });
    let built_in = ["ConfigMap", "Namespace", "Secret"].map(|kind| ("v1", kind));
    for (version, kind) in custom.chain(built_in) {
        for (rest, error) in [
            (
                "metadata: {name: a, namepsace: prod}",
                "metadata.namepsace: unknown field; did you mean `namespace`?",
            ),
            (
                "metadata: {name: a, ownerReferences: [{uuid: u}]}",
                "metadata.ownerReferences[0].uuid: unknown field; did you mean `uid`?",
            ),
            (
                "metadata: {name: a}\nnamespace: prod",
                ": namespace: unknown",
            ),
            ("metadata: {name: a}\nspce:", ": spce: unknown field"),
        ] {
            let printed = error_of(format!("apiVersion: {version}\nkind: {kind}\n{rest}\n"));
            assert!(printed.contains(error), "{kind}: {printed}");
        }
    }
    for resource_type in kinds().filter(|it| it.custom.unwrap().has_members()) {
        let spec = "spec: {pods: {tolerations: [{kee: a}]}, slo: {classes: {read: {zone: }}}}";
        let printed = error_of(resource(&resource_type.kind, spec));
        for path in ["pods.tolerations[0].kee", "slo.classes.read.zone"] {
            assert!(
                printed.contains(&format!("spec.{path}: unknown")),
                "{printed}"
            );
        }
    }
}

#[test]
fn status_and_server_set_metadata_are_accepted() {
    for resource_type in kinds() {
        let exported = json!({
            "apiVersion": resource_type.api_version, "kind": resource_type.kind,
            "metadata": {
                "name": "a", "uid": "u", "resourceVersion": "7", "generation": 2, "selfLink": "/a",
                "creationTimestamp": "2026-01-01T00:00:00Z", "deletionTimestamp": null,
                "managedFields": [{ "manager": "kubectl", "fieldsV1": { "f:spec": {} } }],
            },
            "spec": {},
            "status": { "ofALaterRelease": 1 },
        });
        assert_eq!(documents(exported.to_string()), [exported]);
    }
}

#[test]
fn ordinary_inputs_give_the_documents_of_a_clean_file() {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    };
    for resource_type in kinds() {
        let text = example(resource_type) + "# größer 🙂\n";
        let clean = documents(&text);
        assert_eq!(clean.last().unwrap()["kind"], resource_type.kind.as_str());
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let namespace = "apiVersion: v1\nkind: Namespace\nmetadata: {name: prod}\n";
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": clean });
        for (variant, bytes) in [
            ("directive", format!("%YAML 1.2\n---\n{text}").into_bytes()),
            ("namespace", format!("{namespace}---\n{windows}").into()),
            ("list", list.to_string().into()),
            ("UTF-8 with BOM", windows.clone().into()),
            ("PowerShell", utf16(&windows, u16::to_le_bytes)),
            ("UTF-16BE", utf16(&windows, u16::to_be_bytes)),
            ("UTF-16LE without BOM", utf16(&text, u16::to_le_bytes)),
        ] {
            assert_eq!(documents(bytes), clean, "{}: {variant}", resource_type.kind);
        }
    }
}

#[test]
fn a_directory_is_read_in_name_order() {
    let folder = tempfile::tempdir().unwrap();
    let paths = [folder.path().to_owned()];
    fs::create_dir(folder.path().join("sub.yaml")).unwrap();
    assert!(read(&paths).unwrap().errors[0].contains("has no .yaml, .yml or .json file"));
    for file in [
        "c.json",
        "b.YML",
        "a.yaml",
        ".d.yaml",
        "e.md",
        "sub.yaml/f.yaml",
    ] {
        let text = SECRET.replace("name: s", &format!("name: {file}"));
        fs::write(folder.path().join(file), text).unwrap();
    }
    fs::write(folder.path().join("empty.yaml"), "# nothing yet\n").unwrap();
    let manifest = read(&paths).unwrap();
    let labels: Vec<_> = manifest.documents.iter().map(label).collect();
    assert_eq!(labels, ["secret/a.yaml", "secret/b.YML", "secret/c.json"]);
    assert_eq!(manifest.errors, [""; 0]);
}

#[test]
fn errors_name_the_cause() {
    let spec = |kind: &str, spec: &str| resource(kind, &format!("spec: {spec}"));
    for (text, error) in [
        (String::new(), "x.yaml holds no resource"),
        ("kind: Cache".into(), "apiVersion is missing"),
        (
            SECRET.replace("kind: ", "kind:\u{a0}"),
            "line 2 has a no-break space",
        ),
        (
            format!("{SECRET}data:\n\u{a0}\u{a0}a: b"),
            "line 5 has a no-break space",
        ),
        (
            format!("```yaml\n{SECRET}```"),
            "line 1 is a Markdown fence",
        ),
        ("// note\n{\n\"a\": 1\n}".into(), "line 1 is a `//` comment"),
        (
            spec("RateLimiter", "{rules: [{every: 1h30m}]}"),
            "not \"1h30m\" (Length of the period",
        ),
        ("- a".into(), "must be a mapping"),
        ("kind: List\nitmes: []".into(), "itmes: unknown field"),
        (
            spec("CommitLog", "{topics: {retentionMs: 1h30m}}"),
            "spec.topics.retentionMs: must be a whole number of milliseconds, not \"1h30m\"; write 5400000",
        ),
        (
            spec("Cache", "{rollout: {steps: [{analyseSeconds: 5m}]}}"),
            "steps[0].analyseSeconds: must be a whole number of seconds, not \"5m\"; write 300",
        ),
        (spec("Cache", "{slo: {windowDays: 4w}}"), "; write 28"),
        (
            spec("RaftCluster", "{limits: {maxValueBytes: 1Mi}}"),
            "of bytes, not \"1Mi\"; write 1048576",
        ),
        (spec("Cache", "{shards: '3'}"), "remove the quotes"),
        (spec("Cache", "{shards: 3000000000}"), "is out of range"),
        (spec("Cache", "{version: 1.10}"), "put it in quotes"),
        (
            spec("CommitLog", "{replicas: 3}"),
            "did you mean `brokers`?",
        ),
        (spec("CommitLog", "{storage: 5Gi}"), "`{size: 10Gi}`"),
        (spec("Cache", "{slo: {availability: 99.9}}"), "as 99.9%"),
        (spec("Cache", "{paused: 1}"), "must be true or false"),
        (
            spec("Cache", "{mode: cluster}"),
            "must be one of Standalone, Replicated, Cluster, not \"cluster\"",
        ),
    ] {
        let printed = error_of(&text);
        assert!(
            printed.contains(error) && printed.contains("x.yaml"),
            "{printed}"
        );
    }
    for resource_type in kinds() {
        let printed = error_of(
            resource(&resource_type.kind, "spec: {}").replace("metadata: {name: a}\n", ""),
        );
        assert!(printed.contains("metadata.name: is missing"), "{printed}");
    }
    let printed = error_of(b"a: 1\n# gr\xf6\xdfer\n");
    assert!(printed.contains("line 2 is not valid UTF-8"), "{printed}");
}

#[test]
fn line_numbers_count_from_the_start_of_the_file() {
    let duplicate = format!("{SECRET}type: a\ntype: b\n");
    let text = format!("{SECRET}---\n{duplicate}---\n# comment\n{SECRET}tpye: a\n---\n{SECRET}");
    let manifest = try_read(text).unwrap();
    assert_eq!(manifest.documents.len(), 2);
    assert_eq!(
        manifest.errors,
        [
            "x.yaml:9:1: invalid YAML: duplicate key `type`; remove one, or put `---` between two resources",
            "x.yaml, document at line 12: secret/s: tpye: unknown field; did you mean `type`?",
        ]
    );
}

#[test]
fn errors_do_not_quote_a_secret() {
    for rest in [
        "stringData: {password: 271828}",
        "stringData: '271828'",
        "stringData: {password: \"271828}",
        "stringData: {password: '271828', password: '271828'}",
    ] {
        let printed = error_of(format!("{SECRET}{rest}\n"));
        assert!(!printed.contains("271828"), "{printed}");
    }
}

#[test]
fn input_over_a_limit_is_refused_as_a_whole() {
    let mut bytes = vec![0xc0; MAX_BYTES];
    assert!(error_of(&bytes).contains("not valid UTF-8"));
    bytes.push(b'\n');
    assert_eq!(
        try_read(&bytes).unwrap_err(),
        "x.yaml: the input exceeds the limit of 8 MiB per command; split it over several commands"
    );
    let empty = |count: usize| SECRET.to_owned() + &"---\n".repeat(count);
    assert_eq!(documents(empty(MAX_DOCUMENTS - 1)).len(), 1);
    let list = json!({ "kind": "List", "items": vec![0; MAX_DOCUMENTS + 1] });
    let stream = "{}".repeat(MAX_DOCUMENTS + 1);
    for text in [empty(MAX_DOCUMENTS), list.to_string(), stream] {
        let printed = try_read(text).unwrap_err();
        assert!(printed.contains("limit of 5000 documents"), "{printed}");
    }
}

#[test]
fn an_error_is_short_however_long_the_input() {
    let long = "x".repeat(20_000);
    for text in [
        format!("{{\"a\": \"{long}"),
        json!({ "apiVersion": "v1", "kind": long }).to_string(),
        resource("Cache", &format!("spec: {{shards: {long}}}")),
    ] {
        let printed = error_of(text);
        assert!(printed.len() < 1_100, "{printed}");
    }
}
