//! `quorate kafka replay`: rebuilds the table of a keyed topic, as of an offset or a time.

use std::io::Write;

use anyhow::{Result, ensure};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::fetch::{Cursor, start_cursors};
use quorate_kind_clients::commit_log::replay::{Table, apply};

use super::args::ReplayArgs;
use super::show::is_compacted;

/// Prints the table, one key and value per line.
pub fn replay(client: &mut Client, args: &ReplayArgs, out: &mut impl Write) -> Result<()> {
    let (high_watermarks, mut cursors) = client.retry(|client| {
        let topics = client.topics(Some(std::slice::from_ref(&args.topic)), false)?;
        // Read first, so that a concurrent write does not look like an open transaction.
        let high_watermarks = client.high_watermarks(&topics)?;
        Ok((high_watermarks, start_cursors(client, &topics)?))
    })?;
    cursors.retain(|cursor| args.partition.is_none_or(|index| index == cursor.index));
    ensure!(
        !cursors.is_empty(),
        "topic {} has no such partition",
        args.topic
    );
    for Cursor {
        topic, index, end, ..
    } in &cursors
    {
        if high_watermarks.get(&(topic.clone(), *index)) > Some(end)
            && args.offset.is_none_or(|offset| offset >= *end)
        {
            eprintln!("warning: an open transaction hides partition {index} from offset {end} on");
        }
    }
    if let Some(offset) = args.offset {
        ensure!(
            cursors.len() == 1,
            "offsets count per partition: select one with --partition"
        );
        let Cursor { start, end, .. } = cursors[0];
        ensure!(
            (start..end).contains(&offset),
            "the partition has the offsets from {start} to below {end}"
        );
        cursors[0].end = offset + 1;
    }
    if cursors.iter().any(|cursor| cursor.start > 0) {
        eprintln!("warning: the topic's oldest records are deleted, so keys may be missing");
    }
    if (args.offset.is_some() || args.time.is_some()) && is_compacted(client, &args.topic)? {
        eprintln!(
            "warning: the topic is compacted, so keys that were written again later may be missing"
        );
    }
    let mut table = Table::new();
    apply(
        client,
        &mut cursors,
        args.time.map_or(i64::MAX, |time| time.as_millisecond()),
        &mut table,
    )?;
    for (key, value) in table {
        out.write_all(&[&key[..], b"\t", &value, b"\n"].concat())?;
    }
    Ok(out.flush()?)
}
