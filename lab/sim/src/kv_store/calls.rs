//! Turns a workload's call into KvStore requests. An update reads first, and then writes on the
//! condition that no version has changed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_kv_store_core::api::{
    self, ABSENT, Batch, Error, EventualWrite, Item, Operation, ReadLevel, Request, Scan,
};
use quorate_kv_store_core::keys;
use serde_json::{Value, json};

use crate::harness::{Action, Call, Response};

/// The balance of an account that was never written.
const OPENING_BALANCE: i64 = 20;

/// The operation that tells the bank's checker the total.
pub(super) fn open_accounts(accounts: u64) -> quorate_history::Operation {
    quorate_history::Operation::new(0, "init", "", vec![OPENING_BALANCE; accounts as usize]).ok(())
}

/// Where a workload keeps its keys, and how it reads them.
#[derive(Clone)]
pub(super) struct Table {
    pub prefix: Bytes,
    pub reads: ReadLevel,
    pub majority: u32,
}

pub(super) enum Next {
    Send(Request),
    Done(Response),
}

/// A call in progress.
pub(super) struct OpenCall {
    pub call: Call,
    table: Table,
    /// The result if the remaining requests succeed.
    result: Value,
}

impl OpenCall {
    pub fn new(call: Call, table: Table) -> Self {
        Self {
            call,
            table,
            result: Value::Null,
        }
    }

    pub fn first_request(&self) -> Request {
        let (key, value) = (self.key(self.call.key), encode(&json!(self.call.id)));
        let Table {
            reads, majority, ..
        } = self.table;
        match self.call.action {
            Action::Read | Action::ReadCounter => Request::Get { key, level: reads },
            Action::EventualRead { is_quorum: false } => Request::Get {
                key,
                level: ReadLevel::Local,
            },
            Action::EventualRead { is_quorum: true } => Request::Get {
                key,
                level: ReadLevel::Eventual { r: majority },
            },
            Action::EventualWrite { is_quorum } => Request::EventualWrite(EventualWrite {
                key,
                value: Some(value),
                expires_at_ms: None,
                w: if is_quorum { majority } else { 1 },
                context: None,
            }),
            Action::Write => self.batch(vec![Operation::put(key, value)]),
            Action::Delete => self.batch(vec![Operation::delete(key)]),
            Action::Add => self.batch(vec![Operation::put(
                [&key[..], &value[..]].concat().into(),
                value,
            )]),
            Action::ReadSet => self.scan_from(key),
            Action::Increment { .. } => Request::GetForUpdate {
                key,
                latch: self.call.id,
            },
            _ => Request::GetMany(
                self.read_set()
                    .into_iter()
                    .map(|key| self.key(key))
                    .collect(),
            ),
        }
    }

    pub fn on_result(&mut self, request: &Request, result: Result<api::Response, Error>) -> Next {
        let is_write = matches!(request, Request::Batch(_) | Request::EventualWrite(_));
        let next = match result {
            Ok(api::Response::Item { item, .. }) => self.on_read(vec![item]),
            Ok(api::Response::Items(items)) => self.on_read(items),
            Ok(api::Response::Page(page)) => {
                self.result = appended(&self.result, page.items.iter().map(decode));
                page.resume.map(|start| self.scan_from(start))
            }
            Ok(_) => None,
            Err(Error::Unknown(why)) if is_write => return Next::Done(Response::Info(why)),
            Err(Error::ConditionFailed { .. }) => return Next::Done(Response::Conflict),
            Err(error) => return Next::Done(Response::Fail(error.to_string())),
        };
        next.map_or_else(|| Next::Done(Response::Ok(self.result.take())), Next::Send)
    }

    fn read_set(&self) -> BTreeSet<u64> {
        match self.call.action {
            Action::Transfer { to, .. } => [self.call.key, to].into(),
            Action::ReadAccounts { accounts } => (0..accounts).collect(),
            Action::Transaction(steps) => steps.iter().flatten().map(|step| step.key).collect(),
            _ => [self.call.key].into(),
        }
    }

    /// Returns the conditional write, if the call has one.
    fn on_read(&mut self, items: Vec<Option<Item>>) -> Option<Request> {
        let found = items
            .iter()
            .map(|item| item.as_ref().map_or(Value::Null, decode));
        let before: BTreeMap<_, _> = self.read_set().into_iter().zip(found).collect();
        let mut after = before.clone();
        self.result = evaluate(self.call, &mut after);
        let operations = after.iter().zip(items).map(|((key, value), item)| {
            let version = item.map_or(ABSENT, |item| item.version);
            if *value == before[key] {
                return Operation::check(self.key(*key), version);
            }
            Operation::put(self.key(*key), encode(value)).when(version)
        });
        (after != before).then(|| self.batch(operations.collect()))
    }

    fn key(&self, key: u64) -> Bytes {
        [&self.table.prefix[..], format!("{key}/").as_bytes()]
            .concat()
            .into()
    }

    fn batch(&self, operations: Vec<Operation>) -> Request {
        let latch = matches!(self.call.action, Action::Increment { .. }).then_some(self.call.id);
        Request::Batch(Batch {
            operations,
            latch,
            ..Batch::default()
        })
    }

    fn scan_from(&self, start: Bytes) -> Request {
        let end = keys::prefix_end(&self.key(self.call.key));
        Request::Scan(
            Scan {
                start,
                end,
                reverse: false,
                max_items: 50,
                max_bytes: api::MAX_SCAN_BYTES,
            },
            self.table.reads,
        )
    }
}

/// Applies a call to the values that it has read, and returns its result.
fn evaluate(
    Call {
        id, key, action, ..
    }: Call,
    values: &mut BTreeMap<u64, Value>,
) -> Value {
    let balance = |value: &Value| value.as_i64().unwrap_or(OPENING_BALANCE);
    let count = |value: &Value| value.as_i64().unwrap_or(0);
    match action {
        Action::Cas { expected } if values[&key] != expected => json!(false),
        Action::Cas { .. } => {
            values.insert(key, json!(id));
            json!(true)
        }
        Action::ReadCounter => json!(count(&values[&key])),
        Action::Increment { by } => {
            values.insert(key, json!(count(&values[&key]) + by));
            Value::Null
        }
        Action::ReadAccounts { .. } => values.values().map(balance).collect(),
        Action::Transfer { amount, .. } if balance(&values[&key]) < amount => json!(false),
        Action::Transfer { to, amount } => {
            values.insert(key, json!(balance(&values[&key]) - amount));
            values.insert(to, json!(balance(&values[&to]) + amount));
            json!(true)
        }
        Action::Transaction(steps) => {
            let results = steps.into_iter().flatten().map(|step| {
                if let Some(element) = step.append {
                    values.insert(step.key, appended(&values[&step.key], [json!(element)]));
                }
                step.to_json(&values[&step.key])
            });
            results.collect()
        }
        _ => values[&key].clone(),
    }
}

fn appended(list: &Value, more: impl IntoIterator<Item = Value>) -> Value {
    list.as_array()
        .into_iter()
        .flatten()
        .cloned()
        .chain(more)
        .collect()
}

fn encode(value: &Value) -> Bytes {
    value.to_string().into()
}

fn decode(item: &Item) -> Value {
    serde_json::from_slice(&item.value).expect("workloads write JSON")
}
