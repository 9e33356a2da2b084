//! Evaluates the Tiltfile with Tilt, which needs no cluster for that, and checks the result against the repository.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use quorate_plan::{kinds, stateful_kinds};
use serde_json::{Value, json};

use crate::{Task, Xtask, root, workspace};

const OPERATOR: &str = "quorate-operator";

/// Tilt's resource for the objects that belong to no workload.
const OTHERS: &str = "uncategorized";

/// The resources of `tilt up -- ARGUMENTS` by name, or the error.
fn evaluate(arguments: &[&str]) -> Result<BTreeMap<String, Value>, String> {
    let output = Command::new("tilt")
        .args(["alpha", "tiltfile-result", "--"])
        .args(arguments)
        .current_dir(root().unwrap())
        .env("TILT_DISABLE_ANALYTICS", "1")
        // The result must not depend on the developer's current context.
        .env("KUBECONFIG", "/dev/null")
        .output()
        .expect("this test needs tilt; `make test` installs it where micromamba is available");
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    let manifests = result["Manifests"].as_array().unwrap().iter();
    Ok(manifests
        .map(|it| (text(&it["Name"]).to_owned(), it.clone()))
        .collect())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The objects of this kind that a resource applies.
fn objects(manifest: &Value, kind: &str) -> Vec<Value> {
    let documents = text(&manifest["DeployTarget"]["yaml"]).split("\n---\n");
    let line = format!("\nkind: {kind}\n");
    let documents = documents.filter(|document| document.contains(&line));
    documents
        .map(|it| serde_saphyr::from_str(it).unwrap())
        .collect()
}

fn pod_spec(manifest: &Value) -> Value {
    objects(manifest, "Deployment")[0]["spec"]["template"]["spec"].take()
}

fn forwards(manifest: &Value) -> impl Iterator<Item = &Value> {
    items(&manifest["DeployTarget"]["portForwardTemplateSpec"]["forwards"])
}

/// The files that ConfigMaps provide to a pod, by their path in its container.
fn mounted_files(pod: &Value, config_maps: &[Value]) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for mount in items(&pod["containers"][0]["volumeMounts"]) {
        let volume = items(&pod["volumes"]).find(|it| it["name"] == mount["name"]);
        for source in items(&volume.unwrap()["projected"]["sources"]) {
            let name = &source["configMap"]["name"];
            let found = config_maps
                .iter()
                .find(|it| it["metadata"]["name"] == *name);
            for (file, content) in found.unwrap()["data"].as_object().unwrap() {
                let path = format!("{}/{file}", text(&mount["mountPath"]));
                files.insert(path, text(content).to_owned());
            }
        }
    }
    files
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().unwrap().join(path)).unwrap()
}

#[test]
fn tilt_gives_kind_our_image_whenever_a_source_changes() {
    quorate_requirements::require!(TILT);
    let manifests = evaluate(&[]).unwrap();
    let app = stateful_kinds()[0].kind_names().app;
    let clients = format!("{app}-clients");
    let expected = BTreeSet::from([OPERATOR, app, &clients, "console", OTHERS]);
    assert!(manifests.keys().eq(expected), "{:?}", manifests.keys());
    let image = &manifests[OPERATOR]["ImageTargets"][0];
    let (name, _) = super::NAME.split_once(':').unwrap();
    assert_eq!(image["selector"], name);

    let build = &image["BuildDetails"];
    // `sh -c COMMAND`
    let command = build["args"][2].as_str().unwrap();
    let (make, load) = command.split_once(" && ").unwrap();
    let arguments = make.strip_prefix("cargo xtask ").unwrap().split(' ');
    let arguments = ["cargo xtask"].into_iter().chain(arguments);
    let Task::Image(make) = <Xtask as clap::Parser>::parse_from(arguments).task else {
        panic!("the command builds no image: {command}");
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

    let workspace = workspace().unwrap();
    let root = &workspace.workspace_root;
    let mut sources = BTreeSet::from([root.join("Cargo.lock"), root.join("Cargo.toml")]);
    for package in &workspace.packages {
        let path = package.manifest_path.strip_prefix(root).unwrap();
        sources.insert(root.join(path.components().next().unwrap()));
    }
    let watched: BTreeSet<_> = serde_json::from_value(build["Deps"].clone()).unwrap();
    assert!(sources.is_subset(&watched), "{watched:?}");
}

#[test]
fn tilt_runs_every_kind_at_once_and_forwards_ports_that_exist() {
    quorate_requirements::require!(TILT);
    let mut arguments: Vec<_> = kinds().iter().map(|kind| kind.kind_names().app).collect();
    let proxied = evaluate(&arguments).unwrap();
    for kind in stateful_kinds() {
        let manifest = &proxied[&format!("{}-clients", kind.kind_names().app)];
        let connect = format!("connect {}/demo --port ", kind.names().singular);
        assert!(manifest.to_string().contains(&connect), "{manifest}");
    }
    arguments.extend(["--monitoring", "--docker"]);
    let manifests = evaluate(&arguments).unwrap();
    for name in [OPERATOR, "prometheus", "grafana"] {
        let pod = pod_spec(&manifests[name]);
        let forward = forwards(&manifests[name]).next().unwrap();
        assert_eq!(
            forward["containerPort"],
            pod["containers"][0]["ports"][0]["containerPort"]
        );
    }
    for kind in kinds() {
        let names = kind.kind_names();
        let manifest = &manifests[names.app];
        let resource = objects(manifest, &kind.names().kind).remove(0);
        let labels = json!({
            "app.kubernetes.io/name": names.app, "app.kubernetes.io/instance": resource["metadata"]["name"],
        });
        let discovery = &manifest["DeployTarget"]["kubernetesDiscoveryTemplateSpec"];
        assert_eq!(
            discovery["extraSelectors"],
            json!([{ "matchLabels": labels }])
        );
        // An application chooses its own port.
        for forward in forwards(manifest).filter(|_| kind.has_members()) {
            let mut ports = names.ports.iter();
            assert!(
                ports.any(|port| forward["containerPort"] == port.number),
                "{forward}"
            );
        }
    }
    let mut taken = BTreeSet::new();
    for forward in manifests.values().flat_map(forwards) {
        assert!(taken.insert(forward["localPort"].as_u64()), "{forward}");
    }
}

#[test]
fn tilt_can_compile_in_docker() {
    quorate_requirements::require!(TILT);
    let manifests = evaluate(&["--docker"]).unwrap();
    let image = &manifests[OPERATOR]["ImageTargets"][0];
    assert_eq!(image["matchInEnvVars"], true);
    let build = &image["BuildDetails"];
    assert_eq!(build["dockerfileContents"], read("Dockerfile"));
    assert_eq!(build["args"], json!(["PROFILE=dev"]));
}

#[test]
fn tilt_refuses_an_unknown_kind() {
    quorate_requirements::require!(TILT);
    let error = evaluate(&["redis"]).unwrap_err();
    assert!(
        error.contains("unknown kind redis; the kinds are"),
        "{error}"
    );
}

#[test]
fn tilt_monitors_the_chosen_kinds_with_our_rules_and_dashboards() {
    quorate_requirements::require!(TILT);
    let kind = stateful_kinds()[1].kind_names().app;
    let manifests = evaluate(&["--monitoring", kind]).unwrap();
    let config_maps = objects(&manifests[OTHERS], "ConfigMap");
    let [prometheus, grafana] = ["prometheus", "grafana"]
        .map(|name| mounted_files(&pod_spec(&manifests[name]), &config_maps));
    let parse = |yaml: &str| serde_saphyr::from_str::<Value>(yaml).unwrap();

    let config = parse(&prometheus["/etc/prometheus/prometheus.yml"]);
    let folder = text(&config["rule_files"][0])
        .strip_suffix("*.yaml")
        .unwrap();
    let rules = prometheus
        .keys()
        .filter_map(|path| path.strip_prefix(folder));
    let names: BTreeSet<_> = rules.filter_map(|it| it.strip_suffix(".yaml")).collect();
    assert_eq!(names, BTreeSet::from([kind, "operator"]));

    let providers = parse(&grafana["/etc/grafana/provisioning/dashboards/providers.yaml"]);
    let folder = text(&providers["providers"][0]["options"]["path"]);
    for file in std::fs::read_dir(root().unwrap().join("charts/quorate/dashboards")).unwrap() {
        let file = file.unwrap();
        let path = format!("{folder}/{}", file.file_name().display());
        assert!(
            grafana[&path] == std::fs::read_to_string(file.path()).unwrap(),
            "{path}"
        );
    }

    let service = objects(&manifests["prometheus"], "Service").remove(0);
    let [name, namespace] = ["name", "namespace"].map(|it| text(&service["metadata"][it]));
    let url = format!(
        "http://{name}.{namespace}:{}",
        service["spec"]["ports"][0]["port"]
    );
    let sources = parse(&grafana["/etc/grafana/provisioning/datasources/datasources.yaml"]);
    assert_eq!(sources["datasources"][0]["url"], url);
    let operator = pod_spec(&manifests[OPERATOR]);
    let variable = json!({ "name": "QUORATE_PROMETHEUS", "value": url });
    assert!(items(&operator["containers"][0]["env"]).any(|it| *it == variable));
}

#[test]
fn tilt_installs_argo_rollouts_and_chaos_mesh_as_the_manual_does() {
    quorate_requirements::require!(TILT);
    let manifests = evaluate(&["--argo-rollouts", "--chaos-mesh"]).unwrap();
    assert!(manifests.contains_key("prometheus"));
    for (name, page, start) in [
        ("argo-rollouts", "rollouts", "kubectl apply --server-side"),
        ("chaos-mesh", "chaos", "helm upgrade --install"),
    ] {
        let command = text(&manifests[name]["DeployTarget"]["applyCmd"]["args"][2]);
        let page = read(&format!("docs/operate/{page}.md"));
        let line = page.lines().find(|it| it.starts_with(start)).unwrap();
        assert!(command.contains(line.trim_end_matches('\\')), "{command}");
    }
}
