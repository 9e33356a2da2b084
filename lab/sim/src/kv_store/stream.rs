//! A table with a stream: its writers, its shard splits and a consumer. They make the requests that
//! the DynamoDB API makes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use fastrand::Rng;
use quorate_kv_store_core::api::{
    ABSENT, Batch, Error, Item, Operation, Page, ReadLevel, Request, Response,
};
use quorate_kv_store_core::changelog::{self, Changelog, Position};
use quorate_kv_store_core::keys::{Class, dynamodb};

use super::stream_history::{StreamHistory, WriteId};
use crate::counters::Counters;

/// Shard `n` splits into `2n` and `2n + 1`, by the next bit of the item's number.
const ROOT: u32 = 1;
const ITEMS: u8 = 8;

#[derive(Default)]
pub(super) struct StreamedTable {
    history: StreamHistory,
    /// The shard whose seal is sent but not acknowledged.
    splitting: Option<u32>,
    closed: BTreeSet<u32>,
    /// The consumer's position in each shard.
    positions: BTreeMap<u32, Position>,
    /// The shards that the consumer has read to their end.
    finished: BTreeSet<u32>,
}

/// What a client waits for.
pub(super) enum Step {
    Read(BTreeSet<u8>),
    Write(WriteId),
    Split(u32),
    Barrier(u32),
    Poll {
        shard: u32,
        after: Position,
        is_final: bool,
    },
    /// Stands for retention: it deletes consumed records, so that their ranges merge.
    Trim,
}

/// Whether the key is checked here, and not by the oracle.
pub(super) fn owns(key: &[u8]) -> bool {
    Class::of(key) == Some(Class::DynamoDb)
}

fn log(shard: u32) -> Changelog {
    Changelog::new(0, shard)
}

fn item_key(item: u8) -> Bytes {
    Class::DynamoDb.key(&[dynamodb::DATA, item])
}

/// Low numbers are hot, so that their writes overlap.
fn draw_item(rng: &mut Rng) -> u8 {
    rng.u8(..ITEMS) >> rng.u8(..4)
}

fn write_of(item: &Item) -> WriteId {
    serde_json::from_slice(&item.value).expect("an item has a write's ID")
}

fn batch(operations: Vec<Operation>) -> Request {
    Request::Batch(Batch {
        operations,
        ..Batch::default()
    })
}

impl StreamedTable {
    pub fn begin(&mut self, rng: &mut Rng) -> (Step, Request) {
        let item = rng.u8(..ITEMS);
        let open = shard_of(item, &self.closed);
        if open < ITEMS.into() && rng.u8(..20) == 0 {
            self.splitting.get_or_insert(open);
        }
        if let Some(shard) = self.splitting.filter(|_| rng.bool()) {
            let definition =
                Operation::put(Class::DynamoDb.key(&[dynamodb::CATALOG]), Bytes::new());
            return (
                Step::Split(shard),
                batch(vec![log(shard).seal(None), definition]),
            );
        }
        if rng.u8(..3) > 0 {
            let items: BTreeSet<_> = (0..rng.u8(1..=3)).map(|_| draw_item(rng)).collect();
            let keys = items.iter().copied().map(item_key).collect();
            return (Step::Read(items), Request::GetMany(keys));
        }
        let shard = shard_of(item, &self.finished);
        if self.closed.contains(&shard) {
            return (
                Step::Barrier(shard),
                Request::Scan(log(shard).barrier(), ReadLevel::Strong),
            );
        }
        self.poll(shard, false, rng)
    }

    /// Returns the client's next request, if it has one.
    pub fn on_result(
        &mut self,
        step: Step,
        result: Result<Response, Error>,
        rng: &mut Rng,
        counters: &mut Counters,
    ) -> Option<(Step, Request)> {
        match (step, result) {
            (Step::Read(items), Ok(Response::Items(found))) => {
                return Some(self.write(items, found));
            }
            (_, Err(Error::Unknown(_))) => {}
            (Step::Write(id), result) => self.history.on_outcome(id, result.is_ok()),
            (Step::Split(shard), Ok(_)) => {
                self.splitting.take_if(|it| *it == shard);
                self.closed.insert(shard);
            }
            (Step::Barrier(shard), Ok(Response::Page(page))) if page.resume.is_none() => {
                return Some(self.poll(shard, true, rng));
            }
            // Of concurrent polls, only the first to return counts.
            (
                Step::Poll {
                    shard,
                    after,
                    is_final,
                },
                Ok(Response::Page(page)),
            ) if after == self.position(shard) => {
                let entries = page
                    .items
                    .iter()
                    .filter(|it| !changelog::is_in_tail(&it.key));
                let deletes: Vec<_> = entries
                    .map(|it| Operation::delete(it.key.clone()))
                    .collect();
                if self.consume(shard, page, counters) && is_final {
                    counters.add_if("shards read to their end", self.finished.insert(shard));
                }
                return (!deletes.is_empty()).then(|| (Step::Trim, batch(deletes)));
            }
            _ => {}
        }
        None
    }

    /// Lets the consumer read the rest from the converged store, and checks the history.
    pub fn check(&mut self, stored: &BTreeMap<Bytes, Item>, counters: &mut Counters) {
        for shard in ROOT..2 * u32::from(ITEMS) {
            if !self.finished.contains(&shard) {
                let scan = log(shard).scan(Some(self.position(shard)), u32::MAX, u32::MAX);
                let items = stored
                    .range(scan.start..scan.end)
                    .map(|it| it.1.clone())
                    .collect();
                self.consume(
                    shard,
                    Page {
                        items,
                        resume: None,
                    },
                    counters,
                );
            }
        }
        let items =
            (0..ITEMS).filter_map(|item| Some((item, write_of(stored.get(&item_key(item))?))));
        self.history.check(&items.collect());
    }

    fn write(&mut self, items: BTreeSet<u8>, found: Vec<Option<Item>>) -> (Step, Request) {
        let id = self.history.on_write(items.clone());
        // Some writers have not yet heard of the latest split.
        let mut closed = self.closed.clone();
        if id.is_multiple_of(8) {
            closed.pop_last();
        }
        let mut operations = Vec::new();
        for (item, old) in items.into_iter().zip(found) {
            let record = format!("[{item},{},{id}]", old.as_ref().map_or(0, write_of));
            operations.push(log(shard_of(item, &closed)).append(&[item], record.into(), None));
            // The padding makes ranges split between the items and their logs.
            let put = Operation::put(item_key(item), format!("{id:<120}").into());
            operations.push(put.when(old.map_or(ABSENT, |old| old.version)));
        }
        (Step::Write(id), batch(operations))
    }

    fn position(&self, shard: u32) -> Position {
        self.positions.get(&shard).copied().unwrap_or(0)
    }

    fn poll(&self, shard: u32, is_final: bool, rng: &mut Rng) -> (Step, Request) {
        let after = self.position(shard);
        let scan = log(shard).scan(Some(after), rng.u32(1..20), rng.u32(1..2000));
        (
            Step::Poll {
                shard,
                after,
                is_final,
            },
            Request::Scan(scan, ReadLevel::Strong),
        )
    }

    /// Returns whether the page ends at the shard's head.
    fn consume(&mut self, shard: u32, page: Page, counters: &mut Counters) -> bool {
        let after = self.position(shard);
        let Ok(page) = Changelog::read(Some(after), page) else {
            panic!("stream: shard {shard} has a gap after {after}");
        };
        for (_, record) in page.entries {
            let (item, old, new) = serde_json::from_slice(&record).expect("a record is JSON");
            self.history.on_record(item, old, new);
            counters.add("stream records");
        }
        self.positions
            .extend(page.after.map(|after| (shard, after)));
        page.is_at_head
    }
}

/// The first shard in an item's lineage that is not among `passed`.
fn shard_of(item: u8, passed: &BTreeSet<u32>) -> u32 {
    let mut shard = ROOT;
    while passed.contains(&shard) {
        shard = 2 * shard + u32::from((item >> shard.ilog2()) & 1);
    }
    shard
}
