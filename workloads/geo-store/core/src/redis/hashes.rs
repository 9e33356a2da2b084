//! Hash commands. A hash is an OR-map whose fields are strings or counters.

use bytes::Bytes;

use super::call::{Call, get_string, increment_by, integer, pairs, set_string, string, total};
use super::failure::{Failure, Result, too_large};
use crate::api::{DataType, Error, Operation, Step};
use crate::replica::{KeyAccess, ReplicaError};

/// `HSET key field value [field value ...]` and `HMSET`
pub fn hset(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let args = call.args;
    if !args.len().is_multiple_of(2) {
        return Err(Failure::arity(&args[0]));
    }
    // The delete replaces a counter, and tells whether the field existed.
    let replace = |at: usize| {
        [Operation::Delete, set_string(&args[at + 1])].map(|it| on_field(&args[at], it))
    };
    let steps: Vec<_> = (2..args.len()).step_by(2).flat_map(replace).collect();
    let existing = total(&key.steps(&steps)?);
    if call.name == "hset" {
        call.count(steps.len() / 2 - existing)
    } else {
        call.ok()
    }
}

/// `HSETNX key field value`
pub fn hsetnx(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let steps = [
        Operation::Require { exists: false },
        set_string(&call.args[3]),
    ]
    .map(|it| on_field(&call.args[2], it));
    call.count(key.steps_if(&steps)?.is_some().into())
}

/// `HGET key field` and `HMGET key field [field ...]`
pub fn hget(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let outcomes = key.steps(&on_fields(call, &get_string()))?;
    if call.name == "hmget" {
        call.reply.array(outcomes.len());
    }
    outcomes
        .into_iter()
        .try_for_each(|it| call.optional(string(Some(it))?.as_deref()))
}

/// `HDEL key field [field ...]`
pub fn hdel(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(total(&key.steps(&on_fields(call, &Operation::Delete))?))
}

/// `HEXISTS key field`
pub fn hexists(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(total(&key.steps(&on_fields(call, &Operation::Describe))?))
}

/// `HLEN key`
pub fn hlen(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(key.count(Operation::Count(DataType::OrMap))?)
}

/// `HINCRBY key field amount`
pub fn hincrby(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    match key.steps(&[on_field(
        &call.args[2],
        increment_by(integer(&call.args[3])?),
    )]) {
        Err(ReplicaError::Request(Error::NotAnInteger)) => {
            Err("ERR hash value is not an integer".into())
        }
        result => call.counter(result?.pop()),
    }
}

/// `HKEYS key`
pub fn hkeys(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let hash = key.collections();
    call.strings(&hash.field_names()?.ok_or_else(|| too_large("HSCAN"))?)
}

/// `HGETALL key` and `HVALS key`
pub fn read_all(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let page = key.page(None, usize::MAX)?;
    if page.as_ref().is_some_and(|it| it.next.is_some()) {
        return Err(too_large("HSCAN"));
    }
    let fields = pairs(page, DataType::OrMap)?;
    if call.name == "hgetall" {
        call.reply.map(fields.len());
    } else {
        call.reply.array(fields.len());
    }
    for (name, value) in &fields {
        if call.name == "hgetall" {
            call.reply.bulk(name);
        }
        call.reply.bulk(value);
    }
    Ok(())
}

/// The operation for each field that follows the key.
fn on_fields(call: &Call<'_>, operation: &Operation) -> Vec<Step> {
    call.args
        .from(2)
        .iter()
        .map(|field| on_field(field, operation.clone()))
        .collect()
}

fn on_field(field: &[u8], operation: Operation) -> Step {
    Step {
        path: vec![Bytes::copy_from_slice(field)],
        operation,
    }
}
