//! The commands on a stream's entries: `XADD`, `XTRIM`, `XDEL`, `XSETID`, `XLEN` and `XRANGE`.

use super::trim::Options;
use super::{StreamKey, parse_ids, reply_entries};
use crate::Millis;
use crate::command::{Call, CommandError, Done};
use crate::encoding::pack;
use crate::memory::Kind;
use crate::stream::{METADATA, Metadata, Prefix, StreamId};

/// The lowest and the highest ID that the ID argument of `XADD` allows.
fn allowed_ids(text: &[u8], now: Millis) -> Result<(StreamId, StreamId), &'static str> {
    match text {
        b"*" => Ok((StreamId::new(now, 0), StreamId::MAX)),
        [millis @ .., b'-', b'*'] if !millis.contains(&b'-') => {
            StreamId::parse(millis).map(|id| (id, StreamId::new(id.millis(), u64::MAX)))
        }
        _ => StreamId::parse(text).map(|id| (id, id)),
    }
}

pub(crate) fn xadd(call: &mut Call<'_>) -> Done {
    let options = Options::parse(call)?;
    let (lowest, highest) = allowed_ids(call.arg(options.end), call.keyspace.now)?;
    let fields = call.args.from(options.end + 1);
    if fields.is_empty() || fields.len() % 2 == 1 {
        return Err(CommandError::Arity("xadd").into());
    }
    if highest == StreamId::MIN {
        return Err("ERR The ID specified in XADD must be greater than 0-0".into());
    }
    let found = StreamKey::find(call, 1)?;
    if found.is_none() && options.needs_stream {
        call.reply.null();
        return Ok(());
    }
    let mut metadata = found.map_or_else(Metadata::default, |it| {
        call.keyspace.stream(it.addr).metadata()
    });
    let next = metadata
        .last_id
        .next()
        .ok_or("ERR The stream has exhausted the last possible ID, unable to add more items")?;
    if next > highest {
        return Err(
            "ERR The ID specified in XADD is equal or smaller than the target stream top item"
                .into(),
        );
    }
    call.keyspace
        .check_growth(0, fields.iter().map(<[u8]>::len).sum())?;
    metadata.last_id = next.max(lowest);
    metadata.length = metadata.length.saturating_add(1);
    metadata.entries_added = metadata.entries_added.saturating_add(1);
    let (record, packed) = (Prefix::entries().id(metadata.last_id), pack(fields.iter()));
    call.keyspace.events.name = Some("xadd");
    let target = StreamKey::prepare(call, 1, found, record.len() + packed.len())?;
    target.set(call, &record, &packed);
    target.set(call, METADATA, &metadata.encode());
    options.trim(call, target);
    metadata.last_id.reply(&mut call.reply);
    Ok(())
}

pub(crate) fn xtrim(call: &mut Call<'_>) -> Done {
    let options = Options::parse(call)?;
    if options.end < call.args.len() || options.needs_stream || options.threshold.is_none() {
        return Err(CommandError::Syntax.into());
    }
    let removed = StreamKey::find(call, 1)?.map_or(0, |target| options.trim(call, target));
    call.reply.integer(removed as i64);
    Ok(())
}

pub(crate) fn xdel(call: &mut Call<'_>) -> Done {
    let mut removed = 0;
    if let Some(target) = StreamKey::find(call, 1)? {
        let mut metadata = call.keyspace.stream(target.addr).metadata();
        call.check_edits(&target.key, call.args.len())?;
        call.keyspace.events.name = Some("xdel");
        for id in parse_ids(call, 2)? {
            if call.keyspace.stream(target.addr).entry(id).is_some() {
                target.remove(call, Prefix::entries().ids(id, id));
                metadata.max_deleted_id = metadata.max_deleted_id.max(id);
                removed += 1;
            }
        }
        if removed > 0 {
            metadata.length = metadata.length.saturating_sub(removed);
            target.set(call, METADATA, &metadata.encode());
        }
    }
    call.reply.integer(removed as i64);
    Ok(())
}

pub(crate) fn xsetid(call: &mut Call<'_>) -> Done {
    let (id, mut added, mut deleted) = (StreamId::parse(call.arg(2))?, None, None);
    for at in (3..call.args.len()).step_by(2) {
        let value = call.args.get(at + 1).ok_or(CommandError::Syntax)?;
        if call.choice(at, ["entriesadded", "maxdeletedid"])? {
            deleted = Some(StreamId::parse(value)?).filter(|id| *id > StreamId::MIN);
        } else {
            added = Some(call.at_least(at + 1, 0, "entries_added must be positive")? as u64);
        }
    }
    if deleted > Some(id) {
        return Err(
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
                .into(),
        );
    }
    let target = StreamKey::find(call, 1)?.ok_or(CommandError::NoSuchKey)?;
    let stream = call.keyspace.stream(target.addr);
    let mut metadata = stream.metadata();
    if stream.entries_after(id).next().is_some() {
        return Err(
            "ERR The ID specified in XSETID is smaller than the target stream top item".into(),
        );
    }
    if id < metadata.max_deleted_id {
        return Err(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id".into(),
        );
    }
    if added.is_some_and(|added| added < metadata.length) {
        return Err(
            "ERR The entries_added specified in XSETID is smaller than the target stream length"
                .into(),
        );
    }
    metadata.last_id = id;
    metadata.entries_added = added.unwrap_or(metadata.entries_added);
    metadata.max_deleted_id = deleted.unwrap_or(metadata.max_deleted_id);
    call.keyspace.events.name = Some("xsetid");
    target.set(call, METADATA, &metadata.encode());
    call.reply.ok();
    Ok(())
}

pub(crate) fn xlen(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), Kind::Stream)?;
    let length = found.map_or(0, |addr| call.keyspace.stream(addr).metadata().length);
    call.reply.integer(length as i64);
    Ok(())
}

/// XRANGE and XREVRANGE.
pub(crate) fn xrange(call: &mut Call<'_>) -> Done {
    let is_reversed = call.command.name == "xrevrange";
    let first = StreamId::parse_start(call.arg(2 + usize::from(is_reversed)))?;
    let last = StreamId::parse_end(call.arg(3 - usize::from(is_reversed)))?;
    let count = match call.args.len() {
        4 => usize::MAX,
        6 if call.arg_is(4, "count") => call.integer(5)?.max(0) as usize,
        _ => return Err(CommandError::Syntax.into()),
    };
    let found = call.read(&call.key(1), Kind::Stream)?;
    match found.map(|addr| call.keyspace.stream(addr).entries(first, last)) {
        None => call.reply.array(0),
        Some(_) if count == 0 => call.reply.null_array(),
        Some(entries) if is_reversed => reply_entries(&mut call.reply, entries.rev().take(count)),
        Some(entries) => reply_entries(&mut call.reply, entries.take(count)),
    }
    Ok(())
}
