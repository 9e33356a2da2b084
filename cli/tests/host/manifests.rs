//! Tests of every `quorate` command that reads manifests, on valid and invalid input.

use std::fs;

use serde_json::Value;

use crate::fixture::{Host, KIND};

const KINDS: [&str; 4] = ["RaftCluster", "Cache", "RateLimiter", "CommitLog"];
const SECRET: &str =
    "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {key: first}\n";

fn write(host: &Host, name: &str, content: impl AsRef<[u8]>) -> String {
    let file = host.folder.path().join(name);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, content).unwrap();
    file.to_str().unwrap().to_owned()
}

fn resource(kind: &str, metadata: &str, spec: &str) -> String {
    format!(
        "apiVersion: quorate.dev/v1alpha1\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n"
    )
}

/// The error of each command that rejects a file. `up` gets its own state folder.
fn run_failing_commands(host: &Host, file: &str) -> [String; 5] {
    [
        Host::new().fails("up", &["-f", file]),
        host.fails("apply", &["-f", file]),
        host.fails("plan", &["-f", file]),
        host.fails("delete", &["-f", file]),
        host.fails("chaos", &["run", file]),
    ]
}

#[test]
fn a_misspelt_namespace_changes_nothing_in_default() {
    let mut host = Host::new();
    let members = host.start_three();
    let typo = resource("RaftCluster", "name: fake, namepsace: prod", "members: 5");
    for printed in run_failing_commands(&host, &write(&host, "typo.yaml", typo)) {
        assert!(
            printed.contains("metadata.namepsace: unknown field"),
            "{printed}"
        );
    }
    let chaos = "apiVersion: chaos-mesh.org/v1alpha1\nkind: PodChaos\nspec: {action: pod-kill, mode: all, selector: {}}\n";
    for rest in ["metadata: {namepsace: prod}", "namespace: prod"] {
        let file = write(&host, "chaos.yaml", format!("{chaos}{rest}\n"));
        let printed = host.fails("chaos", &["run", &file]);
        assert!(printed.contains("ace: unknown field"), "{printed}");
    }
    assert_eq!(host.json(&[KIND, "fake"])["spec"]["members"], 3);
    assert_eq!(host.wait_running(3), members);

    // An export has status and server-set metadata. `delete` does not compare its resourceVersion.
    let export = write(&host, "export.yaml", host.ok("get", &[KIND, "-o", "yaml"]));
    assert_eq!(
        host.ok("delete", &["-f", &export]),
        format!("{KIND}/fake deleted\n")
    );
}

#[test]
fn every_command_takes_a_directory_with_a_namespace_a_secret_and_utf_16() {
    let mut host = Host::new();
    let namespace = "%YAML 1.2\n---\napiVersion: v1\nkind: Namespace\nmetadata: {name: default}\n";
    write(&host, "app/0.yaml", namespace);
    write(&host, "app/1.yaml", SECRET);
    let cluster = format!("\u{feff}{}", resource("RaftCluster", "name: fake", ""));
    let utf16: Vec<u8> = cluster.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let file = write(&host, "app/2.yml", utf16);
    let folder = ["-f", file.strip_suffix("/2.yml").unwrap()];

    let planned = host.ok("plan", &[folder[0], folder[1], "--whole"]);
    assert!(planned.contains("Secret s is created"), "{planned}");
    assert!(
        planned.contains("StatefulSet fake-rcl is created"),
        "{planned}"
    );
    // The value, in plain text and in base64.
    assert!(!planned.contains("first") && !planned.contains("Zmlyc3Q"));

    let image = host.image("healthy");
    host.start(&[folder[0], folder[1], "--image", &image]);
    host.wait_running(3);
    assert_eq!(
        host.ok("apply", &folder),
        format!("secret/s unchanged\n{KIND}/fake unchanged\n")
    );
    for (value, expected) in [
        ("first", "unchanged"),
        ("second", "Secret s changes\n      data.key changed"),
    ] {
        let file = write(&host, "secret.yaml", SECRET.replace("first", value));
        assert_eq!(
            host.ok("plan", &["-f", &file]),
            format!("secret/s\n  objects:\n    {expected}\n")
        );
    }
    assert_eq!(
        host.ok("delete", &folder),
        format!("secret/s deleted\n{KIND}/fake deleted\n")
    );
}

#[test]
fn every_command_refuses_oversized_input_in_one_line() {
    let mut host = Host::new();
    host.start_three();
    let json = format!("{{\"a\": \"{}", "x".repeat(9 << 20));
    let tiny = SECRET.to_owned() + &"---\na: 1\n".repeat(5_000);
    for (content, limit) in [(json, "8 MiB"), (tiny, "5000 documents")] {
        for printed in run_failing_commands(&host, &write(&host, "large.yaml", content)) {
            assert!(
                printed.contains(limit) && printed.len() < 300,
                "{printed:.300}"
            );
        }
    }
    assert!(host.fails("get", &["secret", "s"]).contains("not found"));
}

#[test]
fn the_plan_of_a_new_resource_reports_no_drift_and_ends_ready() {
    let host = Host::new();
    let clustered = [
        ("Cache", "mode: Cluster, shards: 3, replicas: 0"),
        ("RateLimiter", "mode: Cluster, replicas: 3"),
    ];
    for (kind, spec) in KINDS.map(|kind| (kind, "")).into_iter().chain(clustered) {
        let file = write(&host, "new.yaml", resource(kind, "name: a", spec));
        let planned = host.ok("plan", &["-f", &file]);
        let starts = planned.lines().filter_map(|it| it.split_once(" starts: "));
        let mut causes: Vec<_> = starts.map(|(_, cause)| cause).collect();
        causes.dedup();
        assert_eq!(causes, ["the resource is new"], "{planned}");
        assert!(planned.contains("then it is ready"), "{planned}");
    }
}

/// The defaults that a reference page gives for spec fields, as JSON pointers.
fn documented_defaults(kind: &str) -> Vec<(String, Value)> {
    let page = fs::read_to_string(format!("../docs/reference/{}.md", kind.to_lowercase()));
    let mut page = page.unwrap();
    let common = fs::read_to_string("../docs/reference/common-fields.md").unwrap();
    page.extend(common.split("\n### ").filter(|group| {
        let heading = group.lines().next().unwrap();
        heading == "All kinds" || heading.contains(kind)
    }));
    let rows = page.lines().filter(|line| line.starts_with("| `spec."));
    let defaults = rows.filter_map(|row| {
        let cells: Vec<_> = row.split(" | ").collect();
        let field = cells[0].split('`').nth(1)?;
        let value = cells.get(2)?.split('`').nth(1)?;
        let pointer = format!("/{}", field.replace('.', "/"));
        Some((pointer, serde_json::from_str(value).unwrap()))
    });
    defaults.collect()
}

#[test]
fn a_stored_resource_has_the_defaults_of_its_reference_page() {
    let mut host = Host::new();
    host.start_three();
    for kind in KINDS {
        for (name, spec) in [
            ("bare", "paused: true"),
            ("partial", "paused: true, storage: {storageClassName: fast}"),
        ] {
            let text = resource(kind, &format!("name: {name}"), spec);
            host.ok("apply", &["-f", &write(&host, "r.yaml", text)]);
            let stored = host.json(&[kind, name]);
            let mut storage_fields = 0;
            for (pointer, default) in documented_defaults(kind) {
                // A field of an optional block or of a list item has no value here.
                if let Some(value) = stored
                    .pointer(&pointer)
                    .filter(|_| pointer != "/spec/paused")
                {
                    assert_eq!(*value, default, "{kind} {name}: {pointer}");
                    storage_fields += usize::from(pointer.starts_with("/spec/storage/"));
                }
            }
            // The operator sizes the volumes of the other kinds.
            let has_size = ["RaftCluster", "CommitLog"].contains(&kind);
            assert!(storage_fields >= 2 + usize::from(has_size), "{kind} {name}");
        }
    }
}

#[test]
fn a_partial_storage_block_keeps_the_stored_size_and_retention() {
    let mut host = Host::new();
    host.start_three();
    for kind in ["Cache", "RateLimiter"] {
        let apply = |name: &str, storage: &str| {
            let spec = format!("paused: true, {storage}");
            let text = resource(kind, &format!("name: {name}"), &spec);
            let output = host.run("apply", &["-f", &write(&host, "r.yaml", text)]);
            assert!(output.status.success(), "{output:?}");
            let stored = host.json(&[kind, name])["spec"]["storage"].take();
            let values = [&stored["size"], &stored["retention"]["whenDeleted"]];
            values.map(|it| it.as_str().unwrap_or("unset")).join(" ")
        };
        assert_eq!(apply("a", ""), "unset Retain");
        let retain = "storage: {retention: {whenDeleted: Retain}}";
        assert_eq!(apply("b", "storage: {size: 4Gi}"), "4Gi Retain");
        assert_eq!(apply("b", ""), "4Gi Retain");
        assert_eq!(apply("b", retain), "4Gi Retain");
    }
}
