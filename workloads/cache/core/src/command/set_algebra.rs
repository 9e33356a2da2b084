//! Union, intersection and difference of sets and sorted sets: `SINTER`, `ZUNIONSTORE` and the others.

use std::ops::Range;

use quorate_resp::double;

use super::collections::reply_members;
use super::sets::reply_set;
use super::{Call, CommandError, Done};
use crate::collection::{Collection, Edit};
use crate::hashing::Hashing;
use crate::keyspace::WriteError;
use crate::memory::Kind;

/// A set with its weight.
type Input<'a> = (&'a Collection, f64);
type Aggregate = fn(f64, f64) -> f64;

struct Options {
    weights: Vec<f64>,
    aggregate: Aggregate,
    with_scores: bool,
    limit: usize,
}

/// Infinity times zero, and the sum of both infinities, count as zero.
fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

fn sum(a: f64, b: f64) -> f64 {
    zero_if_nan(a + b)
}

/// The positions of the input keys.
fn input_keys(call: &Call<'_>) -> Result<Range<usize>, CommandError> {
    let (name, at) = (call.command.name, usize::from(call.command.keys.count_at));
    let count = match name {
        _ if at == 0 => return Ok(1 + usize::from(call.command.is_write())..call.args.len()),
        "sintercard" => call.at_least(at, 1, "numkeys should be greater than 0")?,
        _ => call.integer(at)?.max(0) as usize,
    };
    match count {
        0 => Err(CommandError::other(format!(
            "at least 1 input key is needed for '{name}' command"
        ))),
        _ if at + count < call.args.len() => Ok(at + 1..at + 1 + count),
        _ if name == "sintercard" => Err(CommandError::TooManyKeys),
        _ => Err(CommandError::Syntax),
    }
}

impl Options {
    fn read(call: &Call<'_>, keys: Range<usize>) -> Result<Self, CommandError> {
        let mut options = Self {
            weights: vec![1.0; keys.len()],
            aggregate: sum,
            with_scores: false,
            limit: 0,
        };
        let counts = call.command.name.ends_with("card");
        let combines = !counts && !call.command.name.contains("diff");
        let mut at = keys.end;
        while at < call.args.len() {
            let more = call.args.len() - at - 1;
            if combines && call.arg_is(at, "weights") && more >= keys.len() {
                for weight in &mut options.weights {
                    at += 1;
                    *weight = double::parse(call.arg(at))
                        .ok_or_else(|| CommandError::other("weight value is not a float"))?;
                }
            } else if combines && call.arg_is(at, "aggregate") {
                at += 1;
                options.aggregate = match &call.arg(at).to_ascii_lowercase()[..] {
                    b"sum" => sum,
                    b"min" => f64::min,
                    b"max" => f64::max,
                    _ => return Err(CommandError::Syntax),
                };
            } else if !counts && !call.command.is_write() && call.arg_is(at, "withscores") {
                options.with_scores = true;
            } else if counts && call.arg_is(at, "limit") && more > 0 {
                at += 1;
                options.limit = call.at_least(at, 0, "LIMIT can't be negative")?;
            } else {
                return Err(CommandError::Syntax);
            }
            at += 1;
        }
        Ok(options)
    }
}

/// The members of the first input that all others have too.
fn intersection<'a>(
    inputs: &'a [Input<'a>],
    aggregate: Aggregate,
    hashing: &'a Hashing,
) -> impl Iterator<Item = (&'a [u8], f64)> {
    let (first, weight) = inputs[0];
    first.iter().filter_map(move |(member, score)| {
        let add = |total, (set, weight): &Input<'_>| {
            Some(aggregate(total, set.score(member, hashing)? * weight))
        };
        Some((
            member,
            inputs[1..]
                .iter()
                .try_fold(zero_if_nan(score * weight), add)?,
        ))
    })
}

/// Removes the members of `other`, by walking the smaller of the two.
fn subtract(result: &mut Collection, other: &Collection, hashing: &Hashing) {
    if other.len() <= result.len() {
        return other
            .iter()
            .for_each(|(member, _)| result.apply(Edit::Remove(member), hashing));
    }
    for position in (0..result.len()).rev() {
        if other.score(result.get(position).0, hashing).is_some() {
            let member = result.get(position).0.to_vec();
            result.apply(Edit::Remove(&member), hashing);
        }
    }
}

pub(super) fn combine(call: &mut Call<'_>) -> Done {
    let (name, kind, keys) = (call.command.name, call.kind(), input_keys(call)?);
    let addrs: Vec<_> = keys
        .clone()
        .map(|at| call.keyspace.read(&call.key(at)))
        .collect();
    if addrs
        .iter()
        .flatten()
        .any(|addr| ![Kind::Set, kind].contains(&call.entry(*addr).kind()))
    {
        return Err(CommandError::WrongType.into());
    }
    let Options {
        weights,
        aggregate,
        with_scores,
        limit,
    } = Options::read(call, keys)?;
    call.keyspace.free_garbage_for(&addrs);
    let (empty, hashing) = (Collection::new(Kind::Set), call.keyspace.hashing());
    let sets = addrs
        .iter()
        .map(|addr| addr.map_or(&empty, |addr| call.keyspace.collection(addr)));
    let mut inputs: Vec<Input<'_>> = sets.zip(weights).collect();
    let subtracted = if name.contains("diff") {
        inputs.split_off(1)
    } else {
        Vec::new()
    };
    inputs.sort_by_key(|(set, _)| set.len());
    if name.ends_with("card") {
        let common = intersection(&inputs, aggregate, hashing);
        call.reply.integer(
            common
                .take(if limit == 0 { usize::MAX } else { limit })
                .count() as i64,
        );
        return Ok(());
    }
    let mut result = Collection::new(kind);
    let mut add = |member: &[u8], score: f64| {
        let score = result
            .score(member, hashing)
            .map_or(score, |total| aggregate(total, score));
        result.apply(Edit::Add(member, score), hashing);
        (result.bytes() <= call.keyspace.max_result_bytes())
            .then_some(())
            .ok_or(WriteError::OutOfMemory)
    };
    if name.contains("inter") {
        intersection(&inputs, aggregate, hashing)
            .try_for_each(|(member, score)| add(member, score))?;
    } else {
        for (set, weight) in inputs {
            set.iter()
                .try_for_each(|(member, score)| add(member, zero_if_nan(score * weight)))?;
        }
    }
    subtracted
        .iter()
        .for_each(|(other, _)| subtract(&mut result, other, hashing));
    match result.as_sorted() {
        _ if call.command.is_write() => return call.store_result(result),
        Some(sorted) => reply_members(
            &mut call.reply,
            sorted.len(),
            sorted.at_ranks(0..sorted.len()),
            with_scores,
        ),
        None => reply_set(&mut call.reply, &result),
    }
    Ok(())
}
