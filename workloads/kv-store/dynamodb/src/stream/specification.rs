//! `StreamSpecification` in requests and in a table's description.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::error::{INVALID, Result, reject};
use crate::params::Params;
use crate::table::stream::{Stream, StreamStatus, View};

/// The stream of a `CreateTable` request.
pub fn create(params: &mut Params, now_ms: u64) -> Result<Option<Stream>> {
    let view = params
        .object("StreamSpecification")?
        .map(parse)
        .transpose()?;
    Ok(view
        .flatten()
        .map(|view| new_stream(view, StreamStatus::Enabled, now_ms)))
}

/// Applies an `UpdateTable` request to a table's latest stream.
pub fn update(
    latest: &mut Option<Stream>,
    table: &str,
    params: &mut Params,
    now_ms: u64,
) -> Result<()> {
    let Some(specification) = params.object("StreamSpecification")? else {
        return Ok(());
    };
    match (
        parse(specification)?,
        latest.as_mut().filter(|it| it.is_open()),
    ) {
        (Some(_), Some(_)) => reject!("Table already has an enabled stream: TableName: {table}"),
        (None, None) => reject!("Table has no stream to disable: TableName: {table}"),
        (None, Some(stream)) => stream.disable(now_ms),
        (Some(view), None) => {
            // The time is the label, which must differ from that of the previous stream.
            let earliest_ms = latest.as_ref().map_or(0, |it| it.created_at_ms + 1);
            *latest = Some(new_stream(
                view,
                StreamStatus::Enabling,
                now_ms.max(earliest_ms),
            ));
        }
    }
    Ok(())
}

/// Adds a table's latest stream to its description.
pub fn describe(stream: &Stream, description: &mut Json) {
    let table_arn = description["TableArn"]
        .as_str()
        .expect("a table has an ARN");
    description["LatestStreamArn"] = format!("{table_arn}/stream/{}", stream.label()).into();
    description["LatestStreamLabel"] = stream.label().into();
    if stream.is_open() {
        description["StreamSpecification"] =
            json!({ "StreamEnabled": true, "StreamViewType": stream.view });
    }
}

/// The view, or `None` for no stream.
fn parse(mut specification: Params) -> Result<Option<View>> {
    let is_enabled: bool = specification.required("StreamEnabled", Params::optional)?;
    // Terraform sends an empty view type for a table without a stream.
    if !is_enabled {
        return Ok(None);
    }
    let Some(view) = specification.optional("StreamViewType")? else {
        reject!("{INVALID} StreamViewType must be specified when StreamEnabled is true");
    };
    specification.finish()?;
    Ok(Some(view))
}

fn new_stream(view: View, status: StreamStatus, created_at_ms: u64) -> Stream {
    Stream {
        id: fastrand::u64(..),
        view,
        created_at_ms,
        status,
        splits: BTreeMap::new(),
    }
}
