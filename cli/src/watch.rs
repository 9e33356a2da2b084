//! `quorate get --watch`: prints objects as they change.

use std::io::{ErrorKind, Write, stdout};

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::table::Widths;
use quorate_resource_client::{ResourceClient, WatchEvent};
use serde_json::Value;

use crate::args::{Format, GetArgs, Output};
use crate::output::{remove_managed_fields, rows};
use crate::selection::Selection;
use crate::serialize::serialize;

/// Prints the objects, then each one again when it is created, changed or deleted.
pub(crate) async fn watch(
    client: &ResourceClient,
    query: &Selection<'_>,
    args: &GetArgs,
) -> Result<()> {
    let mut watch = client.watch(query.query());
    let mut events = watch.next().await?;
    ensure!(
        query.name.is_none() || !events.is_empty(),
        query.not_found()
    );
    let mut widths = Widths::default();
    loop {
        let objects = events
            .into_iter()
            .map(|(WatchEvent::Applied(it) | WatchEvent::Deleted(it))| it);
        let mut changed: Vec<Value> = objects.collect();
        changed.iter_mut().for_each(remove_managed_fields);
        if !changed.is_empty() {
            let text = render(query, args, &changed, &mut widths)?;
            let written = stdout().write_all(text.as_bytes());
            match written.and_then(|()| stdout().flush()) {
                Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
                written => written.context("cannot write to standard output")?,
            }
        }
        events = watch.next().await?;
    }
}

fn render(
    query: &Selection<'_>,
    args: &GetArgs,
    objects: &[Value],
    widths: &mut Widths,
) -> Result<String> {
    let Some(output) = args.output.as_ref().filter(|_| !args.is_table()) else {
        let table = rows(query.resource, objects, args.is_wide(), args.all_namespaces);
        let table = &table[usize::from(args.no_headers || !widths.is_empty())..];
        return Ok(widths.align(table).join("\n") + "\n");
    };
    let mut text = String::new();
    for object in objects {
        if *output == Output::Format(Format::Yaml) {
            text.push_str("---\n");
        }
        match serialize(output, object) {
            // The field may appear in a later version of the object.
            Err(_) if matches!(output, Output::JsonPath(_)) => {}
            printed => text.push_str(&printed?),
        }
    }
    Ok(text)
}
