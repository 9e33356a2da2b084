//! Redis list commands, except for the pops.

use quorate_resp::sorted_set::index_range;

use super::collections::directed;
use super::{Call, CommandError, Done};
use crate::collection::Edit;
use crate::encoding::pack;
use crate::memory::Kind;

/// LPUSH, RPUSH, LPUSHX and RPUSHX.
pub(super) fn push(call: &mut Call<'_>) -> Done {
    let (key, values, name) = (call.key(1), call.args.from(2), call.command.name);
    let found = call.lookup(&key, Kind::List)?;
    let mut len = call.len(found);
    if found.is_some() || !name.ends_with('x') {
        let addr = call.prepare(&key, found, values.iter())?;
        for value in values.iter() {
            let index = if name.starts_with('l') { 0 } else { len };
            call.keyspace.edit(&key, addr, Edit::Insert(index, value));
            len += 1;
        }
    }
    call.reply.integer(len as i64);
    Ok(())
}

pub(super) fn lrange(call: &mut Call<'_>) -> Done {
    let (start, stop) = (call.integer(2)?, call.integer(3)?);
    let found = call.read(&call.key(1), Kind::List)?;
    let range = index_range(start, stop, call.len(found));
    call.reply.array(range.len());
    if let Some(list) = found.map(|addr| call.keyspace.collection(addr)) {
        list.at(range)
            .for_each(|(element, _)| call.reply.bulk(&element));
    }
    Ok(())
}

/// The index argument of LINDEX and LSET, if it is in the list.
fn index(call: &Call<'_>, len: usize) -> Result<Option<usize>, CommandError> {
    let index = call.integer(2)?;
    Ok(index_range(index, index, len).next())
}

pub(super) fn lindex(call: &mut Call<'_>) -> Done {
    if let Some(addr) = call.read(&call.key(1), Kind::List)?
        && let Some(index) = index(call, call.len(Some(addr)))?
    {
        call.reply
            .bulk(&call.keyspace.collection(addr).get(index).0);
    } else {
        call.reply.null();
    }
    Ok(())
}

pub(super) fn lset(call: &mut Call<'_>) -> Done {
    let (key, value) = (call.key(1), call.arg(3));
    let addr = call
        .lookup(&key, Kind::List)?
        .ok_or(CommandError::NoSuchKey)?;
    let start = index(call, call.len(Some(addr)))?
        .ok_or_else(|| CommandError::other("index out of range"))?;
    let list = call.keyspace.collection(addr);
    let (before, replaced) = (list.encoded_bytes(), list.get(start).0.len());
    call.keyspace.check_growth(replaced, value.len())?;
    call.keyspace
        .check_collection_limit(before, before - replaced + value.len())?;
    call.keyspace.edit(
        &key,
        addr,
        Edit::Splice {
            start,
            removed: 1,
            packed: &pack([value]),
        },
    );
    call.reply.ok();
    Ok(())
}

pub(super) fn linsert(call: &mut Call<'_>) -> Done {
    let (key, pivot, value) = (call.key(1), call.arg(3), call.arg(4));
    let is_after = call.choice(2, ["before", "after"])?;
    let found = call.lookup(&key, Kind::List)?;
    match found.map(|addr| {
        let list = call.keyspace.collection(addr);
        list.matches(pivot, 0..list.len()).next()
    }) {
        None => call.reply.integer(0),
        Some(None) => call.reply.integer(-1),
        Some(Some(index)) => {
            let addr = call.prepare(&key, found, [value])?;
            call.keyspace.edit(
                &key,
                addr,
                Edit::Insert(index + usize::from(is_after), value),
            );
            call.reply.integer(call.len(found) as i64);
        }
    }
    Ok(())
}

pub(super) fn ltrim(call: &mut Call<'_>) -> Done {
    let (key, start, stop) = (call.key(1), call.integer(2)?, call.integer(3)?);
    if let Some(addr) = call.lookup(&key, Kind::List)? {
        let len = call.len(Some(addr));
        let kept = index_range(start, stop, len);
        call.keyspace
            .edit(&key, addr, Edit::remove_range(kept.end..len));
        call.keyspace
            .edit(&key, addr, Edit::remove_range(0..kept.start));
        call.keyspace.delete_if_empty(addr);
    }
    call.reply.ok();
    Ok(())
}

/// One edit covers the span from the first to the last match. Removing the matches one by one would be quadratic.
pub(super) fn lrem(call: &mut Call<'_>) -> Done {
    let (key, count, value) = (call.key(1), call.integer(2)?, call.arg(3));
    let mut removed = 0;
    if let Some(addr) = call.lookup(&key, Kind::List)? {
        let list = call.keyspace.collection(addr);
        let matches = directed(list.matches(value, 0..list.len()), count < 0);
        let (mut start, mut end) = (usize::MAX, 0);
        for index in matches.take(unlimited_if_zero(count.unsigned_abs() as usize)) {
            (start, end, removed) = (start.min(index), end.max(index + 1), removed + 1);
        }
        if removed > 1 && call.keyspace.is_large(addr) {
            let count = removed as usize;
            call.keyspace.edit(
                &key,
                addr,
                Edit::RemoveMatches {
                    start,
                    count,
                    value,
                },
            );
        } else if removed > 0 {
            let packed = &pack(
                list.at(start..end)
                    .map(|(element, _)| element)
                    .filter(|element| **element != *value),
            );
            call.keyspace.edit(
                &key,
                addr,
                Edit::Splice {
                    start,
                    removed: end - start,
                    packed,
                },
            );
        }
        call.keyspace.delete_if_empty(addr);
    }
    call.reply.integer(removed);
    Ok(())
}

fn unlimited_if_zero(count: usize) -> usize {
    if count == 0 { usize::MAX } else { count }
}

pub(super) fn lpos(call: &mut Call<'_>) -> Done {
    let (mut rank, mut count, mut max_len) = (1, None, 0);
    for at in (3..call.args.len()).step_by(2) {
        match () {
            () if at + 1 == call.args.len() => return Err(CommandError::Syntax.into()),
            () if call.arg_is(at, "rank") => rank = call.integer(at + 1)?,
            () if call.arg_is(at, "count") => {
                count = Some(call.at_least(at + 1, 0, "COUNT can't be negative")?)
            }
            () if call.arg_is(at, "maxlen") => {
                max_len = call.at_least(at + 1, 0, "MAXLEN can't be negative")?
            }
            () => return Err(CommandError::Syntax.into()),
        }
        if rank == 0 {
            return Err(CommandError::ZeroRank.into());
        }
        if rank == i64::MIN {
            let range = format!("between {} and {}", -i64::MAX, i64::MAX);
            return Err(
                CommandError::other(format!("value is out of range, value must {range}")).into(),
            );
        }
    }
    let mut indexes = Vec::new();
    if let Some(addr) = call.read(&call.key(1), Kind::List)? {
        let list = call.keyspace.collection(addr);
        let count_searched = unlimited_if_zero(max_len).min(list.len());
        let start = if rank < 0 {
            list.len() - count_searched
        } else {
            0
        };
        let matches = list.matches(call.arg(2), start..start + count_searched);
        let matches = directed(matches, rank < 0);
        indexes.extend(
            matches
                .skip(rank.unsigned_abs() as usize - 1)
                .take(count.map_or(1, unlimited_if_zero)),
        );
    }
    match count {
        Some(_) => call.reply.array(indexes.len()),
        None if indexes.is_empty() => call.reply.null(),
        None => {}
    }
    indexes
        .into_iter()
        .for_each(|index| call.reply.integer(index as i64));
    Ok(())
}
