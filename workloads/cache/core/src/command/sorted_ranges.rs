//! Redis commands on ranges of sorted sets, by rank, score or name. Each range is first resolved to ranks.

use std::ops::Range;

use quorate_resp::sorted_set::{Interval, RangeQuery};

use super::collections::{directed, reply_members};
use super::{Call, Done};
use crate::collection::{Collection, Edit, SortedSet};
use crate::keyspace::WriteError;
use crate::memory::Kind;

fn ranks(interval: &Interval<'_>, sorted: &SortedSet) -> Range<usize> {
    interval.ranks(sorted.len(), |bound| {
        sorted.partition_point(|name, score| bound.is_after(name, score))
    })
}

/// ZRANGE, ZRANGESTORE and their older forms, such as ZREVRANGEBYSCORE.
pub(super) fn zrange(call: &mut Call<'_>) -> Done {
    let stores = call.command.is_write();
    let source = 1 + usize::from(stores);
    let query = RangeQuery::parse(call.command.name, call.args)?;
    let (found, empty) = (
        call.read(&call.key(source), Kind::SortedSet)?,
        SortedSet::default(),
    );
    if stores {
        call.keyspace.free_garbage_for(&[found]);
    }
    let sorted = found
        .and_then(|addr| call.keyspace.collection(addr).as_sorted())
        .unwrap_or(&empty);
    let selected = query.select(ranks(&query.interval, sorted));
    let count = selected.len();
    let members = sorted.at_ranks(directed(selected, query.is_reversed));
    if !stores {
        reply_members(&mut call.reply, count, members, query.with_scores);
        return Ok(());
    }
    let mut result = Collection::new(Kind::SortedSet);
    for (member, score) in members {
        result.apply(Edit::Add(member, score), call.keyspace.hashing());
        if result.bytes() > call.keyspace.max_result_bytes() {
            return Err(WriteError::OutOfMemory.into());
        }
    }
    call.store_result(result)
}

/// ZCOUNT and ZLEXCOUNT, and the ZREMRANGEBY commands, which also remove what they count.
pub(super) fn zcount(call: &mut Call<'_>) -> Done {
    let (key, removes) = (call.key(1), call.command.is_write());
    let interval = Interval::parse(call.command.name, call.args)?;
    let found = match removes {
        true => call.lookup(&key, Kind::SortedSet)?,
        false => call.read(&key, Kind::SortedSet)?,
    };
    let sorted = found.and_then(|addr| call.keyspace.collection(addr).as_sorted());
    let ranks = sorted.map_or(0..0, |sorted| ranks(&interval, sorted));
    call.reply.integer(ranks.len() as i64);
    if let Some(addr) = found.filter(|_| removes && !ranks.is_empty()) {
        call.keyspace.edit(&key, addr, Edit::remove_range(ranks));
        call.keyspace.delete_if_empty(addr);
    }
    Ok(())
}
