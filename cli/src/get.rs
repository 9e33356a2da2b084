//! `quorate get`: prints objects as tables, JSON, YAML, names or JSONPath.

use std::io::Write;

use anyhow::{Context, bail, ensure};
use jiff::Timestamp;
use quorate_local::{Control, ResourceType, resource_types};
use serde_json::{Value, json};

use crate::args::{Format, GetArgs, Output};
use crate::jsonpath;
use crate::selection::{Query, kind_named, qualified_name, queries};
use crate::table::{age, align};
use crate::watch::watch;

pub(crate) async fn get(control: &Control, args: GetArgs) -> anyhow::Result<()> {
    let namespace = (!args.all_namespaces).then_some(args.namespace.as_str());
    let queries = queries(&args.kind, &args.names, namespace, args.selector.as_ref())?;
    if args.watch {
        let [query] = queries.as_slice() else {
            bail!("--watch takes one kind or one object");
        };
        return watch(control, query, &args).await;
    }
    let (mut objects, mut missing) = (Vec::new(), Vec::new());
    for query in &queries {
        let found = query.list(control).await?;
        if found.is_empty() && query.name.is_some() {
            missing.push(query.not_found());
        }
        objects.extend(found);
    }
    objects.iter_mut().for_each(remove_managed_fields);
    match &args.output {
        _ if missing.len() == queries.len() => {}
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
    ensure!(missing.is_empty(), missing.join("; "));
    Ok(())
}

fn only_kind(queries: &[Query<'_>]) -> Option<&'static ResourceType> {
    let first = queries.first()?.resource;
    let is_only = queries
        .iter()
        .all(|query| query.resource.kind == first.kind);
    is_only.then_some(first)
}

/// The object if exactly one was named, else a list.
fn document(queries: &[Query<'_>], mut items: Vec<Value>) -> Value {
    let (api_version, kind) = match queries {
        [query] if query.name.is_some() => return items.pop().unwrap_or_default(),
        [Query { resource, .. }] => (resource.api_version.as_str(), resource.kind.as_str()),
        _ => ("v1", ""),
    };
    json!({ "apiVersion": api_version, "kind": format!("{kind}List"), "metadata": {}, "items": items })
}

/// An object or a list in a format that is not a table.
pub(crate) fn serialize(output: &Output, document: &Value) -> anyhow::Result<String> {
    match output {
        Output::JsonPath(template) => template.render(document),
        Output::Format(Format::Yaml) => yaml(document),
        Output::Format(Format::Name) => {
            let items = document["items"].as_array();
            let items = items.map_or(std::slice::from_ref(document), Vec::as_slice);
            let name = |item| Some(qualified_name(resource_types().of_object(item)?, item) + "\n");
            Ok(items.iter().filter_map(name).collect())
        }
        Output::Format(Format::Json | Format::Wide) => {
            Ok(serde_json::to_string_pretty(document)? + "\n")
        }
    }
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

/// Removes `managedFields`, as kubectl does.
pub(crate) fn remove_managed_fields(object: &mut Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
    }
}

/// `KIND NAME` or `KIND/NAME`.
pub(crate) fn target<'a>(
    kind: &'a str,
    name: Option<&'a str>,
) -> anyhow::Result<(&'static ResourceType, Option<&'a str>)> {
    let (kind, name) = match (kind.split_once('/'), name) {
        (Some((kind, name)), None) => (kind, Some(name)),
        (Some(_), Some(_)) => bail!("write KIND NAME or KIND/NAME, not both"),
        (None, name) => (kind, name),
    };
    if name.is_some_and(|name| name.contains('/')) {
        bail!("a name cannot contain `/`: write KIND/NAME, and set the namespace with -n");
    }
    ensure!(
        name != Some(""),
        "the name is empty; write KIND NAME or KIND/NAME"
    );
    let known = || {
        resource_types()
            .iter()
            .map(|resource| resource.plural.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let resource = kind_named(kind)
        .with_context(|| format!("there is no kind `{kind}` here; choose one of {}", known()))?;
    Ok((resource, name))
}

/// Like [`target`], but the name is required.
pub(crate) fn named_target<'a>(
    kind: &'a str,
    name: Option<&'a str>,
) -> anyhow::Result<(&'static ResourceType, &'a str)> {
    let (resource, name) = target(kind, name)?;
    Ok((
        resource,
        name.with_context(|| format!("specify a name: {} NAME", resource.singular))?,
    ))
}

/// A table of objects, with its header.
pub(crate) fn rows(
    resource: &ResourceType,
    items: &[Value],
    wide: bool,
    namespaces: bool,
) -> Vec<Vec<String>> {
    let now = Timestamp::now();
    let columns: Vec<_> = resource
        .columns
        .iter()
        .filter(|column| wide || !column.wide)
        .collect();
    let head = namespaces
        .then(|| "NAMESPACE".to_owned())
        .into_iter()
        .chain(["NAME".to_owned()]);
    let mut table = vec![
        head.chain(columns.iter().map(|column| column.name.to_uppercase()))
            .collect::<Vec<_>>(),
    ];
    for item in items {
        let text = |field: &str| {
            item["metadata"][field]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        let fixed = namespaces
            .then(|| text("namespace"))
            .into_iter()
            .chain([text("name")]);
        let shown = columns.iter().map(|column| {
            let value = jsonpath::text(item, &column.path);
            let ending =
                column.name == "Status" && !item["metadata"]["deletionTimestamp"].is_null();
            match (ending, column.age) {
                (true, _) => "Terminating".to_owned(),
                (_, true) => age(&value, now),
                _ => value,
            }
        });
        table.push(fixed.chain(shown).collect());
    }
    table
}

/// A table as text.
pub(crate) fn lines(rows: &[Vec<String>]) -> String {
    align(rows).into_iter().map(|line| line + "\n").collect()
}

pub(crate) fn yaml(value: &Value) -> anyhow::Result<String> {
    let text = serde_saphyr::to_string(value)
        .map_err(|error| anyhow::anyhow!("cannot write YAML: {error}"))?;
    Ok(if text.ends_with('\n') {
        text
    } else {
        text + "\n"
    })
}

/// Writes to standard output. A closed pipe (`| head`) is not an error.
pub(crate) fn print(text: &str) -> anyhow::Result<()> {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        other => other.context("cannot write to standard output"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_named_in_either_way() {
        assert_eq!(named_target("po/a", None).unwrap().1, "a");
        assert_eq!(named_target("pods", Some("a")).unwrap().0.kind, "Pod");
        assert!(named_target("po/a", Some("b")).is_err());
        assert!(
            named_target("pods", None)
                .unwrap_err()
                .to_string()
                .contains("pod NAME")
        );
        let unknown = named_target("nodes", Some("a")).err().unwrap().to_string();
        assert!(
            unknown.contains("nodes") && unknown.contains("pods"),
            "{unknown}"
        );
    }

    #[test]
    fn wide_tables_have_more_columns() {
        let pod = json!({
            "metadata": { "name": "a-0", "annotations": { "quorate.dev/pid": "42" } },
            "status": { "reason": "Running", "podIP": "127.1.2.3", "containerStatuses": [{ "ready": true, "restartCount": 3 }] },
        });
        let pods = resource_types().named("pods").unwrap();
        let narrow = rows(pods, std::slice::from_ref(&pod), false, false);
        assert_eq!(narrow[1][..4], ["a-0", "true", "Running", "3"]);
        let wide = rows(pods, &[pod], true, false);
        assert!(wide[1].contains(&"127.1.2.3".to_owned()) && wide[1].contains(&"42".to_owned()));
        assert!(wide[0].len() > narrow[0].len());
    }
}
