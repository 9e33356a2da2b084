//! `DUMP` and `RESTORE`. The payload is the value, its type, a format version and a CRC-32C. Redis cannot read it.

use super::{Call, CommandError, Done};
use crate::Millis;
use crate::collection::Collection;
use crate::memory::fields::{fields, write_name, write_value};
use crate::memory::{EntryLayout, Kind};

const VERSION: u8 = 1;

/// A hash without its deleted fields, and without any malformed tail.
fn live_fields(hash: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    for field in fields(hash) {
        write_name(&mut out, field.name);
        write_value(&mut out, field.value);
    }
    out
}

fn is_valid_hash(hash: &[u8]) -> bool {
    let mut names = std::collections::BTreeSet::new();
    !hash.is_empty()
        && fields(hash).all(|field| names.insert(field.name))
        && live_fields(hash) == hash
}

pub(super) fn dump(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    call.reserve_copy(&key, Collection::encoded_bytes)?;
    let Some(addr) = call.keyspace.read(&key) else {
        call.reply.null();
        return Ok(());
    };
    let entry = call.keyspace.entry(addr);
    let mut payload = match entry.kind() {
        Kind::String => entry.value().to_vec(),
        Kind::Hash => live_fields(entry.value()),
        _ => call.keyspace.collection(addr).encode(),
    };
    let kind = match entry.kind() {
        Kind::HashTable => Kind::Hash,
        kind => kind,
    };
    payload.extend([kind.bits(), VERSION]);
    payload.extend(crc32c::crc32c(&payload).to_le_bytes());
    call.reply.bulk(&payload);
    Ok(())
}

fn open(payload: &[u8]) -> Option<(Kind, &[u8])> {
    let (body, checksum) = payload.split_last_chunk()?;
    match body {
        [value @ .., kind, VERSION] if crc32c::crc32c(body).to_le_bytes() == *checksum => {
            let kind = Kind::from_bits(*kind)
                .filter(|kind| !matches!(kind, Kind::HashTable | Kind::Demoted))?;
            Some((kind, value))
        }
        _ => None,
    }
}

pub(super) fn restore(call: &mut Call<'_>) -> Done {
    let (mut replaces, mut base) = (false, call.keyspace.now);
    for at in 4..call.args.len() {
        match call.choice(at, ["replace", "absttl"])? {
            false => replaces = true,
            true => base = 0,
        }
    }
    let key = call.key(1);
    let old = call.keyspace.lookup_metadata(&key);
    if old.is_some() && !replaces {
        return Err(CommandError::BusyKey.into());
    }
    let ttl = call.at_least(2, 0, "Invalid TTL value, must be >= 0")? as Millis;
    let expires = (ttl > 0).then_some(base + ttl);
    let (kind, value) = open(call.arg(3))
        .ok_or_else(|| CommandError::other("DUMP payload version or checksum are wrong"))?;
    let malformed = || CommandError::other("Bad data format, or too large for the free memory");
    if expires.is_some_and(|at| at <= call.keyspace.now) {
        old.into_iter().for_each(|addr| call.keyspace.delete(addr));
    } else if kind.is_collection() {
        let collection = Collection::decode(
            kind,
            value,
            call.keyspace.hashing(),
            call.keyspace.max_result_bytes(),
        );
        let collection = collection.filter(|it| it.len() > 0).ok_or_else(malformed)?;
        call.keyspace
            .check_collection_size(collection.encoded_bytes())?;
        call.keyspace.put_collection(&key, collection, expires)?;
    } else if kind == Kind::Hash && !is_valid_hash(value) {
        return Err(malformed().into());
    } else {
        if kind == Kind::Hash {
            call.keyspace.check_collection_limit(0, value.len())?;
        }
        let layout = EntryLayout {
            kind,
            database: key.database,
            key: key.name.len(),
            value: value.len(),
            expires,
        };
        call.keyspace
            .put(&key, layout, |to| to.copy_from_slice(value))?;
    }
    call.reply.ok();
    Ok(())
}
