//! The commands that change resources: `quorate apply`, `scale` and `delete`.

use std::time::Duration;

use anyhow::ensure;
use quorate_local::{Applied, Difference, ResourceType, Writers};
use quorate_plan::{CONFIRM_DELETION, Rejected, check_consent};
use quorate_resource_client::{ClientError, Query, ResourceClient, validate_new};
use serde_json::Value;

use crate::args::{ApplyArgs, DeleteArgs, DryRun, ScaleArgs};
use crate::manifest::{self, label};
use crate::output::print_line;
use crate::selection::named_target;
use crate::selection::queries;

/// How long a deletion may take before a notice is printed.
const SLOW_DELETE_NOTICE: Duration = Duration::from_secs(3);

/// `client` may be `None` only for a client dry run.
pub(crate) async fn apply(client: Option<&ResourceClient>, args: &ApplyArgs) -> anyhow::Result<()> {
    let suffix = match args.dry_run {
        DryRun::None => "",
        DryRun::Client => " (dry run)",
        DryRun::Server => " (server dry run)",
    };
    let (documents, mut tally) = manifest::read(&args.files)?.warn().tallied(0);
    for document in &documents {
        let label = label(document);
        let as_new = || validate_new(document).map(|()| (Applied::Created, Difference::default()));
        let outcome = match (client, args.dry_run) {
            (None, _) => as_new(),
            (Some(client), DryRun::None) => client.apply(document).await,
            (Some(client), mode) => match client.apply_dry_run(document).await {
                Err(ClientError::NotRunning(_)) if mode == DryRun::Client => as_new(),
                outcome => outcome,
            },
        };
        match outcome {
            Ok((applied, difference)) => {
                print_line(format!(
                    "{label} {}{suffix}",
                    format!("{applied:?}").to_lowercase()
                ));
                print_difference(&difference);
            }
            Err(error) if error.is_host_failure() => return Err(error.into()),
            Err(error) => tally.record_error(format!("{label}: {error}")),
        }
    }
    tally.finish("applied")
}

/// Prints the changed fields, and the warnings to standard error.
pub(crate) fn print_difference(difference: &Difference) {
    for field in &difference.fields {
        print_line(format!("  {field}"));
    }
    for warning in &difference.warnings {
        eprintln!("Warning: {warning}");
    }
}

pub(crate) async fn scale(client: &ResourceClient, args: &ScaleArgs) -> anyhow::Result<()> {
    let (resource, name) = named_target(&args.kind, args.name.as_deref())?;
    let difference = client
        .scale(resource, client.namespace(), name, args.replicas)
        .await?;
    let object = client.get(resource, Some(client.namespace()), Some(name));
    let object = object.await?;
    if let Some(missing) = missing_consents(resource, &object) {
        print_line(format!(
            "{}/{name} is held: the size is stored, and takes effect once the manifest is completed",
            resource.singular
        ));
        crate::warn(&missing.to_string());
        return Ok(());
    }
    print_line(format!("{}/{name} scaled", resource.singular));
    print_difference(&difference);
    // A kind may have a `spec.replicas` that is not its size.
    let field = resource.replicas_path().unwrap_or_default().join(".");
    for warning in resource.custom.iter().flat_map(|it| it.warnings(&object)) {
        crate::warn(&warning);
    }
    let is_autoscaled = resource.custom.is_some_and(|it| !it.has_members())
        && object["spec"]["autoscaling"]["enabled"] == true;
    if is_autoscaled && client.kube().is_some() && args.replicas > 0 {
        eprintln!(
            "Note: the autoscaler sets the number of pods of a running application. To change it, edit \
             spec.autoscaling."
        );
    }
    if field != "spec.replicas" && resource.has_spec_field("replicas") {
        eprintln!(
            "Note: --replicas sets {field} of a {}. To change spec.replicas, use `{} apply`.",
            resource.kind,
            crate::invocation::command()
        );
    }
    Ok(())
}

/// What the manifest of a held resource lacks. `None` if the resource is not held.
fn missing_consents(resource: &ResourceType, object: &Value) -> Option<Rejected> {
    let conditions = object["status"]["conditions"].as_array()?;
    let is_held = conditions
        .iter()
        .any(|it| it["type"] == "Stalled" && it["reason"] == "ConsentRequired");
    // The condition may predate the edit that completed the manifest.
    let kind = resource.custom.filter(|_| is_held)?;
    check_consent(kind, object, object, object).err()
}

pub(crate) async fn delete(client: &ResourceClient, args: &DeleteArgs) -> anyhow::Result<()> {
    let manifest = manifest::read(&args.files)?;
    let mut targets = Vec::new();
    if let Some(kind) = &args.kind {
        let namespace = client.namespace();
        let mut queries = queries(kind, &args.names, Some(namespace), args.selector.as_ref())?;
        if kind == "all" {
            // Services and StatefulSets are deleted with their owners.
            queries.retain(|query| query.resource.writers != Writers::Controllers);
        }
        for query in queries {
            let resource = query.resource;
            if let Some(name) = query.name {
                targets.push((resource, namespace, name.to_owned()));
                continue;
            }
            ensure!(
                args.selector.is_some(),
                "specify a name: {} NAME, or -l SELECTOR",
                resource.singular
            );
            let objects = match query.list(client).await {
                Err(ClientError::NotInstalled(_)) if kind == "all" || kind == "quorate" => continue,
                objects => objects?,
            };
            let names = objects
                .iter()
                .filter_map(|object| object["metadata"]["name"].as_str());
            targets.extend(names.map(|name| (resource, namespace, name.to_owned())));
        }
        if targets.is_empty() {
            eprintln!("No resources found in namespace {namespace}.");
        }
    }
    let (documents, mut tally) = manifest.tallied(targets.len());
    for document in &documents {
        let metadata = &document["metadata"];
        let namespace = metadata["namespace"].as_str().unwrap_or(client.namespace());
        let name = metadata["name"].as_str().unwrap_or_default();
        match client
            .with_default_namespace(document)
            .and_then(|it| client.writable_type(&it))
        {
            Ok(resource) => targets.push((resource, namespace, name.to_owned())),
            Err(error) => tally.record_error(format!("{}: {error}", label(document))),
        }
    }
    // Request every deletion before waiting for any: a claim outlives the pod that uses it, and
    // that pod may be a later target.
    let mut requests = Vec::new();
    for (resource, namespace, name) in &targets {
        match request_deletion(client, resource, namespace, name, args.delete_data).await {
            Err(error) if error.is_host_failure() => return Err(error.into()),
            requested => requests.push(requested),
        }
    }
    for ((resource, namespace, name), requested) in targets.into_iter().zip(requests) {
        let outcome = match requested {
            Ok(object) if !args.no_wait => wait_deleted(client, resource, namespace, &object).await,
            other => other.map(drop),
        };
        match outcome {
            Ok(()) => print_line(format!("{}/{name} deleted", resource.singular)),
            // It was deleted since it was listed, for example with its owner.
            Err(ClientError::Refused { code: 404, .. }) if args.selector.is_some() => {}
            Err(error) if error.is_host_failure() => return Err(error.into()),
            Err(error) => tally.record_error(format!("{}/{name}: {error}", resource.singular)),
        }
    }
    tally.finish("deleted")
}

/// Starts the deletion, and returns the object as it was before.
async fn request_deletion(
    client: &ResourceClient,
    resource: &ResourceType,
    namespace: &str,
    name: &str,
    may_delete_data: bool,
) -> Result<Value, ClientError> {
    let before = client.get(resource, Some(namespace), Some(name)).await?;
    if deletes_data(&before) && before["metadata"]["annotations"][CONFIRM_DELETION] != name {
        if !may_delete_data {
            return Err(ClientError::Config(
                "its volumes and all their data would be deleted too; pass --delete-data to confirm, or set storage.retention.whenDeleted to Retain".into(),
            ));
        }
        if client.kube().is_some() {
            let confirmation = (CONFIRM_DELETION, name);
            client
                .annotate(resource, namespace, name, confirmation)
                .await?;
        }
    }
    client.delete(resource, namespace, name).await?;
    Ok(before)
}

/// Whether stored data goes with the resource. A volatile one has none to keep.
fn deletes_data(resource: &Value) -> bool {
    let spec = &resource["spec"];
    spec["storage"]["retention"]["whenDeleted"] == "Delete"
        && spec["persistence"]["enabled"] != false
}

/// Waits until the object with this UID no longer exists.
async fn wait_deleted(
    client: &ResourceClient,
    resource: &ResourceType,
    namespace: &str,
    object: &Value,
) -> Result<(), ClientError> {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let is_same = |now: &Value| now["metadata"]["uid"] == object["metadata"]["uid"];
    let mut watch = client.watch(Query::new(resource, Some(namespace)).name(name));
    let mut deleted = std::pin::pin!(async {
        loop {
            watch.next().await?;
            if !watch.objects().any(is_same) {
                return Ok(());
            }
        }
    });
    if let Ok(result) = tokio::time::timeout(SLOW_DELETE_NOTICE, &mut deleted).await {
        return result;
    }
    let cause = match resource.plural.as_str() {
        "persistentvolumeclaims" => {
            "a claim and its data are deleted only after the pod that uses it"
        }
        "pods" => "the pod is shutting down",
        _ => "its finalizers have not finished",
    };
    eprintln!("waiting for deletion: {cause} (Ctrl-C stops waiting, not the deletion)");
    deleted.await
}
