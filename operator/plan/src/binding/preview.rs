//! The network path of members with a generated user, for the analysis of manifests. They lack the
//! status from which a CommitLog's own policy gets this rule.

use serde_json::{Value, json};

use super::Login;
use crate::{Env, Object, Pool, stateful_kinds};

/// A policy with the same effect, if `resources` has the CommitLog and that is isolated.
pub(crate) fn upstream_policy(pool: &Pool, resources: &[Value], env: &Env) -> Option<Object> {
    let used = &pool
        .upstream
        .as_ref()
        .filter(|it| it.used.access.is_some())?
        .used;
    let resource = resources
        .iter()
        .find(|it| it["kind"] == used.kind && it["metadata"]["name"] == used.name)?;
    let kind = stateful_kinds()
        .iter()
        .find(|it| it.names().kind == used.kind)?;
    let servers = kind
        .validate(resource, env)
        .ok()?
        .servers(Login::default())?;
    let ports = Value::from_iter(servers.ports.iter().map(|port| json!({ "port": port })));
    let from = json!([{ "podSelector": { "matchLabels": pool.owner.all() } }]);
    let policy = json!({
        "metadata": pool.meta(&format!(".{}", used.name)),
        "spec": {
            "podSelector": { "matchLabels": servers.selector },
            "policyTypes": ["Ingress"],
            "ingress": [{ "from": from, "ports": ports }],
        },
    });
    let policy = serde_json::from_value(policy).expect("it is a NetworkPolicy");
    servers.is_isolated.then_some(Object::NetworkPolicy(policy))
}
