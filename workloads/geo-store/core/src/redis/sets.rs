//! Set commands. A new set is an OR-set, in which an add wins over a concurrent remove.

use bytes::Bytes;

use super::call::{Call, members, step};
use super::failure::{Result, UNEXPECTED, too_large};
use super::keys::type_name;
use crate::api::{DataType, Operation, Outcome};
use crate::database::stored_key;
use crate::replica::KeyAccess;
use crate::ring::hash;

/// How many more members than it removes `SPOP` chooses from.
const POP_CANDIDATES: usize = 64;

/// `SADD key member [member ...]` and `SREM key member [member ...]`
pub fn update(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let elements = elements(call);
    let operation = if call.name == "sadd" {
        Operation::Add {
            data_type: None,
            elements,
        }
    } else {
        Operation::Remove(elements)
    };
    call.count(key.count(operation)?)
}

/// `SPOP key [count]`. A set has no index by rank, so it picks at random from a window of members.
/// The window goes round the set, so that no member starves.
pub fn pop(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let count = call.pop_count()?;
    let window = count.saturating_add(POP_CANDIDATES);
    let key_hash = hash(&stored_key(call.database, &call.args[1]));
    let after = call.shared.pop_positions.take(key_hash);
    let mut page = key.page(after.clone(), window)?;
    let mut chosen = Vec::new();
    if after.is_some() && page.as_ref().is_some_and(|it| it.next.is_none()) {
        chosen = members(page)?;
        page = key.page(None, window.saturating_sub(chosen.len()))?;
    }
    let next = page.as_mut().and_then(|it| it.next.take());
    chosen.extend(members(page)?);
    let seed = call.now_ms as u128 ^ (call.shared.stopwatch)().as_nanos();
    chosen.sort_by_cached_key(|it| (hash(&[&seed.to_le_bytes(), &it[..]].concat()), it.clone()));
    chosen.dedup();
    if let Some(next) = next {
        if chosen.len() < count {
            return Err(too_large("a smaller count"));
        }
        call.shared.pop_positions.put(key_hash, next);
    }
    chosen.truncate(count);
    if call.args.len() == 2 {
        call.optional(chosen.first().map(|it| &it[..]))?;
    } else {
        call.reply.set(chosen.len());
        chosen.iter().for_each(|member| call.reply.bulk(member));
    }
    key.count(Operation::Remove(chosen)).map(drop)
}

/// `SCARD key`
pub fn scard(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let found = key
        .describe()?
        .map(|it| it.data_type)
        .filter(|it| type_name(*it) == "set");
    call.count(key.count(Operation::Count(found.unwrap_or(DataType::OrSet)))?)
}

/// `SMEMBERS key`
pub fn smembers(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let page = key.page(None, usize::MAX)?;
    if page.as_ref().is_some_and(|it| it.next.is_some()) {
        return Err(too_large("SSCAN"));
    }
    let members = members(page)?;
    call.reply.set(members.len());
    members.iter().for_each(|member| call.reply.bulk(member));
    Ok(())
}

/// `SISMEMBER key member` and `SMISMEMBER key member [member ...]`
pub fn contains(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let Some(Outcome::Flags(flags)) = key
        .steps(&[step(Operation::Contains(elements(call)))])?
        .pop()
    else {
        return Err(UNEXPECTED.into());
    };
    if call.name == "smismember" {
        call.reply.array(flags.len());
    }
    flags.into_iter().try_for_each(|it| call.count(it.into()))
}

fn elements(call: &Call<'_>) -> Vec<Bytes> {
    call.args
        .from(2)
        .iter()
        .map(Bytes::copy_from_slice)
        .collect()
}
