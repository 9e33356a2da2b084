//! Redis commands on single members of sorted sets.

use super::{Call, CommandError, Done, numbers};
use crate::collection::Edit;
use crate::double;
use crate::memory::Kind;

/// ZADD and ZINCRBY.
pub(super) fn zadd(call: &mut Call<'_>) -> Done {
    const OPTIONS: [&str; 6] = ["nx", "xx", "gt", "lt", "ch", "incr"];
    let (mut options, mut first) = ([false; 6], 2);
    while let Some(option) = OPTIONS.iter().position(|word| call.arg_is(first, word)) {
        options[option] = true;
        first += 1;
    }
    let [
        only_new,
        only_existing,
        only_greater,
        only_less,
        counts_changes,
        increments,
    ] = options;
    let increments = increments || call.command.name == "zincrby";
    let pairs = call.args.from(first);
    let conflict = match () {
        () if pairs.is_empty() || pairs.len() % 2 == 1 => Some("syntax error"),
        () if only_new && only_existing => {
            Some("XX and NX options at the same time are not compatible")
        }
        () if u8::from(only_new) + u8::from(only_greater) + u8::from(only_less) > 1 => {
            Some("GT, LT, and/or NX options at the same time are not compatible")
        }
        () if increments && pairs.len() > 2 => {
            Some("INCR option supports a single increment-element pair")
        }
        () => None,
    };
    if let Some(conflict) = conflict {
        return Err(CommandError::other(conflict).into());
    }
    let scores: Option<Vec<f64>> = pairs.iter().step_by(2).map(numbers::float).collect();
    let scores = scores.ok_or(CommandError::NotFloat)?;
    let (key, members) = (call.key(1), || pairs.from(1).iter().step_by(2));
    let found = call.lookup(&key, Kind::SortedSet)?;
    let (mut count, mut last_score) = (0, None);
    if found.is_some() || !only_existing {
        call.keyspace.events.name = increments.then_some("zincr");
        let addr = call.prepare(&key, found, members())?;
        for (member, score) in members().zip(scores) {
            let old = call.keyspace.score(Some(addr), member);
            if old.map_or(only_existing, |_| only_new) {
                continue;
            }
            let score = score + old.filter(|_| increments).unwrap_or(0.0);
            if score.is_nan() {
                return Err(CommandError::other("resulting score is not a number (NaN)").into());
            }
            if old.is_some_and(|old| only_greater && score <= old || only_less && score >= old) {
                continue;
            }
            last_score = Some(score);
            if old != last_score {
                call.keyspace.edit(&key, addr, Edit::Add(member, score));
                count += i64::from(old.is_none() || counts_changes);
            }
        }
    }
    match increments {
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
