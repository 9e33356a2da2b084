//! The calls that clients make to the DynamoDB API, and the checks of their results.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quorate_kv_store_core::changelog::is_slot;
use quorate_kv_store_core::range::Entry;
use quorate_kv_store_dynamodb::Timing;
use serde_json::{Value as Json, json};

use super::consumer::{self, Consumer, ShardNumber};
use super::executor::CallResult;
use super::items::{Action, Change, Condition, ITEMS, Row, TABLE, WriteId, item_of_record, key};
use super::table::{Position, Table};
use crate::counters::Counters;
use crate::queue::{Time, micros};

/// Where a changelog's key has its shard: after the class, the section and the stream's ID.
const SHARD_OFFSET: usize = 2 + size_of::<u64>();
/// The age of a record that no run has, even by a wrong clock.
const NEVER_SECONDS: u64 = 7200;

/// A seed's choices for its table.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub timing: Timing,
    /// Whether `UpdateTable` adds the index or the stream, while clients write.
    pub adds_index: bool,
    pub adds_stream: bool,
    /// It is enabled only on a table that was created with its index and its stream.
    pub has_ttl: bool,
    pub projects_all: bool,
    pub has_trims: bool,
    /// How many ranges each range counts as. Shards split only in a table with many ranges.
    pub range_weight: usize,
    /// Whether clocks differ by more than the lifetimes of tokens and shard iterators.
    pub has_large_skew: bool,
}

/// What a call is for.
#[derive(Debug)]
pub enum Purpose {
    Define,
    Write(WriteId),
    Read(Vec<usize>),
    Consume(consumer::Step),
    Trim { older_than_seconds: u64 },
}

pub struct Call {
    pub purpose: Purpose,
    /// The `X-Amz-Target` header.
    pub target: String,
    pub body: Json,
}

/// A call in progress.
pub struct OpenCall {
    pub at: usize,
    pub client: usize,
    pub purpose: Purpose,
    pub since: Position,
}

pub struct Workload {
    pub settings: Settings,
    pub table: Table,
    pub consumer: Consumer,
    pub calls: BTreeMap<u64, OpenCall>,
    /// Each write that begins from this time on must have a record.
    recorded_from: Option<Time>,
    /// Whether the table was created with its index and its stream.
    may_have_ttl: bool,
}

fn call(purpose: Purpose, operation: &str, body: Json) -> Call {
    let service = match purpose {
        Purpose::Consume(_) => "DynamoDBStreams",
        Purpose::Trim { .. } => "Quorate",
        _ => "DynamoDB",
    };
    Call {
        purpose,
        target: format!("{service}_20120810.{operation}"),
        body,
    }
}

/// Low numbers are hot, so that their writes overlap.
fn draw_items(max: usize, rng: &mut Rng) -> Vec<usize> {
    let items = (0..rng.usize(1..=max)).map(|_| rng.usize(..ITEMS) >> rng.u8(..3));
    let mut items = Vec::from_iter(BTreeSet::from_iter(items));
    rng.shuffle(&mut items);
    items
}

impl Workload {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            table: Table::new(settings.timing),
            consumer: Consumer::default(),
            calls: BTreeMap::new(),
            recorded_from: None,
            may_have_ttl: false,
        }
    }

    /// Draws a client's next call, if there is one to make.
    pub fn next_call(&mut self, now: Time, wall_ms: u64, rng: &mut Rng) -> Option<Call> {
        let Some(definition) = self.table.definition else {
            return self.define();
        };
        if rng.u8(..8) == 0
            && let Some(call) = self.define()
        {
            return Some(call);
        }
        if let Some(item) = self.table.expiring_item(wall_ms)
            && rng.bool()
        {
            // The job then holds a timer that the item no longer has.
            let change = Change {
                item,
                action: Action::Put {
                    group: None,
                    expires_at_ms: None,
                },
                condition: Condition::Always,
            };
            let id = self.table.add_write(vec![change], now);
            return Some(self.write(id));
        }
        match rng.u8(..24) {
            0 if self.settings.has_trims => {
                let is_noop = rng.u8(..4) == 0;
                self.trim(if is_noop { NEVER_SECONDS } else { 0 }, &Json::Null)
            }
            1..8 if definition.has_stream => self.consume(rng),
            8..11 => Some(Self::read(draw_items(3, rng))),
            _ => {
                let changes = self.draw_changes(wall_ms, rng);
                let id = self.table.add_write(changes, now);
                Some(self.write(id))
            }
        }
    }

    pub fn consume(&mut self, rng: &mut Rng) -> Option<Call> {
        let (step, operation, body) = self.consumer.next_call(rng)?;
        Some(call(Purpose::Consume(step), operation, body))
    }

    /// Creates the table, or adds something that it lacks.
    fn define(&self) -> Option<Call> {
        if (self.calls.values()).any(|it| matches!(it.purpose, Purpose::Define)) {
            return None;
        }
        let settings = &self.settings;
        let attribute = |name| json!({ "AttributeName": name, "AttributeType": "N" });
        let hash_key = |name| json!([{ "AttributeName": name, "KeyType": "HASH" }]);
        let projection = if settings.projects_all {
            "ALL"
        } else {
            "KEYS_ONLY"
        };
        let index = json!({
            "IndexName": "groups",
            "KeySchema": hash_key("g"),
            "Projection": { "ProjectionType": projection },
        });
        let stream = json!({ "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" });
        let mut body = json!({ "TableName": TABLE });
        let operation = match self.table.definition {
            None => {
                body["BillingMode"] = "PAY_PER_REQUEST".into();
                body["KeySchema"] = hash_key("p");
                body["AttributeDefinitions"] = json!([attribute("p")]);
                if !settings.adds_index {
                    body["AttributeDefinitions"] = json!([attribute("p"), attribute("g")]);
                    body["GlobalSecondaryIndexes"] = json!([index]);
                }
                if !settings.adds_stream {
                    body["StreamSpecification"] = stream;
                }
                "CreateTable"
            }
            Some(table) if !table.has_index => {
                body["AttributeDefinitions"] = json!([attribute("g")]);
                body["GlobalSecondaryIndexUpdates"] = json!([{ "Create": index }]);
                "UpdateTable"
            }
            Some(table) if !table.has_stream => {
                body["StreamSpecification"] = stream;
                "UpdateTable"
            }
            Some(table) if !table.has_ttl && self.may_have_ttl && settings.has_ttl => {
                body["TimeToLiveSpecification"] = json!({ "AttributeName": "e", "Enabled": true });
                "UpdateTimeToLive"
            }
            Some(_) => return None,
        };
        Some(call(Purpose::Define, operation, body))
    }

    fn trim(&mut self, older_than_seconds: u64, cursor: &Json) -> Option<Call> {
        let arn = self.consumer.arn.as_ref()?;
        let mut body = json!({ "StreamArn": arn, "OlderThanSeconds": older_than_seconds });
        if !cursor.is_null() {
            body["Cursor"] = cursor.clone();
        }
        if older_than_seconds < NEVER_SECONDS {
            self.consumer.begin_trim();
        }
        Some(call(
            Purpose::Trim { older_than_seconds },
            "TrimStream",
            body,
        ))
    }

    fn read(items: Vec<usize>) -> Call {
        let get = |item: &usize| json!({ "TableName": TABLE, "Key": key(*item) });
        if let [item] = &items[..] {
            let mut body = get(item);
            body["ConsistentRead"] = true.into();
            return call(Purpose::Read(items), "GetItem", body);
        }
        let gets = Json::from_iter(items.iter().map(|item| json!({ "Get": get(item) })));
        let body = json!({ "TransactItems": gets });
        call(Purpose::Read(items), "TransactGetItems", body)
    }

    fn draw_changes(&self, wall_ms: u64, rng: &mut Rng) -> Vec<Change> {
        // Some conditions are already outdated.
        let age = usize::from(rng.u8(..4) == 0);
        let rows = self.table.rows(self.table.position().saturating_sub(age));
        let mut changes = Vec::new();
        for item in draw_items(3, rng) {
            let group = (rng.u8(..4) > 0).then(|| rng.u64(..3));
            // The cause of a deletion must be unambiguous.
            let may_delete = rows[item].is_some_and(|it| {
                it.expires_at_ms.is_none() && !self.table.deleters.contains_key(&(item, it.write))
            });
            let action = match rng.u8(..8) {
                0 if may_delete => Action::Delete,
                1 | 2 if !changes.is_empty() => Action::Check,
                3 | 4 => Action::Put {
                    group,
                    expires_at_ms: (self.settings.has_ttl && rng.bool())
                        .then(|| wall_ms + rng.u64(..200)),
                },
                _ => Action::Update { group },
            };
            let is_conditional =
                matches!(action, Action::Delete | Action::Check) || rng.u8(..3) == 0;
            let condition = match rows[item] {
                _ if !is_conditional => Condition::Always,
                Some(row) => Condition::WrittenBy(row.write),
                None => Condition::Absent,
            };
            changes.push(Change {
                item,
                action,
                condition,
            });
        }
        changes
    }

    fn write(&mut self, id: WriteId) -> Call {
        let write = self.table.write(id);
        write.calls += 1;
        if let [change] = write.changes[..] {
            let (name, mut body) = change.to_json(id);
            body["ReturnValues"] = "ALL_OLD".into();
            return call(Purpose::Write(id), &format!("{name}Item"), body);
        }
        let changes = write
            .changes
            .iter()
            .map(|it| Json::from_iter([it.to_json(id)]));
        let body = json!({
            "TransactItems": Json::from_iter(changes),
            "ClientRequestToken": id.to_string(),
        });
        call(Purpose::Write(id), "TransactWriteItems", body)
    }

    /// Sends a transaction again with its token, as an SDK does that has given up waiting.
    pub fn retry(&mut self, rng: &mut Rng) -> Option<Call> {
        let mut latest = self.table.writes.iter().rev().take(rng.usize(1..8));
        let (&id, _) = latest.rfind(|(_, it)| it.changes.len() > 1)?;
        (!self.settings.has_large_skew).then(|| self.write(id))
    }

    /// Checks a result, and returns the call that continues this one.
    pub fn on_result(
        &mut self,
        open: OpenCall,
        result: &CallResult,
        counters: &mut Counters,
    ) -> Option<Call> {
        match (open.purpose, result) {
            (Purpose::Write(id), _) => self.on_write_result(id, open.since, result, counters),
            (Purpose::Read(items), Ok(body)) => {
                let row = |index| match body.get("Responses") {
                    Some(responses) => Row::parse(&responses[index]["Item"]),
                    None => Row::parse(&body["Item"]),
                };
                let found = items
                    .iter()
                    .enumerate()
                    .map(|(index, item)| (*item, row(index)));
                self.table.check_read(&Vec::from_iter(found), open.since);
                counters.add("DynamoDB reads");
            }
            (Purpose::Consume(step), _) => self.consumer.on_result(step, result, counters),
            (Purpose::Trim { older_than_seconds }, _) => {
                if older_than_seconds < NEVER_SECONDS {
                    self.consumer.end_trim();
                }
                let body = result.as_ref().ok()?;
                counters.add_if("trims of a stream", body["DeletedRecords"] != 0);
                if !body["Cursor"].is_null() {
                    return self.trim(older_than_seconds, &body["Cursor"]);
                }
            }
            (Purpose::Define, _) | (Purpose::Read(_), Err(_)) => {}
        }
        None
    }

    /// Whether a call may get this error from a healthy cluster.
    pub fn is_expected(&self, purpose: &Purpose, error: &str) -> bool {
        let (code, _) = error.split_once(':').expect("an error has a code");
        match (purpose, code) {
            // An earlier call with an unknown outcome has made the change.
            (Purpose::Define, "ResourceInUseException") => true,
            (Purpose::Define, _) => error.contains("already") || error.contains("Duplicate index"),
            (Purpose::Write(_), _) => is_failed_condition(error),
            (Purpose::Consume(_), "TrimmedDataAccessException") => true,
            (Purpose::Consume(_), "ExpiredIteratorException") => self.settings.has_large_skew,
            _ => false,
        }
    }

    fn on_write_result(
        &mut self,
        id: WriteId,
        since: Position,
        result: &CallResult,
        counters: &mut Counters,
    ) {
        match result {
            Ok(body) => {
                let (before, was_slow) = self.table.on_success(id);
                let write = &self.table.writes[&id];
                if let [change] = write.changes[..] {
                    let (returned, old) = (Row::parse(&body["Attributes"]), before[change.item]);
                    assert_eq!(returned, old, "DynamoDB result: the old item of write {id}");
                }
                counters.add("DynamoDB writes");
                counters.add_if("DynamoDB transactions retried", write.calls > 1);
                counters.add_if("DynamoDB writes slower than a backfill's delay", was_slow);
            }
            Err(error) if error.starts_with("InternalServerError") => {
                counters.add("DynamoDB writes with an unknown outcome");
            }
            Err(error) => {
                self.table.on_refusal(id);
                if is_failed_condition(error) {
                    self.table.check_failed_condition(id, since);
                    counters.add("DynamoDB conditions that failed");
                }
            }
        }
    }

    /// Follows a commit, and checks that it appends one record for each item that it changes.
    pub fn on_commit(
        &mut self,
        entries: &[Entry],
        now: Time,
        wall_ms: u64,
        counters: &mut Counters,
    ) {
        let before = self.table.definition;
        let expiring = self.table.expiring_item(wall_ms);
        let commit = self.table.on_commit(entries, now, wall_ms);
        let definition = self
            .table
            .definition
            .expect("the first commit creates the table");
        if before.is_none() && definition.has_stream {
            self.may_have_ttl = definition.has_index;
            self.recorded_from = Some(0);
        } else if definition.has_stream {
            // `UpdateTable` responds after this time.
            let from = now + micros(self.settings.timing.lease);
            self.recorded_from.get_or_insert(from);
        }
        let was_backfilling = before.is_some_and(|it| it.is_backfilling);
        counters.add_if(
            "indexes backfilled",
            was_backfilling && !definition.is_backfilling,
        );
        let appends = entries.iter().filter(|it| is_slot(&it.key));
        let mut shards = BTreeMap::from_iter(appends.filter_map(|it| {
            let shard = ShardNumber::from_be_bytes(*it.key[SHARD_OFFSET..].first_chunk()?);
            Some((item_of_record(it.record.value.as_ref()?), shard))
        }));
        if let Some(commit) = commit {
            counters.add_if("DynamoDB items expired", commit.began_at.is_none());
            let is_saved =
                |item: usize| commit.new[item].is_some_and(|it| it.expires_at_ms.is_none());
            counters.add_if(
                "DynamoDB items rewritten during their expiry",
                expiring.is_some_and(is_saved),
            );
            let began_at = commit.began_at.unwrap_or(now);
            for item in (0..ITEMS).filter(|item| commit.old[*item] != commit.new[*item]) {
                let images = [commit.old[item], commit.new[item]];
                match shards.remove(&item) {
                    Some(shard) => self.consumer.on_append(item, shard, images),
                    None => assert!(
                        self.recorded_from.is_none_or(|from| began_at < from),
                        "stream: item {item} changes without a record: {images:?}"
                    ),
                }
            }
        }
        assert!(
            shards.is_empty(),
            "stream: the unchanged items {shards:?} get records"
        );
    }
}

fn is_failed_condition(error: &str) -> bool {
    error.contains("ConditionalCheckFailed")
}
