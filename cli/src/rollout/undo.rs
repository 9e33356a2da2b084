//! `quorate rollout undo`. It only restores the previous revision in the spec, so the operator rolls it out as any other
//! change.

use anyhow::Context;
use quorate_resource_client::ResourceClient;

use super::unpaused;
use crate::args::ObjectArgs;
use crate::change::print_difference;
use crate::output::print_line;

pub(super) async fn undo(client: &ResourceClient, args: &ObjectArgs) -> anyhow::Result<()> {
    let (resource, name, object) = unpaused(client, args).await?;
    let label = format!("{}/{name}", resource.singular);
    let patch = resource.undo_patch(&object)?.with_context(|| {
        format!("{label} has no earlier revision that was Ready; apply the manifest that you want instead")
    })?;
    let patched = client.patch_spec(resource, client.namespace(), name, &patch);
    let difference = patched
        .await
        .with_context(|| format!("cannot roll {label} back"))?;
    // Two revisions can differ only in a field that a newer release added with its default.
    match difference.is_empty() {
        true => print_line(format!(
            "{label} skipped rollback (the spec already matches)"
        )),
        false => print_line(format!("{label} rolled back")),
    }
    client.warn_if_managed(&object, &difference);
    print_difference(&difference);
    Ok(())
}
