//! String and counter commands. A string is an LWW register, and an incremented key is a PN-counter.

use bytes::Bytes;
use quorate_resp::double;
use quorate_resp::options::{SetOptions, TimeUnit};

use super::call::{Call, get_string, increment_by, integer, set_string, step, string};
use super::executor::Executor;
use super::failure::{Failure, Result};
use super::keys::invalid_expiry;
use crate::api::{DataType, Operation, Outcome, Step};
use crate::replica::{Decimal, KeyAccess};

const NOT_A_FLOAT: &str = "ERR value is not a valid float";

fn read(key: &mut dyn KeyAccess) -> Result<Option<Bytes>> {
    string(key.steps(&[step(get_string())])?.pop())
}

/// `GET key`
pub fn get(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.optional(read(key)?.as_deref())
}

/// `STRLEN key`
pub fn strlen(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(read(key)?.map_or(0, |it| it.len()))
}

/// `MGET key [key ...]`
pub fn mget(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let outcomes = executor
        .keyspace
        .run_all(call.for_each_key(&get_string()))?;
    call.reply.array(outcomes.len());
    outcomes
        .into_iter()
        .try_for_each(|it| call.optional(string(Some(it)).ok().flatten().as_deref()))
}

/// `GETDEL key`
pub fn getdel(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let outcomes = key.steps(&[step(get_string()), step(Operation::Delete)])?;
    call.optional(string(outcomes.into_iter().next())?.as_deref())
}

/// `GETEX key [EX seconds | PX milliseconds | EXAT time | PXAT time | PERSIST]`
pub fn getex(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let options = parse_options(call)?;
    get(key, call)?;
    if options.persists || options.expires_at_ms.is_some() {
        key.count(Operation::Expire(options.expires_at_ms))?;
    }
    Ok(())
}

/// `GETSET key value`
pub fn getset(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let options = SetOptions {
        returns_old: true,
        ..SetOptions::default()
    };
    set_with(options, key, call)
}

/// `SET key value [NX | XX] [GET] [EX seconds | PX milliseconds | EXAT time | PXAT time | KEEPTTL]`
pub fn set(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    if call.args.len() == 3 && key.try_set(&call.args[2]).is_some() {
        return call.ok();
    }
    set_with(parse_options(call)?, key, call)
}

/// `SETEX key seconds value` and `PSETEX key milliseconds value`
pub fn setex(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let unit = TimeUnit::of_command(call.name);
    let options = SetOptions {
        expires_at_ms: Some(expiry(call, unit, &call.args[2])?),
        ..SetOptions::default()
    };
    key.steps(&set_steps(&options, &call.args[3]))?;
    call.ok()
}

/// `SETNX key value`
pub fn setnx(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let options = SetOptions {
        must_exist: Some(false),
        ..SetOptions::default()
    };
    call.count(
        key.steps_if(&set_steps(&options, &call.args[2]))?
            .is_some()
            .into(),
    )
}

/// `MSET key value [key value ...]`
pub fn mset(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let args = call.args;
    if args.len().is_multiple_of(2) {
        return Err(Failure::arity(&args[0]));
    }
    let command =
        |at: usize| call.command(&args[at], set_steps(&SetOptions::default(), &args[at + 1]));
    executor
        .keyspace
        .run_all((1..args.len()).step_by(2).map(command).collect())?;
    call.ok()
}

/// `INCR key`, `DECR key`, `INCRBY key amount` and `DECRBY key amount`
pub fn increment(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let sign = if call.name.starts_with('d') { -1 } else { 1 };
    let by = call
        .args
        .get(2)
        .map_or(Ok(1), integer)?
        .checked_mul(sign)
        .ok_or("ERR decrement would overflow")?;
    call.counter(match key.try_increment(by) {
        Some(value) => Some(Outcome::Counter(value)),
        None => key.steps(&[step(increment_by(by))])?.pop(),
    })
}

/// `INCRBYFLOAT key amount` and `HINCRBYFLOAT key field amount`
pub fn increment_float(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let last = call.args.len() - 1;
    let by = double::parse(&call.args[last]).ok_or(NOT_A_FLOAT)?;
    let path: Vec<_> = (2..last)
        .map(|at| Bytes::copy_from_slice(&call.args[at]))
        .collect();
    let error = if path.is_empty() {
        NOT_A_FLOAT
    } else {
        "ERR hash value is not a float"
    };
    let old = string(
        key.steps(&[Step {
            path: path.clone(),
            operation: get_string(),
        }])?
        .pop(),
    )?;
    let old = old.as_deref().unwrap_or(b"0");
    let rounded = decimal_sum(double::parse(old).ok_or(error)?, by);
    if !rounded.is_finite() {
        return Err("ERR increment would produce NaN or Infinity".into());
    }
    let exact = Decimal::parse(old)
        .zip(Decimal::parse(&call.args[last]))
        .and_then(|(old, by)| old.checked_add(by));
    let new = exact.map_or_else(|| rounded.to_string(), |it| it.to_string());
    key.collections().increment_to(&path, &new)?;
    call.reply.text(new);
    Ok(())
}

/// Rounds a sum to its terms' decimal places, for terms that are not [`Decimal`]s.
fn decimal_sum(a: f64, b: f64) -> f64 {
    let places = |term: f64| {
        term.to_string()
            .split_once('.')
            .map_or(0, |(_, it)| it.len())
    };
    let rounded = format!("{:.*}", places(a).max(places(b)), a + b);
    // Adding zero turns -0 into 0.
    rounded.parse::<f64>().expect("a formatted number parses") + 0.0
}

/// The time of an option such as `EX`, whose amount must be positive.
fn expiry(call: &Call<'_>, unit: TimeUnit, amount: &[u8]) -> Result<u64> {
    let amount = integer(amount)?;
    let at_ms = unit.to_unix_ms(amount, call.now_ms).filter(|_| amount > 0);
    Ok(at_ms.ok_or_else(|| invalid_expiry(call))?.unsigned_abs())
}

fn parse_options(call: &Call<'_>) -> Result<SetOptions> {
    SetOptions::parse(call.name, call.args, |unit, amount| {
        expiry(call, unit, amount)
    })
}

fn set_with(mut options: SetOptions, key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let old = if options.returns_old {
        read(key)?
    } else {
        None
    };
    // Another type must be deleted, and its expiry with it.
    if options.keeps_expiry
        && let Some(found) = key
            .describe()?
            .filter(|it| it.data_type != DataType::LwwRegister)
    {
        (options.keeps_expiry, options.expires_at_ms) = (false, found.expires_at_ms);
    }
    let has_written = key.steps_if(&set_steps(&options, &call.args[2]))?.is_some();
    if has_written && !options.returns_old {
        call.ok()
    } else {
        call.optional(old.as_deref())
    }
}

/// As in Redis, the value replaces a key of any type, and its expiry.
fn set_steps(options: &SetOptions, value: &[u8]) -> Vec<Step> {
    let operations = [
        options
            .must_exist
            .map(|exists| Operation::Require { exists }),
        (!options.keeps_expiry).then_some(Operation::Delete),
        Some(set_string(value)),
        options.expires_at_ms.map(|at| Operation::Expire(Some(at))),
    ];
    operations.into_iter().flatten().map(step).collect()
}
