//! Redis keyspace commands: `DEL`, `SCAN`, `RENAME`, `FLUSHALL`, `OBJECT` and others.

use quorate_resp::options::Scan;
use quorate_resp::{glob, integer};

use super::{Call, CommandError, Done};
use crate::config::{
    HASH_MAX_ENTRIES, HASH_MAX_VALUE, LIST_MAX_SIZE, SET_MAX_ENTRIES, SET_MAX_INTEGERS,
    SET_MAX_VALUE, ZSET_MAX_ENTRIES, ZSET_MAX_VALUE,
};
use crate::keyspace::{Cursor, DATABASES, WriteError};
use crate::memory::fields::fields;
use crate::memory::{EntryAddr, EntryLayout, Kind};

/// DEL and UNLINK.
pub(super) fn del(call: &mut Call<'_>) -> Done {
    let mut deleted = 0;
    for name in call.args.from(1).iter() {
        let key = call.key_named(name);
        // Invalidate the lease even if the key is missing: its holder may have fetched the old value.
        call.keyspace.leases.invalidate(&key);
        if let Some(addr) = call.keyspace.lookup_metadata(&key) {
            call.keyspace.delete(addr);
            deleted += 1;
        }
    }
    call.reply.integer(deleted);
    Ok(())
}

/// EXISTS and TOUCH: a key counts as often as it is named.
pub(super) fn exists(call: &mut Call<'_>) -> Done {
    let names = call.args.from(1).iter();
    let found = names
        .filter(|name| {
            let key = call.key_named(name);
            call.keyspace.tier_location(&key).is_some() || call.keyspace.read(&key).is_some()
        })
        .count();
    call.reply.integer(found as i64);
    Ok(())
}

pub(super) fn kind(call: &mut Call<'_>) -> Done {
    let found = call.keyspace.lookup_metadata(&call.key(1));
    let name = found.map_or("none", |addr| call.entry(addr).kind().name());
    call.reply.simple(name);
    Ok(())
}

/// The entries that have not expired and that match the pattern and type.
fn filter_visible(
    call: &Call<'_>,
    addrs: Vec<EntryAddr>,
    pattern: Option<&[u8]>,
    kind: Option<&[u8]>,
) -> Vec<EntryAddr> {
    let is_visible = |addr: &EntryAddr| {
        call.keyspace.progress.step();
        let entry = call.entry(*addr);
        !entry.is_expired(call.keyspace.now)
            && pattern.is_none_or(|pattern| glob::matches(pattern, entry.key()))
            && kind.is_none_or(|kind| kind.eq_ignore_ascii_case(entry.kind().name().as_bytes()))
    };
    addrs.into_iter().filter(is_visible).collect()
}

fn reply_keys(call: &mut Call<'_>, addrs: &[EntryAddr]) {
    call.reply.array(addrs.len());
    addrs
        .iter()
        .for_each(|addr| call.reply.bulk(call.keyspace.entry(*addr).key()));
}

pub(super) fn keys(call: &mut Call<'_>) -> Done {
    let (addrs, _) = call
        .keyspace
        .scan(call.session.database, Cursor::default(), usize::MAX);
    let visible = filter_visible(call, addrs, Some(call.arg(1)), None);
    reply_keys(call, &visible);
    Ok(())
}

pub(super) fn scan(call: &mut Call<'_>) -> Done {
    let scan = Scan::parse(call.command.name, call.args)?;
    let (addrs, next) = call.keyspace.scan(
        call.session.database,
        Cursor::from_number(scan.cursor),
        scan.count,
    );
    let visible = filter_visible(call, addrs, scan.pattern, scan.type_name);
    call.reply.array(2);
    call.reply.text(next.map_or(0, Cursor::number));
    reply_keys(call, &visible);
    Ok(())
}

pub(super) fn randomkey(call: &mut Call<'_>) -> Done {
    // Skip expired keys. If only those turn up, reply null.
    for _ in 0..100 {
        let Some(addr) = call
            .keyspace
            .random_entry(call.session.database, call.random)
        else {
            break;
        };
        if !call.entry(addr).is_expired(call.keyspace.now) {
            call.reply.bulk(call.keyspace.entry(addr).key());
            return Ok(());
        }
        if !call.keyspace.is_replica {
            call.keyspace.delete(addr);
        }
    }
    call.reply.null();
    Ok(())
}

pub(super) fn dbsize(call: &mut Call<'_>) -> Done {
    let length = call.keyspace.len(call.session.database);
    call.reply.integer(length as i64);
    Ok(())
}

/// Puts a copy of an entry under another key. Except for COPY, a collection is moved instead.
fn copy_to(call: &mut Call<'_>, from: EntryAddr, database: u8, name: &[u8]) -> Done {
    let entry = call.entry(from);
    if entry.kind().is_collection() {
        let (key, expires) = (call.keyspace.key(database, name), entry.expires());
        // Nothing may fail once the source is taken.
        if name.len() > EntryLayout::MAX_KEY_LEN {
            return Err(WriteError::KeyTooLong.into());
        }
        if call.keyspace.is_large(from) {
            let source = call.key(1);
            // A migration may cover only one of two slots.
            if source.slot == key.slot || !call.is_sharded {
                call.keyspace.release_transient();
                let is_move = call.command.name != "copy";
                return Ok(call.keyspace.copy_by_name(&source, &key, is_move)?);
            }
            call.keyspace
                .check_collection_size(call.keyspace.collection(from))?;
        }
        let collection = match call.command.name {
            "copy" => call.keyspace.collection(from).to_collection(),
            _ => call.keyspace.take_collection(from),
        };
        call.keyspace.release_transient();
        call.keyspace.put_collection(&key, collection, expires)?;
        return Ok(());
    }
    let layout = EntryLayout {
        database,
        key: name.len(),
        ..entry.layout()
    };
    let value = entry.value().to_vec();
    let key = call.keyspace.key(database, name);
    call.keyspace
        .put(&key, layout, |to| to.copy_from_slice(&value))?;
    Ok(())
}

/// RENAME and RENAMENX.
pub(super) fn rename(call: &mut Call<'_>) -> Done {
    let (old, new) = (call.key(1), call.key(2));
    let found = call.keyspace.lookup(&old).ok_or(CommandError::NoSuchKey)?;
    let is_kept = call.command.name == "renamenx" && call.keyspace.lookup(&new).is_some();
    if !is_kept && old.name != new.name {
        copy_to(call, found, new.database, new.name)?;
        if let Some(addr) = call.keyspace.lookup_metadata(&old) {
            call.keyspace.delete(addr);
        }
    }
    match call.command.name {
        "rename" => call.reply.ok(),
        _ => call.reply.integer((!is_kept).into()),
    }
    Ok(())
}

fn database(call: &Call<'_>, at: usize) -> Result<u8, CommandError> {
    let number = integer(call.arg(at)).ok_or(CommandError::NotInteger)?;
    let number = u8::try_from(number)
        .ok()
        .filter(|number| *number < DATABASES);
    number
        .filter(|number| *number == 0 || !call.is_sharded)
        .ok_or(CommandError::Database)
}

pub(super) fn copy(call: &mut Call<'_>) -> Done {
    let (from, name) = (call.key(1), call.arg(2));
    let (mut to, mut replaces) = (from.database, false);
    let mut at = 3;
    while at < call.args.len() {
        if call.arg_is(at, "replace") {
            replaces = true;
        } else if call.arg_is(at, "db") && at + 1 < call.args.len() {
            at += 1;
            to = database(call, at)?;
        } else {
            return Err(CommandError::Syntax.into());
        }
        at += 1;
    }
    if to == from.database && from.name == name {
        return Err(CommandError::SameObject.into());
    }
    let target = call.keyspace.key(to, name);
    call.reserve_copy(&from, |it| it.bytes())?;
    let copied = match call.keyspace.lookup(&from) {
        Some(_) if !replaces && call.keyspace.lookup(&target).is_some() => false,
        Some(addr) => {
            copy_to(call, addr, to, name)?;
            true
        }
        None => false,
    };
    call.reply.integer(copied.into());
    Ok(())
}

/// Moves a key into another database.
pub(super) fn move_key(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let to = database(call, 2)?;
    if to == key.database {
        return Err(CommandError::SameObject.into());
    }
    let target = call.keyspace.key(to, key.name);
    let found = call.keyspace.lookup(&key);
    let found = found.filter(|_| call.keyspace.lookup(&target).is_none());
    if let Some(addr) = found {
        copy_to(call, addr, to, key.name)?;
        if let Some(addr) = call.keyspace.lookup(&key) {
            call.keyspace.delete(addr);
        }
    }
    call.reply.integer(found.is_some().into());
    Ok(())
}

pub(super) fn select(call: &mut Call<'_>) -> Done {
    if call.is_sharded && call.arg(1) != b"0" {
        return Err(CommandError::other("SELECT is not allowed in cluster mode").into());
    }
    call.session.database = database(call, 1)?;
    call.reply.ok();
    Ok(())
}

pub(super) fn swapdb(call: &mut Call<'_>) -> Done {
    if call.is_sharded {
        return Err("ERR SWAPDB is not allowed in cluster mode".into());
    }
    for (at, which) in [(1, "first"), (2, "second")] {
        call.integer(at)
            .map_err(|_| CommandError::other(format!("invalid {which} DB index")))?;
    }
    let (first, second) = (database(call, 1)?, database(call, 2)?);
    call.keyspace.swap_databases(first, second);
    call.reply.ok();
    Ok(())
}

/// FLUSHDB and FLUSHALL.
pub(super) fn flush(call: &mut Call<'_>) -> Done {
    if call.args.len() > 2
        || call.args.len() == 2 && !call.arg_is(1, "async") && !call.arg_is(1, "sync")
    {
        return Err(CommandError::Syntax.into());
    }
    match call.command.name {
        // Keep the slots that are being imported: this shard does not own them yet.
        _ if call.is_sharded => call.keyspace.clear_slots(call.served),
        "flushdb" => call.keyspace.clear(call.session.database),
        _ => (0..DATABASES).for_each(|database| call.keyspace.clear(database)),
    }
    call.reply.ok();
    Ok(())
}

/// The encoding that Redis would use for this value. Some clients query it.
fn encoding(call: &Call<'_>, addr: EntryAddr) -> &'static str {
    let (kind, value, config) = (
        call.entry(addr).kind(),
        call.entry(addr).value(),
        &call.config,
    );
    let is_compact = |max_entries, fits: &dyn Fn(&[u8]) -> bool| {
        let set = call.keyspace.collection(addr);
        set.len() as i64 <= config.number(max_entries)
            && set.iter().all(|(member, _)| fits(&member))
    };
    let is_listpack = |max_entries, max_value| {
        let max_bytes = config.number(max_value);
        is_compact(max_entries, &|member| member.len() as i64 <= max_bytes)
    };
    let is_one_node = || {
        let list = call.keyspace.collection(addr);
        let (max_len, max_bytes) = match config.number(LIST_MAX_SIZE) {
            class @ ..0 => (usize::MAX, 2048 << class.unsigned_abs().min(5)),
            len => (len.max(1) as usize, 8192),
        };
        // A listpack adds at least two bytes to a string.
        let mut sizes = list.iter().scan(0, |bytes, (element, _)| {
            *bytes += element.len() + 2;
            Some(*bytes)
        });
        list.len() <= max_len && sizes.all(|bytes| bytes <= max_bytes)
    };
    let exceeds_listpack = || {
        let (entries, bytes) = (
            config.number(HASH_MAX_ENTRIES),
            config.number(HASH_MAX_VALUE),
        );
        (1..).zip(fields(value)).any(|(count, field)| {
            count > entries || field.name.len().max(field.value.len()) as i64 > bytes
        })
    };
    match kind {
        Kind::String if integer(value).is_some() => "int",
        Kind::String if value.len() <= 44 => "embstr",
        Kind::String | Kind::Demoted => "raw",
        Kind::List if is_one_node() => "listpack",
        Kind::List => "quicklist",
        Kind::Stream => "stream",
        Kind::Set if is_compact(SET_MAX_INTEGERS, &|member| integer(member).is_some()) => "intset",
        Kind::Set if is_listpack(SET_MAX_ENTRIES, SET_MAX_VALUE) => "listpack",
        Kind::Set | Kind::HashTable => "hashtable",
        Kind::SortedSet if is_listpack(ZSET_MAX_ENTRIES, ZSET_MAX_VALUE) => "listpack",
        Kind::SortedSet => "skiplist",
        Kind::Hash if exceeds_listpack() => "hashtable",
        Kind::Hash => "listpack",
    }
}

fn untracked(what: &str) -> CommandError {
    CommandError::other(format!(
        "{what} not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time \
         to adjust."
    ))
}

pub(super) fn object(call: &mut Call<'_>) -> Done {
    if call.arg_is(1, "help") && call.args.len() == 2 {
        return call.help(&[
            "ENCODING <key>",
            "    The encoding that Redis would use for the value.",
            "FREQ <key>",
            "    The key's recent access frequency, if maxmemory-policy is lfu.",
            "IDLETIME <key>",
            "    Seconds since the key was last used, to within 16, unless maxmemory-policy is lfu.",
            "REFCOUNT <key>",
            "    Always 1.",
        ]);
    }
    if call.args.len() != 3 {
        return Err(call.unknown_subcommand());
    }
    let found = call.keyspace.lookup(&call.key(2));
    let Some(addr) = found else {
        call.reply.null();
        return Ok(());
    };
    if call.arg_is(1, "encoding") {
        call.reply.bulk(encoding(call, addr).as_bytes());
    } else if call.arg_is(1, "refcount") {
        call.reply.integer(1);
    } else if call.arg_is(1, "freq") {
        let uses = call.keyspace.frequency(addr).ok_or_else(|| {
            untracked("An LFU maxmemory policy is not selected, access frequency")
        })?;
        call.reply.integer(uses as i64);
    } else if call.arg_is(1, "idletime") {
        if call.keyspace.frequency(addr).is_some() {
            return Err(untracked("An LFU maxmemory policy is selected, idle time").into());
        }
        let seconds = call.keyspace.idle_time(addr) / 1000;
        call.reply.integer(seconds as i64);
    } else {
        return Err(call.unknown_subcommand());
    }
    Ok(())
}
