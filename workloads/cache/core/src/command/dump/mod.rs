//! `DUMP` and `RESTORE`, with Redis's payload format.

mod convert;
mod large;
mod legacy;

use std::borrow::Cow;

use quorate_cache_formats::{RdbError, payload};

use super::{Call, CommandError, Done, Stop};
use crate::Millis;
use crate::collection::Collection;
use crate::keyspace::{Key, Keyspace, RdbEncoder, WriteError};
use crate::memory::{EntryAddr, EntryLayout, Kind};

pub(super) fn dump(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    call.reserve_copy(&key, |it| it.encoded_bytes())?;
    match call.keyspace.read(&key) {
        None => call.reply.null(),
        Some(addr) => {
            let mut out = vec![call.keyspace.rdb_type(addr)];
            RdbEncoder::default().write(call.keyspace, addr, usize::MAX, &mut out);
            payload::append_footer(&mut out);
            call.reply.bulk(&out);
        }
    }
    Ok(())
}

#[derive(Default)]
struct RestoreOptions {
    replaces: bool,
    is_ttl_absolute: bool,
    idle_seconds: Option<u64>,
    frequency: Option<u8>,
}

impl RestoreOptions {
    fn parse(call: &Call<'_>) -> Result<Self, Stop> {
        let mut options = Self::default();
        let mut positions = 4..call.args.len();
        while let Some(at) = positions.next() {
            let mut value = || positions.next().ok_or(CommandError::Syntax);
            match &call.arg(at).to_ascii_lowercase()[..] {
                b"replace" => options.replaces = true,
                b"absttl" => options.is_ttl_absolute = true,
                b"idletime" if options.frequency.is_none() => {
                    let error = "Invalid IDLETIME value, must be >= 0";
                    options.idle_seconds = Some(call.at_least(value()?, 0, error)? as u64);
                }
                b"freq" if options.idle_seconds.is_none() => {
                    let error =
                        |_| CommandError::other("Invalid FREQ value, must be >= 0 and <= 255");
                    options.frequency = Some(call.integer(value()?)?.try_into().map_err(error)?);
                }
                _ => return Err(CommandError::Syntax.into()),
            }
        }
        Ok(options)
    }
}

enum Decoded<'a> {
    Large(Collection),
    /// In the encoding of replication.
    Encoded(Kind, Cow<'a, [u8]>),
}

fn malformed() -> Stop {
    CommandError::other("Bad data format").into()
}

pub(super) fn restore(call: &mut Call<'_>) -> Done {
    let options = RestoreOptions::parse(call)?;
    let key = call.key(1);
    if call.keyspace.lookup_metadata(&key).is_some() && !options.replaces {
        return Err(CommandError::BusyKey.into());
    }
    let ttl = call.at_least(2, 0, "Invalid TTL value, must be >= 0")? as Millis;
    let now = call.keyspace.now;
    let expires = (ttl > 0).then_some(if options.is_ttl_absolute {
        ttl
    } else {
        now + ttl
    });
    let value = match large::decode(call.keyspace, call.arg(3))? {
        Some(collection) => Decoded::Large(collection),
        None => {
            decode(call.keyspace, call.arg(3)).map(|(kind, value)| Decoded::Encoded(kind, value))?
        }
    };
    if expires.is_none_or(|at| at > now) {
        let addr = match value {
            Decoded::Large(collection) => {
                store_collection(call.keyspace, &key, collection, expires)?
            }
            Decoded::Encoded(kind, value) => store(call.keyspace, &key, kind, &value, expires)?,
        };
        if let Some(seconds) = options.idle_seconds {
            call.keyspace
                .set_idle_time(addr, seconds.saturating_mul(1000));
        }
        if let Some(frequency) = options.frequency {
            call.keyspace.raise_frequency(addr, frequency.into());
        }
    } else if let Some(old) = call.keyspace.lookup_metadata(&key) {
        call.keyspace.delete(old);
    }
    call.reply.ok();
    Ok(())
}

fn decode<'a>(keyspace: &Keyspace, bytes: &'a [u8]) -> Result<(Kind, Cow<'a, [u8]>), Stop> {
    match payload::decode(bytes, keyspace.max_result_bytes() + bytes.len()) {
        Ok(value) => {
            // A compressed string can be longer than a request may be.
            keyspace.check_growth(0, value.strings().map(Vec::len).max().unwrap_or(0))?;
            let (kind, value) = convert::to_native(value, keyspace.hashing())?;
            Ok((kind, value.into()))
        }
        Err(RdbError::Checksum) => match legacy::open(bytes) {
            Some((Kind::Hash, value)) if !legacy::is_valid_hash(value) => Err(malformed()),
            Some((kind, value)) => Ok((kind, value.into())),
            None => Err(CommandError::other("DUMP payload version or checksum are wrong").into()),
        },
        Err(RdbError::TooLarge) => Err(WriteError::OutOfMemory.into()),
        Err(_) => Err(malformed()),
    }
}

fn store_collection(
    keyspace: &mut Keyspace,
    key: &Key<'_>,
    collection: Collection,
    expires: Option<Millis>,
) -> Result<EntryAddr, Stop> {
    keyspace.check_collection_size(collection.view())?;
    Ok(keyspace.put_collection(key, collection, expires)?)
}

fn store(
    keyspace: &mut Keyspace,
    key: &Key<'_>,
    mut kind: Kind,
    value: &[u8],
    expires: Option<Millis>,
) -> Result<EntryAddr, Stop> {
    if kind == Kind::Hash {
        keyspace.check_collection_limit(0, value.len())?;
        if value.len() > keyspace.max_value_bytes {
            kind = Kind::HashTable;
        }
    }
    if kind.is_collection() {
        let collection =
            Collection::decode(kind, value, keyspace.hashing(), keyspace.max_result_bytes())
                .filter(|it| it.len() > 0)
                .ok_or_else(|| {
                    CommandError::other("Bad data format, or too large for the free memory")
                })?;
        return store_collection(keyspace, key, collection, expires);
    }
    keyspace.check_growth(0, value.len())?;
    let layout = EntryLayout {
        kind,
        database: key.database,
        key: key.name.len(),
        value: value.len(),
        expires,
    };
    Ok(keyspace.put(key, layout, |to| to.copy_from_slice(value))?)
}
