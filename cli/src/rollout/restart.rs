//! `quorate rollout restart`. Like kubectl it only annotates the pod template, so the operator restarts the members as in any
//! rolling upgrade.

use jiff::Timestamp;
use quorate_resource_client::ResourceClient;
use serde_json::json;

use super::unpaused;
use crate::args::ObjectArgs;
use crate::output::print;

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

pub(super) async fn restart(client: &ResourceClient, args: &ObjectArgs) -> anyhow::Result<()> {
    let (resource, name, _) = unpaused(client, args).await?;
    let annotations = json!({ RESTARTED_AT: Timestamp::now().to_string() });
    let patch = json!({ "podOverrides": { "metadata": { "annotations": annotations } } });
    client
        .patch_spec(resource, client.namespace(), name, &patch)
        .await?;
    print(&format!("{}/{name} restarted\n", resource.singular))
}
