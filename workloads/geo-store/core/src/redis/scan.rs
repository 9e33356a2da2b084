//! Commands that go through keys or elements in pages.

use bytes::Bytes;
use quorate_resp::glob;
use quorate_resp::options::Scan;

use super::call::{Call, members, pairs, step};
use super::executor::{Executor, Mode};
use super::failure::{Failure, Result, SYNTAX, UNEXPECTED, check_reply_size};
use super::keys::type_name;
use crate::api::{Command, DataType, MAX_NAME_BYTES, Operation, Outcome};
use crate::database;
use crate::replica::{KeyAccess, cursor_bucket, cursor_generation};

/// The most keys or elements that one request to the state machine asks for. `COUNT` is only a hint.
const MAX_COUNT: usize = 1000;
/// Each partition moves once. More restarts mean that the members have not all moved it yet.
const MAX_RESTARTS: usize = 256;
const INVALID_CURSOR: &str = "ERR invalid cursor";

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`. The cursor is valid on every member.
pub fn scan(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let options = Scan::parse(call.name, call.args)?;
    let pattern = check_pattern(options.pattern.unwrap_or(b"*"))?;
    let count = options.count.min(MAX_COUNT);
    let mut cursor = u32::try_from(options.cursor)
        .ok()
        .filter(|it| cursor_bucket(*it) <= u16::MAX.into())
        .ok_or(INVALID_CURSOR)?;
    let (mut found, mut seen) = (Vec::new(), 0);
    loop {
        for (key, data_type) in key_page(executor, &mut cursor, count - seen)? {
            seen += 1;
            if options
                .type_name
                .is_none_or(|it| it.eq_ignore_ascii_case(type_name(data_type).as_bytes()))
            {
                found.extend(matching(call, pattern, &key));
            }
        }
        if cursor == 0 || seen >= count {
            return reply_page(call, cursor.into(), &found);
        }
    }
}

/// `KEYS pattern`
pub fn keys(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let pattern = check_pattern(&call.args[1])?;
    let (found, _) = fold_pages(executor, |(found, bytes): &mut (Vec<_>, usize), _, keys| {
        let names = keys.iter().filter_map(|key| matching(call, pattern, key));
        found.extend(names.inspect(|name| *bytes += name.len() + size_of::<Bytes>()));
        check_reply_size(*bytes)
            .map_err(|_| "ERR too many keys match for one reply; use SCAN".into())
    })?;
    call.strings(&found)
}

/// `DBSIZE`. It lists all keys, because this member may hold only some of them.
pub fn dbsize(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let count = fold_pages(executor, |count: &mut usize, _, keys| {
        *count += keys
            .iter()
            .filter(|key| database::split(key).0 == call.database)
            .count();
        Ok(())
    })?;
    call.count(count)
}

/// `FLUSHDB [SYNC | ASYNC]` and `FLUSHALL`. They delete the keys that this region has, one by one.
pub fn flush(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    if call
        .args
        .get(1)
        .is_some_and(|it| !matches!(&it.to_ascii_lowercase()[..], b"sync" | b"async"))
    {
        return Err(SYNTAX.into());
    }
    let databases = if call.name == "flushall" {
        0..=database::COUNT - 1
    } else {
        call.database..=call.database
    };
    fold_pages(executor, |(): &mut (), executor, keys| {
        let keys = keys
            .into_iter()
            .filter(|key| databases.contains(&database::split(key).0));
        let deletes = keys.map(|key| Command::Key {
            key,
            steps: vec![step(Operation::Delete)],
        });
        executor.keyspace.run_all(deletes.collect()).map(drop)
    })?;
    call.ok()
}

/// `SSCAN key cursor [MATCH pattern] [COUNT count]`, `HSCAN` and `ZSCAN`. Pages are large, so most
/// scans need no cursor.
pub fn collection(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let options = Scan::parse(call.name, call.args)?;
    let pattern = check_pattern(options.pattern.unwrap_or(b"*"))?;
    let cursors = &call.shared.cursors;
    let after = match options.cursor {
        0 => None,
        cursor => Some(cursors.get(cursor).ok_or(
            "ERR invalid cursor: it has expired or its replica has changed; start again at 0",
        )?),
    };
    let page = key.page(after, MAX_COUNT)?;
    let cursor = page
        .as_ref()
        .and_then(|it| it.next.as_ref())
        .map_or(0, |after| cursors.insert(after));
    let is_match = |name: &Bytes| glob::matches(pattern, name);
    let found: Vec<_> = if call.name == "sscan" {
        members(page)?.into_iter().filter(is_match).collect()
    } else {
        let data_type = if call.name == "hscan" {
            DataType::OrMap
        } else {
            DataType::SortedSet
        };
        pairs(page, data_type)?
            .into_iter()
            .filter(|(name, _)| is_match(name))
            .flat_map(<[Bytes; 2]>::from)
            .collect()
    };
    reply_page(call, cursor, &found)
}

/// A stored key's name, if it is in the selected database and matches.
fn matching(call: &Call<'_>, pattern: &[u8], stored: &[u8]) -> Option<Bytes> {
    let (database, name) = database::split(stored);
    (database == call.database && glob::matches(pattern, name))
        .then(|| Bytes::copy_from_slice(name))
}

/// Visits the stored keys of all databases. That takes too long for one step of a replica.
fn fold_pages<T: Default>(
    executor: &mut Executor<'_>,
    mut visit: impl FnMut(&mut T, &mut Executor<'_>, Vec<Bytes>) -> Result,
) -> Result<T> {
    if executor.keyspace.mode() == Mode::Local {
        return Err(Failure::NotLocal);
    }
    let mut result = T::default();
    let mut cursor = 0;
    let mut restarts = 0;
    loop {
        let previous = cursor;
        let keys = key_page(executor, &mut cursor, MAX_COUNT)?;
        // After a move of keys the scan has started again, and would count them twice.
        if previous != 0 && cursor != 0 && cursor_generation(previous) != cursor_generation(cursor)
        {
            restarts += 1;
            if restarts > MAX_RESTARTS {
                return Err("TRYAGAIN keys are moving to the partitions of their hash tags".into());
            }
            result = T::default();
        }
        visit(
            &mut result,
            executor,
            keys.into_iter().map(|(key, _)| key).collect(),
        )?;
        if cursor == 0 {
            return Ok(result);
        }
    }
}

/// Reads the keys at the cursor, and advances it.
fn key_page(
    executor: &mut Executor<'_>,
    cursor: &mut u32,
    limit: usize,
) -> Result<Vec<(Bytes, DataType)>> {
    let scan = Command::Scan {
        cursor: *cursor,
        limit,
    };
    let Some(Outcome::Keys { keys, cursor: next }) = executor.keyspace.run_all(vec![scan])?.pop()
    else {
        return Err(UNEXPECTED.into());
    };
    *cursor = next;
    Ok(keys)
}

fn reply_page(call: &mut Call<'_>, cursor: u64, found: &[Bytes]) -> Result {
    call.reply.array(2);
    call.reply.text(cursor);
    call.strings(found)
}

/// Limits a pattern, because matching takes time in proportion to its length times the key's.
fn check_pattern(pattern: &[u8]) -> Result<&[u8]> {
    if pattern.len() > MAX_NAME_BYTES {
        return Err(format!("ERR a pattern may have at most {MAX_NAME_BYTES} bytes").into());
    }
    Ok(pattern)
}
