//! Commands for keys of any type: deletion, type, expiry and renaming.

use bytes::Bytes;
use quorate_resp::Request;
use quorate_resp::options::{ExpireCondition, TimeUnit};

use super::call::{Call, get_page, integer, item, members, pairs, step, text, total};
use super::executor::Executor;
use super::failure::{Failure, Result};
use crate::api::{DataType, Item, MAX_VALUE_BYTES, Operation};
use crate::replica::KeyAccess;

/// The elements that `RENAME` reads at a time.
const COPY_PAGE: usize = 1000;

/// `DEL key [key ...]` and `UNLINK`
pub fn del(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    call.count(total(
        &executor
            .keyspace
            .run_all(call.for_each_key(&Operation::Delete))?,
    ))
}

/// `EXISTS key [key ...]` and `TOUCH`
pub fn exists(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    call.count(total(
        &executor
            .keyspace
            .run_all(call.for_each_key(&Operation::Describe))?,
    ))
}

/// The internal command `KEYVERSION key`, whose reply changes when the key does.
pub fn version(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    executor.keyspace.key_version(call)
}

/// `TYPE key`
pub fn type_of(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.reply
        .simple(key.describe()?.map_or("none", |it| type_name(it.data_type)));
    Ok(())
}

pub fn invalid_expiry(call: &Call<'_>) -> Failure {
    format!("ERR invalid expire time in '{}' command", call.name).into()
}

/// `EXPIRE key time [NX | XX | GT | LT]`, `PEXPIRE`, `EXPIREAT` and `PEXPIREAT`
pub fn expire(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let condition = ExpireCondition::parse(call.args)?;
    let at_ms = TimeUnit::of_command(call.name).to_unix_ms(integer(&call.args[2])?, call.now_ms);
    let at_ms = at_ms
        .ok_or_else(|| invalid_expiry(call))?
        .max(0)
        .unsigned_abs();
    if let Some(condition) = condition {
        let current = key.describe()?.and_then(|it| it.expires_at_ms);
        if condition.refuses(current, at_ms) {
            return call.count(0);
        }
    }
    let is_past = at_ms <= call.now_ms.unsigned_abs();
    call.count(key.count(if is_past {
        Operation::Delete
    } else {
        Operation::Expire(Some(at_ms))
    })?)
}

/// `PERSIST key`
pub fn persist(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(key.count(Operation::Expire(None))?)
}

/// `TTL`, `PTTL`, `EXPIRETIME` and `PEXPIRETIME`, each with a key
pub fn ttl(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let unit = TimeUnit::of_command(call.name);
    call.reply
        .integer(match key.describe()?.map(|it| it.expires_at_ms) {
            None => -2,
            Some(None) => -1,
            Some(Some(at_ms)) => unit.amount(at_ms, call.now_ms),
        });
    Ok(())
}

/// `RENAME source destination` and `RENAMENX`. They copy the value, and then delete the source.
pub fn rename(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let (args, replaces) = (call.args, call.name == "rename");
    let (source, target) = (&args[1], &args[2]);
    let run = |executor: &mut Executor<'_>, key, operation| {
        executor
            .keyspace
            .run_all(vec![call.command(key, vec![step(operation)])])
    };
    let mut page = item(run(executor, source, get_page(None, COPY_PAGE))?.pop())?;
    let expires_at_ms = page
        .as_ref()
        .ok_or("ERR no such key")?
        .description
        .expires_at_ms;
    let moves =
        source != target && (replaces || total(&run(executor, target, Operation::Describe)?) == 0);
    if moves {
        let mut is_first = true;
        while let Some(mut found) = page.take() {
            if executor.keyspace.is_full() {
                return Err(Failure::NotLocal);
            }
            let next = found.next.take();
            let requests = copy_requests(found, source, target)?;
            if std::mem::take(&mut is_first) {
                run(executor, target, Operation::Delete)?;
            }
            for request in &requests {
                executor.invoke(request)?;
            }
            if next.is_some() {
                page = item(run(executor, source, get_page(next, COPY_PAGE))?.pop())?;
            }
        }
        run(executor, target, Operation::Expire(expires_at_ms))?;
        run(executor, source, Operation::Delete)?;
    }
    if replaces {
        call.ok()
    } else {
        call.count(moves.into())
    }
}

/// The commands that add one page of a value to another key.
fn copy_requests(page: Item, source: &[u8], target: &[u8]) -> Result<Vec<Request>> {
    let data_type = page.description.data_type;
    let each = |page, words: fn((Bytes, Bytes)) -> Vec<Bytes>| -> Result<Vec<_>> {
        Ok(pairs(Some(page), data_type)?
            .into_iter()
            .map(words)
            .collect())
    };
    let (name, elements) = match data_type {
        DataType::OrMap => ("hset", each(page, |(field, value)| vec![field, value])?),
        DataType::SortedSet => ("zadd", each(page, |(member, score)| vec![score, member])?),
        DataType::List => ("rpush", each(page, |(_, value)| vec![value])?),
        DataType::HyperLogLog => ("pfmerge", vec![vec![Bytes::copy_from_slice(source)]]),
        DataType::OrSet => (
            "sadd",
            members(Some(page))?
                .into_iter()
                .map(|it| vec![it])
                .collect(),
        ),
        DataType::LwwRegister | DataType::PnCounter => ("set", vec![vec![text(page)?]]),
        _ => return Err(format!("ERR a key of type {data_type} cannot be renamed").into()),
    };
    let mut requests: Vec<Request> = Vec::new();
    for words in elements {
        let open = requests.pop_if(|it| it.size() < MAX_VALUE_BYTES);
        let mut request = open.unwrap_or_else(|| Request::of([name.as_bytes(), target]));
        words.iter().for_each(|word| request.push(word));
        requests.push(request);
    }
    Ok(requests)
}

/// The Redis type whose commands read this type. Redis has none for the siblings of an MV register.
pub fn type_name(data_type: DataType) -> &'static str {
    match data_type {
        DataType::GCounter
        | DataType::PnCounter
        | DataType::LwwRegister
        | DataType::MaxRegister
        | DataType::MinRegister
        | DataType::JsonRegister => "string",
        DataType::MvRegister | DataType::HyperLogLog | DataType::List => data_type.into(),
        DataType::GSet | DataType::TwoPhaseSet | DataType::OrSet => "set",
        DataType::OrMap => "hash",
        DataType::SortedSet => "zset",
    }
}
