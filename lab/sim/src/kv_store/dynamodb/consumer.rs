//! The stream's consumer. It checks each record against the changes that have committed.

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;
use serde_json::{Value as Json, json};

use super::executor::CallResult;
use super::items::{ITEMS, Row, TABLE, item_of};
use crate::counters::Counters;

/// Shard `n` splits into `2n` and `2n + 1`.
pub type ShardNumber = u32;
const ROOT: ShardNumber = 1;

/// A committed change that the consumer has not read.
#[derive(Debug)]
struct Unread {
    shard: ShardNumber,
    images: [Option<Row>; 2],
    /// Whether a trim has run since it committed.
    is_trimmable: bool,
    /// Whether the consumer has started at the shard's oldest record since that trim began.
    may_be_skipped: bool,
}

#[derive(Default)]
struct Shard {
    id: String,
    iterator: Option<String>,
    /// The last record's sequence number. `None` while the consumer is at the trim horizon.
    checkpoint: Option<String>,
    /// The `EndingSequenceNumber`, once it has been returned.
    end: Option<String>,
    is_busy: bool,
    is_finished: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    List,
    Describe,
    GetIterator(ShardNumber),
    GetRecords(ShardNumber),
}

#[derive(Default)]
pub struct Consumer {
    pub arn: Option<String>,
    shards: BTreeMap<ShardNumber, Shard>,
    /// By item, in commit order.
    unread: [VecDeque<Unread>; ITEMS],
    /// The number of calls in progress that may delete records.
    trims: usize,
}

fn text(json: &Json) -> Option<String> {
    json.as_str().map(str::to_owned)
}

fn elements(json: &Json) -> &[Json] {
    json.as_array().expect("it is a list")
}

impl Consumer {
    /// Expects the record of a change that has just committed.
    pub fn on_append(&mut self, item: usize, shard: ShardNumber, images: [Option<Row>; 2]) {
        let is_closed = |it: &Shard| it.is_finished || it.end.is_some();
        assert!(
            !self.shards.get(&shard).is_some_and(is_closed),
            "stream: shard {shard} gets {images:?} after its end was returned"
        );
        self.unread[item].push_back(Unread {
            shard,
            images,
            is_trimmable: self.trims > 0,
            may_be_skipped: false,
        });
    }

    pub fn begin_trim(&mut self) {
        self.trims += 1;
        for record in self.unread.iter_mut().flatten() {
            record.is_trimmable = true;
        }
    }

    pub fn end_trim(&mut self) {
        self.trims -= 1;
    }

    /// The shard of each record that the consumer must still get.
    pub fn backlog(&self) -> impl Iterator<Item = ShardNumber> {
        let records = self.unread.iter().flatten();
        records.filter(|it| !it.may_be_skipped).map(|it| it.shard)
    }

    /// The next call, with its operation and body. `None` if the chosen shard is being read.
    pub fn next_call(&mut self, rng: &mut Rng) -> Option<(Step, &'static str, Json)> {
        let Some(arn) = &self.arn else {
            return Some((Step::List, "ListStreams", json!({ "TableName": TABLE })));
        };
        let known = self.shards.iter().filter(|(_, it)| !it.is_finished);
        let candidates = Vec::from_iter(self.backlog().chain(known.map(|(number, _)| *number)));
        let wanted = rng.choice(candidates).unwrap_or(ROOT);
        // A parent is finished before its children.
        let mut lineage = (0..=wanted.ilog2()).rev().map(|depth| wanted >> depth);
        let number = lineage.find(|it| self.shards.get(it).is_none_or(|it| !it.is_finished));
        let shard = number.and_then(|it| Some((it, self.shards.get_mut(&it)?)));
        let Some((number, shard)) = shard.filter(|_| rng.u8(..16) > 0) else {
            return Some((
                Step::Describe,
                "DescribeStream",
                json!({ "StreamArn": arn }),
            ));
        };
        if std::mem::replace(&mut shard.is_busy, true) {
            return None;
        }
        if let Some(iterator) = &shard.iterator {
            let body = json!({ "ShardIterator": iterator, "Limit": rng.u32(1..30) });
            return Some((Step::GetRecords(number), "GetRecords", body));
        }
        let mut body =
            json!({ "StreamArn": arn, "ShardId": shard.id, "ShardIteratorType": "TRIM_HORIZON" });
        if let Some(checkpoint) = &shard.checkpoint {
            body["ShardIteratorType"] = "AFTER_SEQUENCE_NUMBER".into();
            body["SequenceNumber"] = checkpoint.as_str().into();
        }
        Some((Step::GetIterator(number), "GetShardIterator", body))
    }

    pub fn on_result(&mut self, step: Step, result: &CallResult, counters: &mut Counters) {
        if let Step::GetIterator(number) | Step::GetRecords(number) = step {
            self.shard(number).is_busy = false;
        }
        match (step, result) {
            (Step::List, Ok(body)) => self.arn = text(&body["Streams"][0]["StreamArn"]),
            (Step::Describe, Ok(body)) => {
                for shard in elements(&body["StreamDescription"]["Shards"]) {
                    self.on_description(shard);
                }
            }
            (Step::GetIterator(number), Ok(body)) => {
                self.shard(number).iterator = text(&body["ShardIterator"]);
            }
            (Step::GetRecords(number), Ok(body)) => self.on_page(number, body, counters),
            (Step::GetIterator(number) | Step::GetRecords(number), Err(error)) => {
                self.shard(number).iterator = None;
                if error.starts_with("TrimmedDataAccessException") {
                    let mut unread = self.unread.iter().flatten();
                    assert!(
                        unread.any(|it| it.shard == number && it.is_trimmable),
                        "stream: shard {number} has a gap that no trim explains"
                    );
                    self.shard(number).checkpoint = None;
                    counters.add("consumers overtaken by a trim");
                }
            }
            (Step::List | Step::Describe, Err(_)) => {}
        }
    }

    fn shard(&mut self, number: ShardNumber) -> &mut Shard {
        self.shards.entry(number).or_default()
    }

    fn on_description(&mut self, description: &Json) {
        let id = text(&description["ShardId"]).expect("a shard has an ID");
        let (_, digits) = id.rsplit_once('-').expect("an ID ends with a number");
        let number = ShardNumber::from_str_radix(digits, 16).expect("the number is hexadecimal");
        let shard = self.shard(number);
        shard.id = id;
        if let Some(end) = text(&description["SequenceNumberRange"]["EndingSequenceNumber"]) {
            let first = shard.end.get_or_insert(end.clone());
            assert_eq!(*first, end, "stream: the end of shard {number} moves");
        }
    }

    fn on_page(&mut self, number: ShardNumber, page: &Json, counters: &mut Counters) {
        if self.shard(number).checkpoint.is_none() {
            for record in self.unread.iter_mut().flatten() {
                record.may_be_skipped |= record.shard == number && record.is_trimmable;
            }
        }
        for record in elements(&page["Records"]) {
            self.on_record(number, &record["dynamodb"]);
            counters.add("stream records");
        }
        let shard = self.shard(number);
        shard.iterator = text(&page["NextShardIterator"]);
        if shard.iterator.is_none() {
            shard.is_finished = true;
            assert!(
                self.backlog().all(|it| it != number),
                "stream: shard {number} ends before some of {:?}",
                self.unread
            );
            counters.add("shards read to their end");
        }
    }

    fn on_record(&mut self, number: ShardNumber, record: &Json) {
        let item = item_of(&record["Keys"]);
        let images = ["OldImage", "NewImage"].map(|name| Row::parse(&record[name]));
        let unread = &mut self.unread[item];
        while (unread.front()).is_some_and(|it| it.may_be_skipped && it.images != images) {
            unread.pop_front();
        }
        let next = unread.pop_front();
        assert!(
            next.as_ref().is_some_and(|it| it.images == images),
            "stream: item {item} has the record {images:?}, but its next change is {next:?}"
        );
        let shard = self.shard(number);
        let sequence_number = text(&record["SequenceNumber"]);
        assert!(
            sequence_number > shard.checkpoint
                && (shard.end.is_none() || sequence_number <= shard.end),
            "stream: {sequence_number:?} follows {:?} in a shard that ends at {:?}",
            shard.checkpoint,
            shard.end
        );
        shard.checkpoint = sequence_number;
    }
}
