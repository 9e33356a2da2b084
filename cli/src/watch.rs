//! `quorate get --watch`. It polls, so changes within one interval are reported as one.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write, stdout};

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::table::Widths;
use quorate_local::Control;
use serde_json::Value;

use crate::args::{Format, GetArgs, Output};
use crate::output::{remove_managed_fields, rows};
use crate::selection::{POLL_INTERVAL, Query};
use crate::serialize::serialize;

/// Prints the objects, then each one again when it is created, changed or deleted.
pub(crate) async fn watch(control: &Control, query: &Query<'_>, args: &GetArgs) -> Result<()> {
    let mut objects = query.list(control).await?;
    ensure!(
        query.name.is_none() || !objects.is_empty(),
        query.not_found()
    );
    let (mut known, mut widths) = (BTreeMap::new(), Widths::default());
    loop {
        let changed = changes(&mut known, objects);
        if !changed.is_empty() {
            let text = render(query, args, &changed, &mut widths)?;
            let written = stdout().write_all(text.as_bytes());
            match written.and_then(|()| stdout().flush()) {
                Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
                written => written.context("cannot write to standard output")?,
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        objects = query.list(control).await?;
    }
}

/// The last state of the objects that are gone, then those that are new or changed. `known` is keyed by UID.
fn changes(known: &mut BTreeMap<String, Value>, objects: Vec<Value>) -> Vec<Value> {
    let mut before = std::mem::take(known);
    let mut changed = Vec::new();
    for mut object in objects {
        remove_managed_fields(&mut object);
        let uid = object["metadata"]["uid"].to_string();
        if before.remove(&uid).as_ref() != Some(&object) {
            changed.push(object.clone());
        }
        known.insert(uid, object);
    }
    before.into_values().chain(changed).collect()
}

fn render(
    query: &Query<'_>,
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
