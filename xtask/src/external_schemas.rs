//! Validates the generated dashboards and charts against the schemas that Grafana and Kubernetes publish. It downloads them, so
//! only the long test run (`make soak`) includes it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

/// Grafana's TypeScript types, and the compiler.
const PACKAGES: [&str; 2] = ["@grafana/schema@13.2.3", "typescript@7.1.2"];
const KUBECONFORM: &str = "github.com/yannh/kubeconform/cmd/kubeconform@v0.8.0";
/// Where the Prometheus operator's definitions come from.
const PROMETHEUS: &str = "github.com/prometheus-operator/prometheus-operator@v0.96.0";

/// Runs a command that must succeed, and returns its output.
fn stdout_of(folder: &Path, command: &str) -> String {
    let arguments: Vec<_> = command.split_whitespace().collect();
    let mut program = Command::new(arguments[0]);
    program.args(&arguments[1..]).current_dir(folder);
    // The same setting as `cargo xtask cluster build`, to share Go's build cache.
    program.env("CGO_ENABLED", "0");
    let output = program
        .output()
        .unwrap_or_else(|error| panic!("{command}: {error}"));
    let printed = String::from_utf8(output.stdout).unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command}: {printed}{error}");
    printed
}

#[test]
#[ignore = "it fetches 26 MB, and needs npm: make soak PART=units/slow"]
fn dashboards_match_the_grafana_schema() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("package.json"), "{}").unwrap();
    let install = "npm install --ignore-scripts --no-audit --no-fund";
    stdout_of(folder, &format!("{install} {}", PACKAGES.join(" ")));
    let mut files = String::new();
    for entry in fs::read_dir(crate::root().unwrap().join(crate::dist::DASHBOARDS)).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if let Some(name) = name.strip_suffix(".json") {
            let text = fs::read_to_string(&path).unwrap();
            // TypeScript accepts no string literal for an enum. The template type proves that the member has this value.
            let text = text.replace("\"absolute\"", "ThresholdsMode.Absolute");
            let typed = format!(
                "import {{ type Dashboard, ThresholdsMode }} from \"@grafana/schema\";\n\
                 export const mode: `${{ThresholdsMode.Absolute}}` = \"absolute\";\n\
                 export const dashboard: Dashboard = {text};\n"
            );
            fs::write(folder.join(format!("{name}.ts")), typed).unwrap();
            files += &format!(" {name}.ts");
        }
    }
    assert!(!files.is_empty());
    let check = "node_modules/.bin/tsc --noEmit --strict --skipLibCheck --module esnext --moduleResolution bundler --target es2022";
    stdout_of(folder, &(check.to_owned() + &files));
}

/// Uses kubeconform's strict mode: no unknown fields and no wrong types.
#[test]
#[ignore = "it fetches kubeconform, and builds helm: make soak PART=units/slow"]
fn helm_output_matches_the_kubernetes_schema() {
    let root = crate::root().unwrap();
    let modules = root.join("xtask/modules");
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let kubernetes = module(&modules.join("kubernetes"), "k8s.io/kubernetes");
    let defined = format!("{kubernetes}/api/openapi-spec/swagger.json");
    let defined = fs::read_to_string(defined).unwrap();
    let schema = file("schema.json", &schema(&defined).to_string());
    let mut command = format!("go run {KUBECONFORM} -strict -schema-location {schema}");
    let all_options = "podMonitor.enabled=true,dashboards=true,namespace=team";
    for (chart, values) in [
        ("quorate", "replicas=2"),
        ("quorate", all_options),
        ("quorate-crds", "a=b"),
        ("quorate-net", "apiServer=https://api:6443"),
    ] {
        let path = root.join("charts").join(chart);
        let template = format!(
            "go run -trimpath helm.sh/helm/v4/cmd/helm template quorate {} --kube-version=1.34 --set {values}",
            path.display()
        );
        let made = stdout_of(&modules.join("helm"), &template);
        command += &format!(
            " {}",
            file(&format!("{chart}-{}.yaml", values.len()), &made)
        );
    }
    stdout_of(folder.path(), &command);
}

/// The folder of a Go module. Without a version in `name`, the one that `folder` requires is used.
fn module(folder: &Path, name: &str) -> String {
    let module = stdout_of(folder, &format!("go mod download -json {name}"));
    let module: Value = serde_json::from_str(&module).unwrap();
    module["Dir"].as_str().unwrap().to_owned()
}

/// One schema for every object that the API server knows, and for those of the Prometheus operator.
fn schema(swagger: &str) -> Value {
    let mut swagger: Value = serde_json::from_str(swagger).unwrap();
    let definitions = swagger["definitions"].take();
    let mut definitions: BTreeMap<String, Value> = serde_json::from_value(definitions).unwrap();
    let prometheus = module(&std::env::temp_dir(), PROMETHEUS);
    for plural in ["podmonitors", "prometheusrules"] {
        let path = format!(
            "{prometheus}/example/prometheus-operator-crd/monitoring.coreos.com_{plural}.yaml"
        );
        let crd: Value = serde_saphyr::from_str(&fs::read_to_string(path).unwrap()).unwrap();
        let (spec, version) = (&crd["spec"], &crd["spec"]["versions"][0]);
        let mut schema = version["schema"]["openAPIV3Schema"].clone();
        schema["x-kubernetes-group-version-kind"] = json!([{ "group": spec["group"], "version": version["name"], "kind": spec["names"]["kind"] }]);
        // CRD schemas do not describe `metadata`.
        schema["properties"]["metadata"] =
            json!({ "$ref": "#/definitions/io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta" });
        definitions.insert(plural.to_owned(), schema);
    }
    let mut kinds = Vec::new();
    for (name, definition) in &mut definitions {
        strict(definition);
        let named = definition["x-kubernetes-group-version-kind"].as_array();
        kinds.extend(named.into_iter().flatten().map(|named| {
            let [group, version] = ["group", "version"].map(|part| named[part].as_str().unwrap());
            let api = format!("{group}/{version}");
            let discriminator = json!({ "kind": { "const": named["kind"] }, "apiVersion": { "const": api.trim_start_matches('/') } });
            json!({ "if": { "properties": discriminator }, "then": { "$ref": format!("#/definitions/{name}") } })
        }));
    }
    let known = kinds.iter().map(|kind| kind["if"].clone());
    let known: Vec<_> = known.collect();
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "required": ["kind", "apiVersion"], "anyOf": known, "allOf": kinds, "definitions": definitions,
    })
}

/// Forbids additional properties wherever properties are listed.
fn strict(schema: &mut Value) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    let is_open = schema.contains_key("x-kubernetes-preserve-unknown-fields");
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    if let Some(properties) = properties {
        properties.values_mut().for_each(strict);
        if !is_open {
            schema.entry("additionalProperties").or_insert(json!(false));
        }
    }
    for inner in ["items", "additionalProperties"] {
        if let Some(inner) = schema.get_mut(inner) {
            strict(inner);
        }
    }
    // A number is valid too.
    if schema
        .get("format")
        .is_some_and(|format| format == "int-or-string")
    {
        schema.remove("type");
    }
}
