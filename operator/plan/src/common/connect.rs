//! Builds the example commands that the CLI prints for a ready resource. `quorate connect` supplies
//! the address, the CA and the password.

use kube::core::Resource;

/// The line that runs `command` against the resource.
pub(crate) fn connect<R: Resource<DynamicType = ()>>(resource: &R, command: &str) -> String {
    let meta = resource.meta();
    let namespace = match meta.namespace.as_deref() {
        None | Some("default") => String::new(),
        Some(other) => format!(" -n {other}"),
    };
    let kind = R::kind(&()).to_ascii_lowercase();
    let name = meta.name.as_deref().unwrap_or_default();
    format!("quorate connect {kind}/{name}{namespace} -- {command}")
}

/// The line that requests `path` with curl. `options` has no single quote.
pub(crate) fn curl<R: Resource<DynamicType = ()>>(
    resource: &R,
    options: &str,
    path: &str,
) -> String {
    let command = ["curl", options].join(" ");
    connect(
        resource,
        &format!("sh -c '{} $QUORATE_URL{path}'", command.trim_end()),
    )
}

/// The option of [`curl`] that posts a JSON document.
pub(crate) fn data(body: &serde_json::Value) -> String {
    format!("--data {:?}", body.to_string())
}

#[cfg(test)]
mod tests {
    use quorate_api::RaftCluster;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_names_the_resource_and_quotes_its_body() {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
            "metadata": { "name": "a", "namespace": "n" }, "spec": {},
        });
        let resource: RaftCluster = serde_json::from_value(resource).unwrap();
        assert_eq!(
            curl(&resource, &data(&json!({ "by": 5 })), "/kv/x"),
            r#"quorate connect raftcluster/a -n n -- sh -c 'curl --data "{\"by\":5}" $QUORATE_URL/kv/x'"#
        );
    }
}
