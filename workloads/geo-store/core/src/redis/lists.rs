//! List commands. Concurrent pushes all stay, and concurrent pops can return the same element.

use std::ops::Range;

use bytes::Bytes;
use quorate_resp::Request;
use quorate_resp::frame::Frame;
use quorate_resp::sorted_set::index_range;

use super::call::{Call, integer};
use super::executor::Executor;
use super::failure::{BULK_BYTES, Failure, Result, SYNTAX, check_reply_within};
use crate::api::DataType::List;
use crate::replica::{Collections, KeyAccess, batches};

/// `LPUSH key element [element ...]` and `RPUSH`
pub fn push(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    for element in call.args.from(2).iter() {
        key.collections().push(element, call.name == "lpush")?;
    }
    llen(key, call)
}

/// `LLEN key`
pub fn llen(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(key.collections().count(List)?)
}

/// `LPOP key [count]` and `RPOP key [count]`
pub fn pop(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let (count, list, is_back) = (call.pop_count()?, key.collections(), call.name == "rpop");
    let len = list.count(List)?;
    let ranks = list.end(List, count, is_back)?;
    let mut values = elements(list, ranks.clone(), call)?;
    if is_back {
        values.reverse();
    }
    match (call.args.len(), len) {
        (2, _) => call.optional(values.pop().as_deref())?,
        (_, 0) => call.reply.null_array(),
        _ => call.strings(&values)?,
    }
    call.remove_ranks(list, List, ranks)
}

/// `LINDEX key index`
pub fn lindex(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let list = key.collections();
    let ranks = selected(list, call)?;
    call.optional(elements(list, ranks, call)?.pop().as_deref())
}

/// `LRANGE key start stop`
pub fn lrange(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let list = key.collections();
    let ranks = selected(list, call)?;
    call.strings(&elements(list, ranks, call)?)
}

/// `LTRIM key start stop`
pub fn ltrim(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let list = key.collections();
    let kept = selected(list, call)?;
    let len = list.count(List)?;
    call.remove_ranks(list, List, kept.end..len)?;
    call.remove_ranks(list, List, 0..kept.start)?;
    call.ok()
}

/// `LREM key count element`
pub fn lrem(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let count = integer(&call.args[2])?;
    let list = key.collections();
    let mut batches: Vec<_> = batches(0..list.count(List)?).collect();
    if count < 0 {
        batches.reverse();
    }
    let since = (call.shared.stopwatch)();
    let limit = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    let mut removed = 0;
    for batch in batches {
        // Removals lower the ranks that follow them.
        let shift = if count < 0 { 0 } else { removed };
        let mut members = list.members(List, batch.start - shift..batch.end - shift)?;
        if count < 0 {
            members.reverse();
        }
        for (_, name) in members {
            if list.child(List, &name)?.as_deref() == call.args.get(3) {
                list.remove_child(List, &name)?;
                removed += 1;
                if removed == limit {
                    return call.count(removed);
                }
            }
        }
        call.check_removal(list, since)?;
    }
    call.count(removed)
}

/// `LMOVE source destination LEFT|RIGHT LEFT|RIGHT` and `RPOPLPUSH source destination`
///
/// If the lists are on different members, each step is a request that can fail. The push therefore
/// comes first: a failure can leave the element in both lists, but not in neither.
pub fn lmove(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let args = call.args;
    let [source, target] = [&args[1], &args[2]];
    let [from_left, to_left] = if call.name.ends_with("rpoplpush") {
        [false, true]
    } else {
        [is_left(&args[3])?, is_left(&args[4])?]
    };
    let index: &[u8] = if from_left { b"0" } else { b"-1" };
    let [push, newest]: [&[u8]; 2] = if to_left {
        [b"lpush", b"1"]
    } else {
        [b"rpush", b"-1"]
    };
    let mut run = |words: &[&[u8]]| executor.invoke(&Request::of(words));
    loop {
        let reply = run(&[b"lindex", source, index])?;
        let frame = Frame::new(&reply);
        if frame.is_null() {
            return call.optional(None);
        }
        let element = frame.content();
        run(&[push, target, element])?;
        // Clients repeat a command after TRYAGAIN, which says that nothing was written.
        let in_doubt = |failure| match failure {
            Failure::Reply(text) => {
                format!("TIMEOUT the element may be in both lists: {text}").into()
            }
            other => other,
        };
        if run(&[b"lremat", source, index, element]).map_err(in_doubt)? == b":1\r\n" {
            return call.optional(Some(element));
        }
        // Another client has taken the element.
        run(&[b"lrem", target, newest, element]).map_err(in_doubt)?;
    }
}

/// The internal command `LREMAT key index element`, which removes the element if it is there.
pub fn lremat(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let list = key.collections();
    let index = integer(&call.args[2])?;
    let ranks = index_range(index, index, list.count(List)?);
    let is_there = elements(list, ranks.clone(), call)?.pop().as_deref() == call.args.get(3);
    if is_there {
        list.remove_ranks(List, ranks)?;
    }
    call.count(is_there.into())
}

fn is_left(end: &[u8]) -> Result<bool> {
    match &end.to_ascii_lowercase()[..] {
        b"left" => Ok(true),
        b"right" => Ok(false),
        _ => Err(SYNTAX.into()),
    }
}

/// The ranks from the first argument after the key to the last one.
fn selected(list: &mut dyn Collections, call: &Call<'_>) -> Result<Range<usize>> {
    Ok(index_range(
        integer(&call.args[2])?,
        integer(&call.args[call.args.len() - 1])?,
        list.count(List)?,
    ))
}

fn elements(
    list: &mut dyn Collections,
    ranks: Range<usize>,
    call: &Call<'_>,
) -> Result<Vec<Bytes>> {
    let (mut values, mut bytes) = (Vec::new(), 0);
    for batch in batches(ranks) {
        for (_, name) in list.members(List, batch)? {
            let value = list.child(List, &name)?;
            values.extend(value.inspect(|it| bytes += it.len() + BULK_BYTES));
            check_reply_within(bytes, call.max_reply_bytes)?;
        }
    }
    Ok(values)
}
