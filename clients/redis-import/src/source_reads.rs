//! Reads the current state of one shard of the source, as an ordinary client.

use anyhow::{Context, Result, bail};
use quorate_cache_formats::file::KeyValue;
use quorate_cache_formats::{RdbError, Value, payload};
use quorate_net_client::redis::Reply;
use quorate_resp::Request;

use crate::progress::key_name;
use crate::rdb_file::MAX_VALUE_MEMORY;
use crate::rewrite::{command, data_bytes};
use crate::session::Session;
use crate::stale_keys::{Key, ReadWindow};

/// How many keys one [`dump`] should read.
pub(crate) const DUMP_KEYS: usize = 64;
/// The `COUNT` of a `SCAN`.
const SCAN_KEYS: usize = 1000;
/// How much data [`read_all`] aims to request at once.
const BATCH_BYTES: usize = 4 << 20;

pub(crate) fn offset_in(info: &Reply) -> Result<u64> {
    info.field("master_repl_offset")
        .context("the source reports no replication offset")
}

/// The reply to `TIME` in Unix milliseconds.
pub(crate) fn time_in(time: &Reply) -> Result<u64> {
    let [seconds, micros] = time.items() else {
        bail!("invalid reply to TIME");
    };
    Ok(u64::from(seconds.number::<u32>()?) * 1000 + u64::from(micros.number::<u32>()?) / 1000)
}

/// Reads keys. A missing one is `None`. So is the window, if the source reports no offsets.
pub(crate) async fn dump(
    source: &mut Session,
    keys: &[Key],
) -> Result<(Vec<Option<KeyValue>>, Option<ReadWindow>)> {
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
    let [before, after] = [0, replies.len() - 1].map(|at| offset_in(&replies[at]).ok());
    let window = before
        .zip(after)
        .map(|(before, after)| ReadWindow { before, after });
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
    // A clock that steps back between the two commands must not push the latest expiry out of range.
    let expires_at_ms = ttl.saturating_add_unsigned(time_in(time)?).unsigned_abs();
    let value = match payload::decode(dump.bytes(), MAX_VALUE_MEMORY) {
        Err(error @ RdbError::UnknownType(_)) => Value::Unsupported(error.to_string()),
        value => value?,
    };
    Ok(Some(KeyValue {
        database: *database,
        key: key.clone(),
        expires_at_ms: (ttl >= 0).then_some(expires_at_ms),
        value,
    }))
}

/// The databases that have keys.
async fn databases(source: &mut Session) -> Result<Vec<u64>> {
    let info = source.call("INFO keyspace").await?;
    let number = |line: &str| line.strip_prefix("db")?.split_once(':')?.0.parse().ok();
    Ok(info.text().lines().filter_map(number).collect())
}

/// Lists the keys of a database. A key may occur more than once.
pub(crate) struct Scan {
    database: u64,
    /// `None` after the last page.
    cursor: Option<u64>,
}

impl Scan {
    pub fn new(database: u64) -> Self {
        Self {
            database,
            cursor: Some(0),
        }
    }

    pub async fn next_page(&mut self, server: &mut Session) -> Result<Option<Vec<Key>>> {
        let Some(cursor) = self.cursor else {
            return Ok(None);
        };
        let words = format!("SCAN {cursor} COUNT {SCAN_KEYS}");
        server.push(self.database, &Request::of(words.split(' ')));
        let reply = server.flush().await?.remove(0);
        let reply = reply.checked().context("SCAN failed")?;
        let [cursor, Reply::Array(keys)] = reply.items() else {
            bail!("invalid reply to SCAN");
        };
        self.cursor = Some(cursor.number()?).filter(|it| *it != 0);
        let keys = keys.iter().map(|it| (self.database, it.bytes().to_vec()));
        Ok(Some(keys.collect()))
    }
}

/// Runs each command that [`read_all`] needs.
pub(crate) async fn check_permissions(source: &mut Session) -> Result<()> {
    let database = databases(source).await?.pop().unwrap_or(0);
    let page = Scan::new(database).next_page(source).await?;
    let key = page.and_then(|mut keys| keys.pop());
    dump(source, key.as_slice()).await.map(drop)
}

/// Reads every key that exists from the start to the end of the call.
pub(crate) async fn read_all(
    source: &mut Session,
    mut on_key: impl FnMut(&KeyValue) -> Result<()>,
) -> Result<()> {
    read_batches(source, async |batch| batch.iter().try_for_each(&mut on_key)).await
}

/// The same, some keys at a time.
pub(crate) async fn read_batches(
    source: &mut Session,
    mut on_batch: impl AsyncFnMut(Vec<KeyValue>) -> Result<()>,
) -> Result<()> {
    let mut batch_keys = DUMP_KEYS;
    for database in databases(source).await? {
        let mut scan = Scan::new(database);
        while let Some(mut page) = scan.next_page(source).await? {
            while !page.is_empty() {
                let keys = page.split_off(page.len().saturating_sub(batch_keys));
                let batch = Vec::from_iter(dump(source, &keys).await?.0.into_iter().flatten());
                let bytes = 1 + batch.iter().map(data_bytes).sum::<usize>();
                on_batch(batch).await?;
                // Small keys take few round trips, and large ones little memory.
                batch_keys =
                    (BATCH_BYTES * keys.len() / bytes).clamp(1, 2 * batch_keys.min(SCAN_KEYS));
            }
        }
    }
    Ok(())
}
