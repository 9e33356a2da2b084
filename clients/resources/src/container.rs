//! Finds a pod's containers by name, because an injected sidecar may come first in any list.

use serde_json::Value;

use crate::error::ClientError;
use crate::query::metadata;

/// Quorate's own container in a pod or pod template, else the one that kubectl would choose.
pub fn main_container(pod: &Value) -> &Value {
    let containers = &pod["spec"]["containers"];
    let default =
        pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    let mut names = ["member", "quorate-operator"].into_iter().chain(default);
    names
        .find_map(|name| items(containers).find(|it| it["name"] == name))
        .unwrap_or(&containers[0])
}

/// The status of one of a pod's containers; null if it has none yet.
pub fn container_status<'a>(pod: &'a Value, container: &Value) -> &'a Value {
    let status = &pod["status"];
    let mut all =
        items(&status["containerStatuses"]).chain(items(&status["initContainerStatuses"]));
    all.find(|it| it["name"] == container["name"])
        .unwrap_or(&Value::Null)
}

/// All containers of a pod. Native sidecars are among the init containers.
pub fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"]))
}

/// The name of the wanted container, by default the main one; 400 if the pod lacks it.
pub fn container_name<'a>(pod: &'a Value, wanted: Option<&'a str>) -> Result<&'a str, ClientError> {
    let names: Vec<&str> = containers(pod)
        .filter_map(|it| it["name"].as_str())
        .collect();
    match wanted {
        None => Ok(main_container(pod)["name"].as_str().unwrap_or_default()),
        Some(name) if names.contains(&name) => Ok(name),
        Some(name) => Err(ClientError::Refused {
            code: 400,
            message: format!(
                "pod {} has no container `{name}`; choose one of {}",
                metadata(pod, "name"),
                names.join(", ")
            ),
        }),
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sidecar_that_comes_first_is_not_the_default() {
        let both = json!([{ "name": "aside" }, { "name": "member" }]);
        let pod =
            json!({ "spec": { "containers": both }, "status": { "containerStatuses": both } });
        assert_eq!(
            container_status(&pod, main_container(&pod))["name"],
            "member"
        );
        assert_eq!(container_name(&pod, None).unwrap(), "member");
        assert_eq!(container_name(&pod, Some("aside")).unwrap(), "aside");
        assert!(container_name(&pod, Some("other")).is_err());
    }
}
