//! Sorted set commands. Members merge as in an OR-set, and a score as a counter that can be assigned.

use std::ops::Range;

use quorate_resp::Version;
use quorate_resp::double;
use quorate_resp::sorted_set::{Add, Interval, RangeQuery, index_range};

use super::call::Call;
use super::failure::{BULK_BYTES, Result, check_reply_within};
use crate::api::DataType::SortedSet;
use crate::replica::{Collections, KeyAccess, batches};

fn score(set: &mut dyn Collections, member: &[u8]) -> Result<Option<f64>> {
    Ok(set
        .child(SortedSet, member)?
        .and_then(|it| double::parse(&it)))
}

fn ranks(set: &mut dyn Collections, interval: &Interval<'_>) -> Result<Range<usize>> {
    Ok(match interval {
        Interval::Ranks(start, stop) => index_range(*start, *stop, set.count(SortedSet)?),
        Interval::Between(min, max) => {
            let start = set.rank(&|name, score| min.is_after(name, score))?;
            let end = set.rank(&|name, score| max.is_after(name, score))?;
            start..end.max(start)
        }
    })
}

/// `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member ...` and `ZINCRBY key amount member`
pub fn add(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let (request, set) = (Add::parse(call.name, call.args)?, key.collections());
    let (mut count, mut last) = (0, None);
    for &(member, given) in &request.members {
        let old = score(set, member)?;
        last = request.new_score(old, given)?;
        // An equal score is written too, so that it wins over a concurrent remove.
        if let Some(new) = last {
            set.set_score(member, new, request.increments)?;
            count += usize::from(old.is_none() || request.counts_changes && old != last);
        }
    }
    if !request.increments {
        return call.count(count);
    }
    double::reply(&mut call.reply, last);
    Ok(())
}

/// `ZREM key member [member ...]`
pub fn remove(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let (set, mut count) = (key.collections(), 0);
    let since = (call.shared.stopwatch)();
    for member in call.args.from(2).iter() {
        count += usize::from(set.remove_child(SortedSet, member)?);
        call.check_removal(set, since)?;
    }
    call.count(count)
}

/// `ZSCORE key member` and `ZMSCORE key member [member ...]`
pub fn scores(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    if call.name == "zmscore" {
        call.reply.array(call.args.len() - 2);
    }
    for member in call.args.from(2).iter() {
        double::reply(&mut call.reply, score(key.collections(), member)?);
    }
    Ok(())
}

/// `ZCARD key`
pub fn cardinality(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(key.collections().count(SortedSet)?)
}

/// `ZCOUNT key min max` and `ZLEXCOUNT key min max`
pub fn count(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(ranks(key.collections(), &Interval::parse(call.name, call.args)?)?.len())
}

/// `ZRANK key member` and `ZREVRANK key member`
pub fn rank(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let (set, member) = (key.collections(), &call.args[2]);
    let Some(own) = score(set, member)? else {
        return call.optional(None);
    };
    let rank = set.rank(&|name, score| (score, name) < (own, member))?;
    call.count(if call.name == "zrank" {
        rank
    } else {
        set.count(SortedSet)? - 1 - rank
    })
}

/// `ZRANGE` and its older forms
pub fn range(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let (query, set) = (RangeQuery::parse(call.name, call.args)?, key.collections());
    let ranks = query.select(ranks(set, &query.interval)?);
    reply_members(set, call, ranks, query.is_reversed, query.with_scores)
}

/// `ZREMRANGEBYRANK`, `ZREMRANGEBYSCORE` and `ZREMRANGEBYLEX`, each with a key and two bounds
pub fn remove_range(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let set = key.collections();
    let ranks = ranks(set, &Interval::parse(call.name, call.args)?)?;
    call.count(ranks.len())?;
    call.remove_ranks(set, SortedSet, ranks)
}

/// `ZPOPMIN key [count]` and `ZPOPMAX key [count]`
pub fn pop(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let (count, set, is_max) = (call.pop_count()?, key.collections(), call.name == "zpopmax");
    let ranks = set.end(SortedSet, count, is_max)?;
    reply_members(set, call, ranks.clone(), is_max, true)?;
    call.remove_ranks(set, SortedSet, ranks)
}

fn reply_members(
    set: &mut dyn Collections,
    call: &mut Call<'_>,
    ranks: Range<usize>,
    is_reversed: bool,
    with_scores: bool,
) -> Result {
    let mut members = Vec::new();
    let mut bytes = 0;
    for batch in batches(ranks) {
        for (score, name) in set.members(SortedSet, batch)? {
            bytes += name.len() + BULK_BYTES;
            check_reply_within(bytes, call.max_reply_bytes)?;
            members.push((score, name));
        }
    }
    if is_reversed {
        members.reverse();
    }
    // RESP3 nests each pair, except for a pop without a count.
    let nests = with_scores && call.reply.version == Version::Resp3 && call.args.len() > 2;
    call.reply
        .array(members.len() * (1 + usize::from(with_scores && !nests)));
    for (score, name) in members {
        if nests {
            call.reply.array(2);
        }
        call.reply.bulk(&name);
        if with_scores {
            double::reply(&mut call.reply, Some(score));
        }
    }
    Ok(())
}
