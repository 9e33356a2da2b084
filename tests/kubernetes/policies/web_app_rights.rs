//! A WebApp is refused for each single right that its author lacks.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::stderr;
use crate::cluster::{Cluster, wait};

const RIGHTS: [(&str, &str); 13] = [
    ("apps", "deployments"),
    ("", "services"),
    ("policy", "poddisruptionbudgets"),
    ("networking.k8s.io", "networkpolicies"),
    ("", "secrets"),
    ("", "configmaps"),
    ("argoproj.io", "rollouts"),
    ("argoproj.io", "analysistemplates"),
    ("autoscaling", "horizontalpodautoscalers"),
    ("monitoring.coreos.com", "servicemonitors"),
    ("monitoring.coreos.com", "prometheusrules"),
    ("networking.k8s.io", "ingresses"),
    ("gateway.networking.k8s.io", "httproutes"),
];

pub fn check(cluster: &Cluster) -> Result<()> {
    cluster.kubectl(&[
        "create",
        "rolebinding",
        "author",
        "--role=author",
        "--user=author",
    ])?;
    let plain = json!({ "image": "shop:1" });
    // The most uses that a spec may have, which must stay within the cost limit.
    let uses: Value = (0..16)
        .map(|it| json!({ "kind": "Cache", "name": "mine", "prefix": format!("C{it}_") }))
        .collect();
    let mut full = json!({
        "image": "shop:1", "uses": uses, "autoscaling": {}, "monitoring": {}, "rollout": {},
        "ingress": { "host": "shop.example" }, "httpRoute": { "parentRefs": [{ "name": "gateway" }] },
    });
    for (index, (_, resource)) in RIGHTS.iter().enumerate() {
        grant(cluster, &[&RIGHTS[..index], &RIGHTS[index + 1..]].concat())?;
        let spec = if *resource == "deployments" {
            &plain
        } else {
            &full
        };
        expect(cluster, spec, Some(&format!("may not create {resource}")))?;
    }
    grant(cluster, &RIGHTS)?;
    expect(cluster, &full, None)?;
    full["uses"][15]["name"] = json!("theirs");
    expect(cluster, &full, Some("may not update Cache theirs"))?;
    full["uses"][0]["kind"] = json!("JobQueue");
    expect(cluster, &full, Some("may not update JobQueue mine"))?;

    // An update needs the rights too, unless it leaves the spec alone.
    grant(cluster, &RIGHTS[..4])?;
    expect(cluster, &plain, None)?;
    cluster.apply(&web_app(&full))?;
    cluster.kubectl(&["label", "webapp", "shop", "team=red", "--as=author"])?;
    full["image"] = json!("shop:2");
    expect(cluster, &full, Some("you may not"))
}

fn web_app(spec: &Value) -> Value {
    json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "WebApp", "metadata": { "name": "shop" }, "spec": spec })
}

fn grant(cluster: &Cluster, rights: &[(&str, &str)]) -> Result<()> {
    let rules = rights.iter().map(|(group, resource)| json!({ "apiGroups": [group], "resources": [resource], "verbs": ["create"] }));
    let rules = rules.chain([
        json!({ "apiGroups": ["quorate.dev"], "resources": ["webapps"], "verbs": ["*"] }),
        json!({ "apiGroups": ["quorate.dev"], "resources": ["caches"], "resourceNames": ["mine"], "verbs": ["update"] }),
    ]);
    cluster.apply(&json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": { "name": "author" },
        "rules": Value::from_iter(rules),
    }))
}

/// Polls, because the API server loads roles and policies asynchronously.
fn expect(cluster: &Cluster, spec: &Value, refusal: Option<&str>) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, web_app(spec).to_string())?;
    let file = file.path().to_string_lossy();
    wait(refusal.unwrap_or("the WebApp is admitted"), || {
        let printed = stderr(
            cluster,
            &["apply", "--as=author", "--dry-run=server", "-f", &file],
        )?;
        ensure!(
            refusal.map_or(printed.is_empty(), |it| printed.contains(it)),
            "{printed}"
        );
        Ok(Some(()))
    })
}
