//! The Tiltfile, run on a stand-in for Tilt: what it names is there.

use std::collections::{BTreeMap, BTreeSet};

use quorate_plan::kinds;
use serde_json::{Value, json};

use crate::{Task, Xtask, root, tool, workspace};

/// What the Tiltfile asks one of Tilt's functions for.
fn asked(function: &str) -> Vec<Value> {
    let root = root().unwrap();
    let [program, file] = ["xtask/src/image/tilt.py", "Tiltfile"].map(|path| root.join(path));
    let arguments = [program.to_str().unwrap(), file.to_str().unwrap()];
    let asked = tool::run("python3", &arguments).unwrap();
    let mut asked: Vec<Value> = serde_json::from_str(&asked).unwrap();
    asked.retain(|it| it["function"] == function);
    assert!(!asked.is_empty(), "it does not call {function}");
    asked
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().unwrap().join(path)).unwrap()
}

#[test]
fn tilt_gives_kind_our_image_whenever_a_source_changes() {
    let build = asked("custom_build").remove(0);
    let (name, _) = super::NAME.split_once(':').unwrap();
    assert_eq!(build["ref"], name);

    let command = build["command"].as_str().unwrap();
    let (make, load) = command.split_once(" && ").unwrap();
    let words = make.strip_prefix("cargo xtask ").unwrap().split(' ');
    let words = ["cargo xtask"].into_iter().chain(words);
    let Task::Image(make) = <Xtask as clap::Parser>::parse_from(words).task else {
        panic!("it makes no image: {command}");
    };
    assert!(make.no_load && !make.no_build);
    let archive = make.output.unwrap();
    let kind: Value = serde_saphyr::from_str(&read("kind-config.yaml")).unwrap();
    let cluster = kind["name"].as_str().unwrap();
    let expected = format!(
        "kind load image-archive {} --name {cluster}",
        archive.display()
    );
    assert_eq!(load, expected);
    assert!(
        read("docs/quickstart-kind.md").contains(command),
        "the page shows another command"
    );

    let workspace = workspace().unwrap();
    let mut sources = BTreeSet::from(["Cargo.lock".to_owned(), "Cargo.toml".to_owned()]);
    for package in &workspace.packages {
        let folder = package
            .manifest_path
            .strip_prefix(&workspace.workspace_root);
        sources.insert(folder.unwrap().components().next().unwrap().to_string());
    }
    assert_eq!(build["deps"], json!(sources));
}

#[test]
fn tilt_forwards_ports_of_what_it_applies() {
    let files = asked("k8s_yaml").remove(0);
    let files = files["yaml"].as_array().unwrap().iter();
    let mut applied = BTreeMap::new();
    for file in files {
        for object in serde_saphyr::from_multiple::<Value>(&read(file.as_str().unwrap())).unwrap() {
            let name = object["metadata"]["name"].as_str().unwrap().to_owned();
            let kind = object["kind"].as_str().unwrap().to_owned();
            applied.insert((kind, name), object);
        }
    }
    let workload = asked("k8s_kind").remove(0);
    let workload = workload["kind"].as_str().unwrap();
    let kind = kinds()
        .iter()
        .find(|it| it.names().kind == workload)
        .unwrap();
    for resource in asked("k8s_resource") {
        let name = resource["workload"].as_str().unwrap().to_owned();
        let deployment = applied.get(&("Deployment".to_owned(), name.clone()));
        let ports: Vec<Value> = if let Some(deployment) = deployment {
            let ports = &deployment["spec"]["template"]["spec"]["containers"][0]["ports"];
            let ports = ports.as_array().unwrap().iter();
            ports.map(|port| port["containerPort"].clone()).collect()
        } else {
            assert!(
                applied.contains_key(&(workload.to_owned(), name.clone())),
                "{name}"
            );
            let selected = json!({
                "app.kubernetes.io/name": kind.marks().app, "app.kubernetes.io/instance": name,
            });
            assert_eq!(resource["extra_pod_selectors"], selected);
            kind.marks()
                .ports
                .iter()
                .map(|port| json!(port.number))
                .collect()
        };
        for forwarded in resource["port_forwards"].as_array().unwrap() {
            assert!(
                ports.contains(&forwarded["local_port"]),
                "{name}: {forwarded}"
            );
        }
    }
}
