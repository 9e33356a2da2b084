//! The commands that change resources: `quorate apply`, `scale` and `delete`.

use std::time::{Duration, Instant};

use anyhow::ensure;
use quorate_local::{
    Control, ControlError, Difference, ResourceType, Writers, dry_run, resource_types,
};
use serde_json::Value;

use crate::args::{ApplyArgs, DeleteArgs, DryRun, ScaleArgs};
use crate::manifest::{self, label};
use crate::output::print_line;
use crate::selection::named_target;
use crate::selection::queries;

/// How long a deletion may take before a notice is printed.
const SLOW_DELETE_NOTICE: Duration = Duration::from_secs(3);

/// `control` may be `None` only for a client dry run.
pub(crate) async fn apply(control: Option<&Control>, args: &ApplyArgs) -> anyhow::Result<()> {
    let suffix = match args.dry_run {
        DryRun::None => "",
        DryRun::Client => " (dry run)",
        DryRun::Server => " (server dry run)",
    };
    let (documents, mut tally) = manifest::read(&args.files)?.warn().tallied(0);
    for document in &documents {
        let label = label(document);
        let outcome = match (control, args.dry_run) {
            (Some(control), DryRun::None) => control.apply(document).await,
            _ => match dry_run(control, document).await {
                Err(ControlError::NotRunning(_)) if args.dry_run == DryRun::Client => {
                    dry_run(None, document).await
                }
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
            Err(error @ ControlError::NotRunning(_)) => return Err(error.into()),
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

pub(crate) async fn scale(control: &Control, args: &ScaleArgs) -> anyhow::Result<()> {
    let (resource, name) = named_target(&args.kind, args.name.as_deref())?;
    let difference = control
        .scale(resource, &args.namespace, name, args.replicas)
        .await?;
    print_line(format!("{}/{name} scaled", resource.singular));
    print_difference(&difference);
    // A kind may have a `spec.replicas` that is not its size.
    let field = resource.replicas_path().unwrap_or_default().join(".");
    let object = control.get(resource, Some(&args.namespace), Some(name));
    if field != "spec.replicas" && !object.await?["spec"]["replicas"].is_null() {
        eprintln!(
            "Note: --replicas sets {field} of a {}. To change spec.replicas, use `quorate apply`.",
            resource.kind
        );
    }
    Ok(())
}

pub(crate) async fn delete(control: &Control, args: &DeleteArgs) -> anyhow::Result<()> {
    let manifest = manifest::read(&args.files)?;
    let mut targets = Vec::new();
    if let Some(kind) = &args.kind {
        let namespace = args.namespace.as_str();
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
            let objects = query.list(control).await?;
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
        let namespace = metadata["namespace"].as_str().unwrap_or(&args.namespace);
        let name = metadata["name"].as_str().unwrap_or_default();
        match resource_types().writable_type(document) {
            Ok(resource) => targets.push((resource, namespace, name.to_owned())),
            Err(error) => tally.record_error(format!("{}: {error}", label(document))),
        }
    }
    // Request every deletion before waiting for any: a claim outlives the pod that uses it, and
    // that pod may be a later target.
    let mut requests = Vec::new();
    for (resource, namespace, name) in &targets {
        requests.push(request_deletion(control, resource, namespace, name).await);
    }
    for ((resource, namespace, name), requested) in targets.into_iter().zip(requests) {
        let outcome = match requested {
            Ok(object) if !args.no_wait => {
                wait_deleted(control, resource, namespace, &object).await
            }
            other => other.map(drop),
        };
        match outcome {
            Ok(()) => print_line(format!("{}/{name} deleted", resource.singular)),
            // It was deleted since it was listed, for example with its owner.
            Err(ControlError::Refused { code: 404, .. }) if args.selector.is_some() => {}
            Err(error @ ControlError::NotRunning(_)) => return Err(error.into()),
            Err(error) => tally.record_error(format!("{}/{name}: {error}", resource.singular)),
        }
    }
    tally.finish("deleted")
}

/// Starts the deletion, and returns the object as it was before.
async fn request_deletion(
    control: &Control,
    resource: &ResourceType,
    namespace: &str,
    name: &str,
) -> Result<Value, ControlError> {
    let before = control.get(resource, Some(namespace), Some(name)).await?;
    control.delete(resource, namespace, name).await?;
    Ok(before)
}

/// Waits until the object with this UID no longer exists.
async fn wait_deleted(
    control: &Control,
    resource: &ResourceType,
    namespace: &str,
    object: &Value,
) -> Result<(), ControlError> {
    let name = object["metadata"]["name"].as_str();
    let (started, mut notified) = (Instant::now(), false);
    loop {
        if !notified && started.elapsed() > SLOW_DELETE_NOTICE {
            notified = true;
            eprintln!(
                "waiting for deletion: a claim and its data are deleted only after the pod that uses it (Ctrl-C stops waiting, not the deletion)"
            );
        }
        match control.get(resource, Some(namespace), name).await {
            Ok(now) if now["metadata"]["uid"] == object["metadata"]["uid"] => {
                tokio::time::sleep(Duration::from_millis(100)).await
            }
            Ok(_) | Err(ControlError::Refused { code: 404, .. }) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}
