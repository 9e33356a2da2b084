//! `quorate get`: prints objects as tables, JSON, YAML, names or JSONPath.

use anyhow::{bail, ensure};
use quorate_kind_clients::table::lines;
use quorate_local::{ResourceType, resource_types};
use quorate_resource_client::{ClientError, ResourceClient};
use serde_json::{Value, json};

use crate::args::GetArgs;
use crate::output::{print, remove_managed_fields, rows};
use crate::selection::{Selection, qualified_name, queries};
use crate::serialize::serialize;
use crate::watch::watch;

pub(crate) async fn get(client: &ResourceClient, args: GetArgs) -> anyhow::Result<()> {
    let namespace = (!args.all_namespaces).then_some(client.namespace());
    let queries = queries(&args.kind, &args.names, namespace, args.selector.as_ref())?;
    if args.watch {
        let [query] = queries.as_slice() else {
            bail!("--watch takes one kind or one object");
        };
        return watch(client, query, &args).await;
    }
    let (mut objects, mut errors) = (Vec::new(), Vec::new());
    let mut not_installed = Vec::new();
    for query in &queries {
        let found = match query.list(client).await {
            Ok(found) => found,
            Err(error) if error.is_host_failure() => return Err(error.into()),
            // An older operator has fewer kinds than a category.
            Err(error @ ClientError::NotInstalled(_))
                if ["all", "quorate"].contains(&args.kind.as_str()) =>
            {
                not_installed.push(error.to_string());
                continue;
            }
            Err(error) => {
                errors.push(error.to_string());
                continue;
            }
        };
        if found.is_empty() && query.name.is_some() {
            errors.push(query.not_found());
        }
        objects.extend(found);
    }
    ensure!(
        not_installed.len() < queries.len(),
        "the cluster has none of Quorate's CRDs; install the operator's chart, or choose another --context"
    );
    not_installed.iter().for_each(|text| client.warn(text));
    objects.iter_mut().for_each(remove_managed_fields);
    match &args.output {
        _ if errors.len() == queries.len() => {}
        Some(output) if !args.is_table() => {
            print(&serialize(output, &document(&queries, objects))?)?
        }
        _ if objects.is_empty() => eprintln!(
            "No {} found{}.",
            only_kind(&queries).map_or("resources", |resource| &resource.plural),
            namespace.map_or_else(String::new, |name| format!(" in namespace {name}"))
        ),
        _ => print(&tables(&objects, &args, only_kind(&queries).is_none()))?,
    }
    ensure!(errors.is_empty(), errors.join("; "));
    Ok(())
}

fn only_kind(queries: &[Selection<'_>]) -> Option<&'static ResourceType> {
    let first = queries.first()?.resource;
    let is_only = queries
        .iter()
        .all(|query| query.resource.kind == first.kind);
    is_only.then_some(first)
}

/// The object if exactly one was named, else a list.
fn document(queries: &[Selection<'_>], mut items: Vec<Value>) -> Value {
    let (api_version, kind) = match queries {
        [query] if query.name.is_some() => return items.pop().unwrap_or_default(),
        [Selection { resource, .. }] => (resource.api_version.as_str(), resource.kind.as_str()),
        _ => ("v1", ""),
    };
    json!({ "apiVersion": api_version, "kind": format!("{kind}List"), "metadata": {}, "items": items })
}

/// One table per kind. With `qualify`, each name is prefixed with its kind.
fn tables(objects: &[Value], args: &GetArgs, qualify: bool) -> String {
    let groups = objects.chunk_by(|a, b| a["kind"] == b["kind"]);
    let tables = groups.filter_map(|items| {
        let resource = resource_types().of_object(items.first()?)?;
        let mut table = rows(resource, items, args.is_wide(), args.all_namespaces);
        if qualify {
            for (row, item) in table.iter_mut().skip(1).zip(items) {
                row[usize::from(args.all_namespaces)] = qualified_name(resource, item);
            }
        }
        Some(lines(&table[usize::from(args.no_headers)..]))
    });
    let separator = if args.no_headers { "" } else { "\n" };
    tables.collect::<Vec<_>>().join(separator)
}
