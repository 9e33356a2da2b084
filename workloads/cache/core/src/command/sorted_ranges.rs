//! Redis commands on ranges of sorted sets, by rank, score or name. Each range is first resolved to ranks.

use std::ops::Range;

use super::collections::{directed, index_range, reply_members};
use super::{Call, CommandError, Done, numbers};
use crate::collection::{Collection, Edit, SortedSet};
use crate::keyspace::WriteError;
use crate::memory::Kind;

#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Lex,
}

impl By {
    fn of_command(name: &str) -> Self {
        match () {
            () if name.contains("lex") => Self::Lex,
            () if name.ends_with("score") || name == "zcount" => Self::Score,
            () => Self::Rank,
        }
    }
}

/// A place between members. With `true` it is after the members that equal the value.
enum Bound<'a> {
    Start,
    End,
    Score(f64, bool),
    Lex(&'a [u8], bool),
}

impl<'a> Bound<'a> {
    fn read(text: &'a [u8], by: By, is_max: bool) -> Result<Self, CommandError> {
        let score = |text| {
            numbers::float(text).ok_or_else(|| CommandError::other("min or max is not a float"))
        };
        Ok(match (by, text) {
            (By::Score, [b'(', rest @ ..]) => Self::Score(score(rest)?, !is_max),
            (By::Score, _) => Self::Score(score(text)?, is_max),
            (_, b"-") => Self::Start,
            (_, b"+") => Self::End,
            (_, [b'(', rest @ ..]) => Self::Lex(rest, !is_max),
            (_, [b'[', rest @ ..]) => Self::Lex(rest, is_max),
            _ => {
                return Err(CommandError::other(
                    "min or max not valid string range item",
                ));
            }
        })
    }

    fn rank(&self, sorted: &SortedSet) -> usize {
        match *self {
            Self::Start => 0,
            Self::End => sorted.len(),
            Self::Score(bound, after) => {
                sorted.partition_point(|_, score| score < bound || after && score == bound)
            }
            Self::Lex(bound, after) => {
                sorted.partition_point(|name, _| name < bound || after && name == bound)
            }
        }
    }
}

enum Interval<'a> {
    Ranks(i64, i64),
    Between(Bound<'a>, Bound<'a>),
}

impl<'a> Interval<'a> {
    /// Parses two arguments. A reversed interval starts at its high end.
    fn read(call: &Call<'a>, at: usize, by: By, is_reversed: bool) -> Result<Self, CommandError> {
        let (min, max) = if is_reversed {
            (at + 1, at)
        } else {
            (at, at + 1)
        };
        Ok(match by {
            // Index i from the top is index -1 - i from the bottom.
            By::Rank if is_reversed => {
                Self::Ranks(-1 - call.integer(min)?, -1 - call.integer(max)?)
            }
            By::Rank => Self::Ranks(call.integer(min)?, call.integer(max)?),
            _ => Self::Between(
                Bound::read(call.arg(min), by, false)?,
                Bound::read(call.arg(max), by, true)?,
            ),
        })
    }

    fn ranks(&self, sorted: &SortedSet) -> Range<usize> {
        match self {
            Self::Ranks(start, stop) => index_range(*start, *stop, sorted.len()),
            Self::Between(min, max) => {
                let start = min.rank(sorted);
                start..max.rank(sorted).max(start)
            }
        }
    }
}

/// ZRANGE, ZRANGESTORE and their older forms, such as ZREVRANGEBYSCORE.
pub(super) fn zrange(call: &mut Call<'_>) -> Done {
    let (name, stores) = (call.command.name, call.command.is_write());
    let (source, is_general) = (1 + usize::from(stores), stores || name == "zrange");
    let (mut by, mut is_reversed) = (By::of_command(name), name.starts_with("zrev"));
    let (mut with_scores, mut offset, mut limit) = (false, 0, -1);
    let mut at = source + 3;
    while at < call.args.len() {
        match () {
            () if !stores && call.arg_is(at, "withscores") => with_scores = true,
            () if call.arg_is(at, "limit") && at + 2 < call.args.len() => {
                (offset, limit) = (call.integer(at + 1)?, call.integer(at + 2)?);
                at += 2;
            }
            () if is_general && !is_reversed && call.arg_is(at, "rev") => is_reversed = true,
            () if is_general && by == By::Rank && call.arg_is(at, "byscore") => by = By::Score,
            () if is_general && by == By::Rank && call.arg_is(at, "bylex") => by = By::Lex,
            () => return Err(CommandError::Syntax.into()),
        }
        at += 1;
    }
    match by {
        By::Rank if limit != -1 => return Err(CommandError::LimitByRank.into()),
        By::Rank => offset = 0,
        By::Lex if with_scores => return Err(CommandError::ScoresByLex.into()),
        _ => {}
    }
    let interval = Interval::read(call, source + 1, by, is_reversed)?;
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
    let all = interval.ranks(sorted);
    // A negative offset skips everything, and a negative limit takes everything.
    let skipped = usize::try_from(offset).unwrap_or(usize::MAX).min(all.len());
    let count = usize::try_from(limit)
        .unwrap_or(usize::MAX)
        .min(all.len() - skipped);
    let start = if is_reversed {
        all.end - skipped - count
    } else {
        all.start + skipped
    };
    let members = sorted.at_ranks(directed(start..start + count, is_reversed));
    if !stores {
        reply_members(&mut call.reply, count, members, with_scores);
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
    let interval = Interval::read(call, 2, By::of_command(call.command.name), false)?;
    let found = match removes {
        true => call.lookup(&key, Kind::SortedSet)?,
        false => call.read(&key, Kind::SortedSet)?,
    };
    let sorted = found.and_then(|addr| call.keyspace.collection(addr).as_sorted());
    let ranks = sorted.map_or(0..0, |sorted| interval.ranks(sorted));
    call.reply.integer(ranks.len() as i64);
    if let Some(addr) = found.filter(|_| removes && !ranks.is_empty()) {
        call.keyspace.edit(&key, addr, Edit::remove_range(ranks));
        call.keyspace.delete_if_empty(addr);
    }
    Ok(())
}
