//! `quorate rollout restart`. Like kubectl it only annotates the pod template, so the operator restarts the members as in any
//! rolling upgrade.

use quorate_resource_client::{ResourceClient, restart_patch};

use super::unpaused;
use crate::args::ObjectArgs;
use crate::output::print;

pub(super) async fn restart(client: &ResourceClient, args: &ObjectArgs) -> anyhow::Result<()> {
    let (resource, name, _) = unpaused(client, args).await?;
    client
        .patch_spec(resource, client.namespace(), name, &restart_patch())
        .await?;
    print(&format!("{}/{name} restarted\n", resource.singular))
}
