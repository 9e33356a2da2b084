//! The arguments of Redis's sorted set commands, independent of how a set is stored.
//!
//! `name` is the command's name in lower case, and `args` is the whole request, whose arity the caller has checked.

use std::ops::Range;

use crate::options::{NOT_AN_INTEGER, SYNTAX, is};
use crate::{Args, double, integer};

/// An error is a Redis error line.
type Result<T> = std::result::Result<T, &'static str>;

fn arg_is(args: Args<'_>, at: usize, word: &str) -> bool {
    args.get(at).is_some_and(|arg| is(arg, word))
}

fn index(text: &[u8]) -> Result<i64> {
    integer(text).ok_or(NOT_AN_INTEGER)
}

/// Resolves inclusive indexes, which count from the end if they are negative.
pub fn index_range(start: i64, stop: i64, len: usize) -> Range<usize> {
    let len = len as i64;
    let absolute = |index: i64| if index < 0 { index + len } else { index };
    let (start, stop) = (absolute(start).max(0), absolute(stop).min(len - 1));
    if start > stop {
        0..0
    } else {
        start as usize..stop as usize + 1
    }
}

/// A `ZADD` or `ZINCRBY` request.
#[derive(Debug)]
pub struct Add<'a> {
    /// The members, with their scores or increments.
    pub members: Vec<(&'a [u8], f64)>,
    /// `INCR`: the reply is the new score.
    pub increments: bool,
    /// `CH`: the reply also counts changed members.
    pub counts_changes: bool,
    /// `XX`: no member is added.
    pub only_existing: bool,
    only_new: bool,
    only_greater: bool,
    only_less: bool,
}

impl<'a> Add<'a> {
    /// Parses the request.
    pub fn parse(name: &str, args: Args<'a>) -> Result<Self> {
        const OPTIONS: [&str; 6] = ["nx", "xx", "gt", "lt", "ch", "incr"];
        let (mut options, mut first) = ([false; 6], 2);
        while let Some(option) = OPTIONS.iter().position(|word| arg_is(args, first, word)) {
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
        let (increments, pairs) = (increments || name == "zincrby", args.from(first));
        if pairs.is_empty() || pairs.len() % 2 == 1 {
            return Err(SYNTAX);
        }
        if only_new && only_existing {
            return Err("ERR XX and NX options at the same time are not compatible");
        }
        if u8::from(only_new) + u8::from(only_greater) + u8::from(only_less) > 1 {
            return Err("ERR GT, LT, and/or NX options at the same time are not compatible");
        }
        if increments && pairs.len() > 2 {
            return Err("ERR INCR option supports a single increment-element pair");
        }
        let members = (0..pairs.len())
            .step_by(2)
            .map(|at| pairs.get(at + 1).zip(double::parse(&pairs[at])));
        let members = members
            .collect::<Option<_>>()
            .ok_or("ERR value is not a valid float")?;
        Ok(Self {
            members,
            increments,
            counts_changes,
            only_existing,
            only_new,
            only_greater,
            only_less,
        })
    }

    /// The score that a member gets, or `None` if the options skip it.
    pub fn new_score(&self, old: Option<f64>, given: f64) -> Result<Option<f64>> {
        if old.map_or(self.only_existing, |_| self.only_new) {
            return Ok(None);
        }
        let score = given + old.filter(|_| self.increments).unwrap_or(0.0);
        if score.is_nan() {
            return Err("ERR resulting score is not a number (NaN)");
        }
        let is_skipped = old
            .is_some_and(|old| self.only_greater && score <= old || self.only_less && score >= old);
        Ok((!is_skipped).then_some(score))
    }
}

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
#[derive(Clone, Copy, Debug)]
pub enum Bound<'a> {
    /// Before all members.
    Start,
    /// After all members.
    End,
    /// At a score.
    Score(f64, bool),
    /// At a name.
    Lex(&'a [u8], bool),
}

impl<'a> Bound<'a> {
    fn parse(text: &'a [u8], by: By, is_max: bool) -> Result<Self> {
        let score = |text| double::parse(text).ok_or("ERR min or max is not a float");
        Ok(match (by, text) {
            (By::Score, [b'(', rest @ ..]) => Self::Score(score(rest)?, !is_max),
            (By::Score, _) => Self::Score(score(text)?, is_max),
            (_, b"-") => Self::Start,
            (_, b"+") => Self::End,
            (_, [b'(', rest @ ..]) => Self::Lex(rest, !is_max),
            (_, [b'[', rest @ ..]) => Self::Lex(rest, is_max),
            _ => return Err("ERR min or max not valid string range item"),
        })
    }

    /// Whether the place is after this member.
    #[inline]
    pub fn is_after(&self, name: &[u8], score: f64) -> bool {
        match *self {
            Self::Start => false,
            Self::End => true,
            Self::Score(bound, after) => score < bound || after && score == bound,
            Self::Lex(bound, after) => name < bound || after && name == bound,
        }
    }
}

/// Consecutive members, from the low end to the high end.
#[derive(Clone, Copy, Debug)]
pub enum Interval<'a> {
    /// The arguments of [`index_range`].
    Ranks(i64, i64),
    /// By score or by name.
    Between(Bound<'a>, Bound<'a>),
}

impl<'a> Interval<'a> {
    /// Parses a `ZCOUNT`, `ZLEXCOUNT` or `ZREMRANGEBY*` request.
    pub fn parse(name: &str, args: Args<'a>) -> Result<Self> {
        Self::of(args.from(2), By::of_command(name), false)
    }

    /// A reversed interval starts at its high end.
    fn of(ends: Args<'a>, by: By, is_reversed: bool) -> Result<Self> {
        let (min, max) = ends
            .get(is_reversed.into())
            .zip(ends.get((!is_reversed).into()))
            .ok_or(SYNTAX)?;
        Ok(match by {
            // Index i from the top is index -1 - i from the bottom.
            By::Rank if is_reversed => Self::Ranks(-1 - index(min)?, -1 - index(max)?),
            By::Rank => Self::Ranks(index(min)?, index(max)?),
            _ => Self::Between(Bound::parse(min, by, false)?, Bound::parse(max, by, true)?),
        })
    }

    /// Its ranks in a set of `len` members. `rank` counts the members before a bound.
    pub fn ranks(&self, len: usize, rank: impl Fn(&Bound<'_>) -> usize) -> Range<usize> {
        match self {
            Self::Ranks(start, stop) => index_range(*start, *stop, len),
            Self::Between(min, max) => {
                let start = rank(min);
                start..rank(max).max(start)
            }
        }
    }
}

/// A `ZRANGE` or `ZRANGESTORE` request, or an older form such as `ZREVRANGEBYSCORE`.
#[derive(Clone, Copy, Debug)]
pub struct RangeQuery<'a> {
    /// The members before `LIMIT` applies.
    pub interval: Interval<'a>,
    /// Whether the reply starts at the high end.
    pub is_reversed: bool,
    /// `WITHSCORES`.
    pub with_scores: bool,
    /// The number of members to skip.
    pub offset: usize,
    /// The most members to return.
    pub limit: usize,
}

impl<'a> RangeQuery<'a> {
    /// Parses the request.
    pub fn parse(name: &str, args: Args<'a>) -> Result<Self> {
        let stores = name == "zrangestore";
        let (args, is_general) = (
            args.from(2 + usize::from(stores)),
            stores || name == "zrange",
        );
        let (mut by, mut is_reversed) = (By::of_command(name), name.starts_with("zrev"));
        let (mut with_scores, mut offset, mut limit) = (false, 0, -1);
        let mut at = 2;
        while let Some(word) = args.get(at) {
            let is = |option: &str| word.eq_ignore_ascii_case(option.as_bytes());
            match () {
                () if !stores && is("withscores") => with_scores = true,
                () if is("limit") && at + 2 < args.len() => {
                    (offset, limit) = (index(&args[at + 1])?, index(&args[at + 2])?);
                    at += 2;
                }
                () if is_general && !is_reversed && is("rev") => is_reversed = true,
                () if is_general && by == By::Rank && is("byscore") => by = By::Score,
                () if is_general && by == By::Rank && is("bylex") => by = By::Lex,
                () => return Err(SYNTAX),
            }
            at += 1;
        }
        match by {
            By::Rank if limit != -1 => {
                return Err(
                    "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
                );
            }
            By::Rank => offset = 0,
            By::Lex if with_scores => {
                return Err("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
            }
            _ => {}
        }
        // A negative offset skips everything, and a negative limit takes everything.
        let [offset, limit] = [offset, limit].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        Ok(Self {
            interval: Interval::of(args, by, is_reversed)?,
            is_reversed,
            with_scores,
            offset,
            limit,
        })
    }

    /// Applies `LIMIT` to the ranks of the interval.
    pub fn select(&self, all: Range<usize>) -> Range<usize> {
        let skipped = self.offset.min(all.len());
        let count = self.limit.min(all.len() - skipped);
        let start = if self.is_reversed {
            all.end - skipped - count
        } else {
            all.start + skipped
        };
        start..start + count
    }
}
