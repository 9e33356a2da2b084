//! Reads all keys of a GeoStore. It has neither `DUMP` nor `SYNC`, so each type has its command.

use anyhow::{Context, Result, bail};
use quorate_cache_formats::Value;
use quorate_cache_formats::file::KeyValue;
use quorate_net_client::redis::Reply;
use quorate_resp::{Request, double};

use crate::progress::key_name;
use crate::rewrite::command;
use crate::session::Session;
use crate::source_reads::{DUMP_KEYS, Scan};
use crate::stale_keys::Key;

const PAGE_ELEMENTS: u64 = 1000;

pub(crate) async fn read_all(
    store: &mut Session,
    databases: u64,
    mut on_key: impl FnMut(&KeyValue) -> Result<()>,
) -> Result<()> {
    for database in 0..databases {
        let mut scan = Scan::new(database);
        while let Some(page) = scan.next_page(store).await? {
            for readers in describe(store, page).await?.chunks_mut(DUMP_KEYS) {
                for reader in &*readers {
                    store.push(database, &reader.request());
                }
                for (reader, reply) in readers.iter_mut().zip(store.flush().await?) {
                    let entry = reader.complete(store, reply).await;
                    on_key(&entry.with_context(|| {
                        format!("cannot read {}", key_name(database, &reader.key.1))
                    })?)?;
                }
            }
        }
    }
    Ok(())
}

/// Returns a reader for each key that still exists.
async fn describe(store: &mut Session, keys: Vec<Key>) -> Result<Vec<ValueReader>> {
    for (database, key) in &keys {
        store.push(*database, &command("TYPE", key, &[]));
        store.push(*database, &command("PEXPIRETIME", key, &[]));
    }
    let replies = store.flush().await?.into_iter().map(Reply::checked);
    let replies = replies.collect::<Result<Vec<_>>>()?;
    let mut readers = Vec::new();
    for (key, [type_name, expiry]) in keys.into_iter().zip(replies.as_chunks().0) {
        let expiry: i64 = expiry.number()?;
        if expiry != -2 {
            readers.push(ValueReader {
                key,
                type_name: type_name.text().into(),
                expires_at_ms: expiry.try_into().ok(),
                position: 0,
                page_elements: PAGE_ELEMENTS,
            });
        }
    }
    Ok(readers)
}

/// Reads one value in pages.
struct ValueReader {
    key: Key,
    type_name: String,
    expires_at_ms: Option<u64>,
    /// A list's index, or another collection's cursor.
    position: u64,
    /// Of a list. The store limits the size of the other pages itself.
    page_elements: u64,
}

impl ValueReader {
    /// The request for the next page.
    fn request(&self) -> Request {
        let key = &self.key.1;
        let position = self.position.to_string();
        let position = position.as_bytes();
        match &*self.type_name {
            "list" => {
                let last = (self.position + self.page_elements - 1).to_string();
                command("LRANGE", key, &[position, last.as_bytes()])
            }
            "set" => command("SSCAN", key, &[position]),
            "hash" => command("HSCAN", key, &[position]),
            "zset" => command("ZSCAN", key, &[position]),
            _ => command("GET", key, &[]),
        }
    }

    /// Reads what the reply to the first request lacks.
    async fn complete(&mut self, store: &mut Session, first: Reply) -> Result<KeyValue> {
        let mut strings = Vec::new();
        let value = match first {
            // The key holds a CRDT that Redis does not have.
            Reply::Error(error) if error.starts_with("WRONGTYPE") => Value::Unsupported(error),
            first => {
                if self.add_page(first, &mut strings)? {
                    // The store keeps few cursors, and the keys before this one may have used them up.
                    self.position = 0;
                    strings.clear();
                    while self.add_page(store.request(&self.request()).await?, &mut strings)? {}
                }
                self.value(strings)?
            }
        };
        Ok(KeyValue {
            database: self.key.0,
            key: self.key.1.clone(),
            expires_at_ms: self.expires_at_ms,
            value,
        })
    }

    /// Returns whether another page follows.
    fn add_page(&mut self, reply: Reply, strings: &mut Vec<Vec<u8>>) -> Result<bool> {
        let is_list = self.type_name == "list";
        // The store refuses too large a reply with the generic code. Any other error with that code
        // recurs down to a page of one element, and is then returned.
        if is_list && reply.error_code() == Some("ERR") && self.page_elements > 1 {
            self.page_elements /= 2;
            return Ok(true);
        }
        let reply = reply.checked()?;
        let (elements, has_more) = match reply.items() {
            elements if is_list => {
                self.position += elements.len() as u64;
                (elements, elements.len() as u64 == self.page_elements)
            }
            [cursor, Reply::Array(elements)] => {
                self.position = cursor.number()?;
                (&elements[..], self.position != 0)
            }
            [] => (std::slice::from_ref(&reply), false),
            _ => bail!("invalid reply to a scan"),
        };
        strings.extend(elements.iter().map(|it| it.bytes().to_vec()));
        Ok(has_more)
    }

    fn value(&self, strings: Vec<Vec<u8>>) -> Result<Value> {
        let mut strings = strings.into_iter();
        let pairs = std::iter::from_fn(|| strings.next().zip(strings.next()));
        Ok(match &*self.type_name {
            "list" => Value::List(strings.collect()),
            "set" => Value::Set(strings.collect()),
            "hash" => Value::Hash(pairs.collect()),
            "zset" => {
                let members = pairs.map(|(member, score)| Some((member, double::parse(&score)?)));
                Value::SortedSet(members.collect::<Option<_>>().context("invalid score")?)
            }
            _ => Value::String(strings.flatten().collect()),
        })
    }
}
