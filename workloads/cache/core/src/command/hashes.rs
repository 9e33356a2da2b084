//! Hashes: fields and their values under one key.

use quorate_resp::{Decimal, Version, integer};

use super::keys::Scan;
use super::{Call, Refusal, Stop, glob, numbers};
use crate::memory::Kind;
use crate::memory::fields::{Field, fields, fields_from};

type Done = Result<(), Stop>;

/// HSET and HMSET.
pub(super) fn hset(call: &mut Call<'_>) -> Done {
    if call.args.len() % 2 == 1 {
        return Err(Refusal::Arity(call.command.name).into());
    }
    let key = call.key(1);
    let mut hash = call.look(&key, Kind::Hash)?;
    let mut new = 0;
    for at in (2..call.args.len()).step_by(2) {
        let (is_new, place) = call
            .space
            .set_field(&key, hash, call.word(at), call.word(at + 1))?;
        hash = Some(place);
        new += i64::from(is_new);
    }
    match call.command.name {
        "hset" => call.reply.integer(new),
        _ => call.reply.ok(),
    }
    Ok(())
}

pub(super) fn hsetnx(call: &mut Call<'_>) -> Done {
    let (key, name) = (call.key(1), call.word(2));
    let hash = call.look(&key, Kind::Hash)?;
    let is_there = hash.is_some_and(|place| call.space.field(&key, place, name).is_some());
    if !is_there {
        call.space.set_field(&key, hash, name, call.word(3))?;
    }
    call.reply.integer((!is_there).into());
    Ok(())
}

pub(super) fn hget(call: &mut Call<'_>) -> Done {
    let (key, name) = (call.key(1), call.word(2));
    let hash = call.read(&key, Kind::Hash)?;
    match hash.and_then(|place| call.space.field(&key, place, name)) {
        Some(field) => call.reply.bulk(field.value),
        None => call.reply.null(),
    }
    Ok(())
}

pub(super) fn hmget(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let hash = call.read(&key, Kind::Hash)?;
    call.reply.array(call.args.len() - 2);
    for name in call.args.from(2).iter() {
        match hash.and_then(|place| call.space.field(&key, place, name)) {
            Some(field) => call.reply.bulk(field.value),
            None => call.reply.null(),
        }
    }
    Ok(())
}

pub(super) fn hdel(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let mut hash = call.look(&key, Kind::Hash)?;
    let mut deleted = 0;
    for name in call.args.from(2).iter() {
        let Some(place) = hash else {
            break;
        };
        let (was_there, rest) = call.space.delete_field(&key, place, name)?;
        hash = rest;
        deleted += i64::from(was_there);
    }
    call.reply.integer(deleted);
    Ok(())
}

pub(super) fn hlen(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let hash = call.read(&key, Kind::Hash)?;
    let length = hash.map_or(0, |place| call.space.count_fields(&key, place));
    call.reply.integer(length as i64);
    Ok(())
}

/// HEXISTS and HSTRLEN.
pub(super) fn hstrlen(call: &mut Call<'_>) -> Done {
    let (key, name) = (call.key(1), call.word(2));
    let hash = call.read(&key, Kind::Hash)?;
    let field = hash.and_then(|place| call.space.field(&key, place, name));
    let told = match call.command.name {
        "hexists" => field.is_some().into(),
        _ => field.map_or(0, |field| field.value.len() as i64),
    };
    call.reply.integer(told);
    Ok(())
}

/// HKEYS, HVALS and HGETALL.
pub(super) fn hgetall(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), Kind::Hash)?;
    let hash = found.map_or(&b""[..], |place| call.space.entry(place).value());
    let length = fields(hash).count();
    let name = call.command.name;
    match name {
        "hgetall" => call.reply.map(length),
        _ => call.reply.array(length),
    }
    for field in fields(hash) {
        if name != "hvals" {
            call.reply.bulk(field.name);
        }
        if name != "hkeys" {
            call.reply.bulk(field.value);
        }
    }
    Ok(())
}

pub(super) fn hincrby(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let (name, by) = (call.word(2), call.integer(3)?);
    let hash = call.look(&key, Kind::Hash)?;
    let field = hash.and_then(|place| call.space.field(&key, place, name));
    let old = match field {
        Some(field) => integer(field.value).ok_or(Refusal::HashNotInteger)?,
        None => 0,
    };
    let new = old.checked_add(by).ok_or(Refusal::Overflow)?;
    call.space
        .set_field(&key, hash, name, Decimal::of(new).bytes())?;
    call.reply.integer(new);
    Ok(())
}

pub(super) fn hincrbyfloat(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let (name, by) = (call.word(2), call.word(3));
    if numbers::float(by).is_some_and(f64::is_infinite) {
        return Err(Refusal::other("value is NaN or Infinity").into());
    }
    let hash = call.look(&key, Kind::Hash)?;
    let field = hash.and_then(|place| call.space.field(&key, place, name));
    let new = numbers::sum(
        field.map_or(b"0", |field| field.value),
        by,
        Refusal::HashNotFloat,
    )?;
    call.space.set_field(&key, hash, name, new.as_bytes())?;
    call.reply.bulk(new.as_bytes());
    Ok(())
}

/// Fields that may be told with repetitions: what a client asks for is not bounded by what there is.
const MOST_REPEATED: i64 = 1 << 20;

/// One field, or `count` different ones, or, if it is negative, so many of which some may be the same.
pub(super) fn hrandfield(call: &mut Call<'_>) -> Done {
    let count = (call.args.len() > 2).then(|| call.integer(2)).transpose()?;
    let with_values = match call.args.len() {
        4 if call.says(3, "withvalues") => true,
        4.. => return Err(Refusal::Syntax.into()),
        _ => false,
    };
    if count.is_some_and(|count| count < -MOST_REPEATED) {
        return Err(Refusal::other("value is out of range").into());
    }
    let found = call.read(&call.key(1), Kind::Hash)?;
    let hash = found.map_or(&b""[..], |place| call.space.entry(place).value());
    let mut starts: Vec<u32> = fields(hash).map(|field| field.all.start as u32).collect();
    let field = |start: u32| fields_from(hash, start as usize).next();
    let Some(count) = count else {
        match call.random.choice(starts).and_then(field) {
            Some(field) => call.reply.bulk(field.name),
            None => call.reply.null(),
        }
        return Ok(());
    };
    let told = match usize::try_from(count) {
        Ok(count) => count.min(starts.len()),
        Err(_) if starts.is_empty() => 0,
        Err(_) => count.unsigned_abs() as usize,
    };
    let in_pairs = with_values && call.reply.version == Version::Resp3;
    let words = if with_values && !in_pairs { 2 } else { 1 };
    call.reply.array(words * told);
    for turn in 0..told {
        // Where none may be told twice, those that were stand at the beginning.
        let first = if count < 0 { 0 } else { turn };
        let chosen = call.random.usize(first..starts.len());
        starts.swap(first, chosen);
        let Some(field) = field(starts[first]) else {
            continue;
        };
        if in_pairs {
            call.reply.array(2);
        }
        call.reply.bulk(field.name);
        if with_values {
            call.reply.bulk(field.value);
        }
    }
    Ok(())
}

/// Fields that are told at once, whatever COUNT says: a small hash is told whole, as Redis does.
const AT_ONCE: usize = 512;

/// A large hash is told in parts by the hashes of its fields, so that what stays is told whatever comes and goes.
pub(super) fn hscan(call: &mut Call<'_>) -> Done {
    let scan = Scan::read(call, 2)?;
    let key = call.key(1);
    let found = call.read(&key, Kind::Hash)?;
    let length = found.map_or(0, |place| call.space.count_fields(&key, place));
    let hash = found.map_or(&b""[..], |place| call.space.entry(place).value());
    let parts = (length / scan.count.max(AT_ONCE))
        .max(1)
        .next_power_of_two()
        .min(1 << 30);
    let start = scan.cursor.number();
    let end = start.saturating_add((1 << 32) / parts as u64);
    let is_in = |field: &Field<'_>| {
        let is_in = parts == 1 && start == 0
            || (start..end).contains(&(call.space.key(0, field.name).hash >> 32));
        is_in
            && scan
                .pattern
                .is_none_or(|pattern| glob::matches(pattern, field.name))
    };
    let told = fields(hash).filter(is_in);
    call.reply.array(2);
    call.reply.text(if end < 1 << 32 { end } else { 0 });
    call.reply.array(2 * told.clone().count());
    for field in told {
        call.reply.bulk(field.name);
        call.reply.bulk(field.value);
    }
    Ok(())
}
