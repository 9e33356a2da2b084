//! `PFADD`, `PFCOUNT` and `PFMERGE`. A HyperLogLog is a string.

use std::borrow::Cow;

use super::{Call, Done, Stop};
use crate::hyperloglog::{CACHED_COUNT, EMPTY, HEADER_BYTES, HyperLogLog, Registers};
use crate::memory::Kind;

pub(super) fn pfadd(call: &mut Call<'_>) -> Done {
    let found = call.lookup(&call.key(1), Kind::String)?;
    let mut sketch = HyperLogLog::open(found.map_or(EMPTY, |addr| call.entry(addr).value()))?;
    call.args
        .from(2)
        .iter()
        .try_for_each(|element| sketch.add(element))?;
    if let (Some(addr), Cow::Borrowed(_)) = (found, &sketch.0) {
        call.keyspace.touch(addr);
        call.reply.integer(0);
        return Ok(());
    }
    let new = sketch.0.into_owned();
    call.reply.integer(1);
    store(call, &new)
}

pub(super) fn pfcount(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let single = call
        .lookup(&key, Kind::String)?
        .filter(|_| call.args.len() == 2);
    if let Some(addr) = single
        && let Some(count) = HyperLogLog::open(call.entry(addr).value())?.cached_count()
    {
        call.keyspace.read(&key);
        call.reply.integer(count);
        return Ok(());
    }
    let count = union(call)?.count();
    // In a cluster, caching the count would make this read wait for the replicas.
    if let Some(addr) = single.filter(|_| !call.in_cluster) {
        // The count is right even if it cannot be cached.
        call.keyspace.without_events(|keyspace| {
            _ = keyspace.splice(&key, addr, CACHED_COUNT, &count.to_le_bytes())
        });
    }
    call.reply.integer(count);
    Ok(())
}

pub(super) fn pfmerge(call: &mut Call<'_>) -> Done {
    let merged = union(call)?.encode();
    call.keyspace.events.name = Some("pfadd");
    call.reply.ok();
    store(call, &merged)
}

fn union(call: &mut Call<'_>) -> Result<Registers, Stop> {
    let mut registers = Registers::default();
    for at in 1..call.args.len() {
        if let Some(addr) = call.read(&call.key(at), Kind::String)? {
            registers.merge(&HyperLogLog::open(call.entry(addr).value())?)?;
        }
    }
    Ok(registers)
}

/// Replaces the first key's value. Replicas get only the header and the part that differs.
fn store(call: &mut Call<'_>, new: &[u8]) -> Done {
    const STEP: usize = 64;
    let key = call.key(1);
    call.keyspace.check_growth(0, new.len())?;
    let Some(addr) = call.keyspace.lookup(&key) else {
        call.keyspace.set(&key, new, None)?;
        return Ok(());
    };
    let (old, is_same) = (
        call.entry(addr).value(),
        |(a, b): &(&[u8; STEP], &[u8; STEP])| a == b,
    );
    let heads = old[HEADER_BYTES..]
        .as_chunks()
        .0
        .iter()
        .zip(new[HEADER_BYTES..].as_chunks().0);
    let start = HEADER_BYTES + STEP * heads.take_while(is_same).count();
    let tails = old[start..]
        .as_rchunks()
        .1
        .iter()
        .rev()
        .zip(new[start..].as_rchunks().1.iter().rev());
    let tail = STEP * tails.take_while(is_same).count();
    let replaced = start..old.len() - tail;
    let addr = call
        .keyspace
        .splice(&key, addr, replaced, &new[start..new.len() - tail])?;
    let addr = call
        .keyspace
        .splice(&key, addr, 0..HEADER_BYTES, &new[..HEADER_BYTES])?;
    call.keyspace.touch(addr);
    Ok(())
}
