//! Reads the current state of one shard of the source, as an ordinary client.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use quorate_cache_formats::file::KeyValue;
use quorate_cache_formats::{RdbError, Value, payload};
use quorate_resp::Request;

use super::connection::{Connection, Reply};
use super::progress::key_name;
use super::rewrite::command;
use super::snapshot::MAX_VALUE_MEMORY;
use super::stale_keys::{Key, ReadWindow};

/// How many keys one [`dump`] should read.
pub(super) const DUMP_KEYS: usize = 64;

fn offset_in(info: &Reply) -> Result<u64> {
    info.field("master_repl_offset")
        .context("the source reports no replication offset")
}

pub(super) async fn offset(source: &mut Connection) -> Result<u64> {
    offset_in(&source.call("INFO replication").await?)
}

/// Reads keys. A missing one is `None`.
pub(super) async fn dump(
    source: &mut Connection,
    keys: &[Key],
) -> Result<(Vec<Option<KeyValue>>, ReadWindow)> {
    let info = Request::of(["INFO", "replication"]);
    source.push(0, &info);
    for (database, key) in keys {
        source.push(*database, &command("DUMP", key, &[]));
        // Redis 6 has no PEXPIRETIME.
        source.push(*database, &Request::of(["TIME"]));
        source.push(*database, &command("PTTL", key, &[]));
    }
    source.push(0, &info);
    let replies = source.flush().await?.into_iter().map(Reply::checked);
    let replies = replies.collect::<Result<Vec<_>>>()?;
    let window = ReadWindow {
        before: offset_in(&replies[0])?,
        after: offset_in(&replies[replies.len() - 1])?,
    };
    let entries = keys
        .iter()
        .zip(replies[1..].as_chunks().0)
        .map(|(key, replies)| {
            decode(key, replies).with_context(|| format!("cannot read {}", key_name(key.0, &key.1)))
        });
    Ok((entries.collect::<Result<_>>()?, window))
}

fn decode((database, key): &Key, [dump, time, ttl]: &[Reply; 3]) -> Result<Option<KeyValue>> {
    let ttl: i64 = ttl.number()?;
    if *dump == Reply::Null || ttl == -2 {
        return Ok(None);
    }
    let [seconds, micros] = time.items() else {
        bail!("invalid reply to TIME");
    };
    let now = u64::from(seconds.number::<u32>()?) * 1000 + micros.number::<u64>()? / 1000;
    let value = match payload::decode(dump.bytes(), MAX_VALUE_MEMORY) {
        Err(error @ RdbError::UnknownType(_)) => Value::Unsupported(error.to_string()),
        value => value?,
    };
    Ok(Some(KeyValue {
        database: *database,
        key: key.clone(),
        expires_at_ms: u64::try_from(ttl).ok().map(|ttl| now + ttl),
        value,
    }))
}

/// Up to about `count` distinct keys, from all databases.
pub(super) async fn random_keys(source: &mut Connection, count: u64) -> Result<Vec<Key>> {
    let info = source.call("INFO keyspace").await?;
    let number = |line: &str| line.strip_prefix("db")?.split_once(':')?.0.parse().ok();
    let databases: Vec<u64> = info.text().lines().filter_map(number).collect();
    let mut keys = BTreeSet::new();
    for &database in &databases {
        for _ in 0..count.div_ceil(databases.len() as u64) {
            source.push(database, &Request::of(["RANDOMKEY"]));
        }
        for reply in source.flush().await? {
            if let Reply::Scalar(key) = reply.checked()? {
                keys.insert((database, key));
            }
        }
    }
    Ok(keys.into_iter().collect())
}
