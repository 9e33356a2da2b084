//! Redis commands on single members of sorted sets.

use quorate_resp::double;
use quorate_resp::sorted_set::Add;

use super::{Call, Done};
use crate::collection::Edit;
use crate::memory::Kind;

/// ZADD and ZINCRBY.
pub(super) fn zadd(call: &mut Call<'_>) -> Done {
    let (key, add) = (call.key(1), Add::parse(call.command.name, call.args)?);
    let found = call.lookup(&key, Kind::SortedSet)?;
    let (mut count, mut last_score) = (0, None);
    if found.is_some() || !add.only_existing {
        call.keyspace.events.name = add.increments.then_some("zincr");
        let addr = call.prepare(&key, found, add.members.iter().map(|(member, _)| *member))?;
        for &(member, score) in &add.members {
            let old = call.keyspace.score(Some(addr), member);
            let Some(score) = add.new_score(old, score)? else {
                continue;
            };
            last_score = Some(score);
            if old != last_score {
                call.keyspace.edit(&key, addr, Edit::Add(member, score));
                count += i64::from(old.is_none() || add.counts_changes);
            }
        }
    }
    match add.increments {
        true => double::reply(&mut call.reply, last_score),
        false => call.reply.integer(count),
    }
    Ok(())
}

/// ZSCORE and ZMSCORE.
pub(super) fn zscore(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), Kind::SortedSet)?;
    if call.command.name == "zmscore" {
        call.reply.array(call.args.len() - 2);
    }
    for member in call.args.from(2).iter() {
        double::reply(&mut call.reply, call.keyspace.score(found, member));
    }
    Ok(())
}

/// ZRANK and ZREVRANK.
pub(super) fn zrank(call: &mut Call<'_>) -> Done {
    let (found, member) = (call.read(&call.key(1), Kind::SortedSet)?, call.arg(2));
    let sorted = found.and_then(|addr| call.keyspace.collection(addr).as_sorted());
    match sorted
        .zip(call.keyspace.score(found, member))
        .map(|(sorted, score)| sorted.rank(member, score))
    {
        Some(rank) if call.command.name == "zrank" => call.reply.integer(rank as i64),
        Some(rank) => call.reply.integer((call.len(found) - 1 - rank) as i64),
        None => call.reply.null(),
    }
    Ok(())
}
