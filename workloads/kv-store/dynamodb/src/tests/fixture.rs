//! The API on an in-memory store, with one table.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_kv_store_core::api::{self, ABSENT, Batch, Item, Page, Request, Response, Scan, Stamp};
use quorate_kv_store_core::keys::{is_in_changelog, successor};
use quorate_kv_store_core::level;
use serde_json::{Value as Json, json};
use tokio::sync::oneshot;

use super::log_range::LogRange;
use super::runtime::TestRuntime;
use crate::catalog::{Catalog, Timing};
use crate::error::Result;
use crate::{BoxFuture, Call, Config, DynamoDb, Store};

/// Pages end early, as they do at the end of a range.
const PAGE_ITEMS: usize = 3;

/// It has no latches, so concurrent writers conflict. Nothing expires.
#[derive(Default)]
pub struct MemoryStore {
    pub items: BTreeMap<Bytes, Item>,
    pub logs: LogRange,
    /// How many range boundaries every span of keys has.
    pub range_splits: usize,
    /// Keeps the store at the previous release's feature level.
    pub is_upgrading: bool,
    /// The next batch waits for this result, and fails if it is an error.
    pub next_batch: Option<oneshot::Receiver<Result<(), api::Error>>>,
    /// While set, the batches that write items wait.
    pub holds_item_writes: bool,
    /// Makes the next batch that writes items fail.
    pub fails_item_write: bool,
    /// The size of the items that reads have returned.
    pub bytes_read: usize,
    /// The sizes that writes have reserved.
    pub reservations: Vec<usize>,
    /// The most requests that have been in progress at once.
    pub max_in_flight: usize,
    in_flight: usize,
    version: u64,
    fence: api::Fence,
}

impl MemoryStore {
    fn scan(&self, scan: Scan) -> Page {
        if is_in_changelog(&scan.start) {
            return self.logs.scan(scan);
        }
        let mut items: Vec<_> = self
            .items
            .range(scan.start..scan.end)
            .map(|(_, item)| item.clone())
            .collect();
        if scan.reverse {
            items.reverse();
        }
        items.truncate(PAGE_ITEMS.min(scan.max_items as usize));
        let resume = items.last().map(|last| {
            if scan.reverse {
                last.key.clone()
            } else {
                successor(&last.key)
            }
        });
        Page { items, resume }
    }

    fn commit(&mut self, batch: Batch) -> Result<Response, api::Error> {
        if batch.latch.is_some() && std::mem::take(&mut self.fails_item_write) {
            return Err(api::Error::Busy(String::new()));
        }
        for (index, operation) in batch.operations.iter().enumerate() {
            let version = self
                .items
                .get(&operation.key)
                .map_or(ABSENT, |item| item.version);
            if operation.if_version.is_some_and(|wanted| wanted != version)
                || operation.is_behind(self.fence)
            {
                return Err(api::Error::ConditionFailed { index, version });
            }
        }
        let (appends, operations): (Vec<_>, Vec<_>) = batch
            .operations
            .into_iter()
            .partition(|op| is_in_changelog(&op.key));
        if !appends.is_empty() && !self.logs.commit(appends) {
            return Err(api::Error::ConditionFailed {
                index: 0,
                version: ABSENT,
            });
        }
        self.version += 1;
        for api::Operation { key, mutation, .. } in operations {
            let Some(api::Mutation {
                value,
                expires_at_ms,
            }) = mutation
            else {
                continue;
            };
            match value {
                Some(value) => self.items.insert(
                    key.clone(),
                    Item {
                        key,
                        value,
                        version: self.version,
                        expires_at_ms,
                        stamp: Stamp::default(),
                    },
                ),
                None => self.items.remove(&key),
            };
        }
        Ok(Response::Committed(self.version))
    }
}

impl Store for Mutex<MemoryStore> {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, api::Error>> {
        Box::pin(async move {
            request
                .validate()
                .expect("the API sends only valid requests");
            let (request, bound) = request.into_bounded();
            self.lock().unwrap().in_flight += 1;
            tokio::task::yield_now().await;
            {
                let mut store = self.lock().unwrap();
                store.max_in_flight = store.max_in_flight.max(store.in_flight);
                store.in_flight -= 1;
            }
            while matches!(&request, Request::Batch(batch) if batch.latch.is_some())
                && self.lock().unwrap().holds_item_writes
            {
                tokio::task::yield_now().await;
            }
            let delay = self
                .lock()
                .unwrap()
                .next_batch
                .take_if(|_| matches!(request, Request::Batch(_)));
            if let Some(delay) = delay {
                delay.await.unwrap()?;
            }
            let mut store = self.lock().unwrap();
            let response = match request {
                Request::Get { key, .. } | Request::GetForUpdate { key, .. } => Response::Item {
                    item: store
                        .scan(crate::layout::scan(key.clone()..successor(&key), 1))
                        .items
                        .pop(),
                    context: Stamp::default(),
                    fence: store.fence,
                },
                Request::Fence(_) => {
                    store.fence += 1;
                    Response::Done
                }
                Request::GetMany(keys) => Response::Items(
                    keys.iter()
                        .map(|key| store.items.get(key).cloned())
                        .collect(),
                ),
                Request::Scan(scan, _) => Response::Page(store.scan(scan)),
                Request::Batch(batch) => store.commit(batch)?,
                Request::Latch { .. } | Request::Unlatch { .. } => Response::Done,
                Request::EventualWrite(_) => unreachable!("DynamoDB has no eventual writes"),
                Request::Bounded { .. } => unreachable!("it has one bound"),
            };
            let items: Vec<&Item> = match &response {
                Response::Item { item, .. } => item.iter().collect(),
                Response::Items(items) => items.iter().flatten().collect(),
                Response::Page(page) => page.items.iter().collect(),
                _ => Vec::new(),
            };
            let bytes: usize = items.iter().map(|it| it.key.len() + it.value.len()).sum();
            if bound.is_some_and(|bound| bytes > bound) {
                return Err(api::Error::OverBound(bytes));
            }
            store.bytes_read += bytes;
            Ok(response)
        })
    }

    fn feature_level(&self) -> BoxFuture<'_, Result<u32, api::Error>> {
        Box::pin(async move {
            let is_upgrading = self.lock().unwrap().is_upgrading;
            Ok(if is_upgrading {
                level::MIN
            } else {
                level::LATEST
            })
        })
    }

    fn reserve(&self, bytes: usize) -> BoxFuture<'_, Result<crate::Reserved, api::Error>> {
        self.lock().unwrap().reservations.push(bytes);
        Box::pin(async { Ok(Box::new(()) as crate::Reserved) })
    }

    fn count_ranges(&self, _: std::ops::Range<Bytes>) -> BoxFuture<'_, Result<usize, api::Error>> {
        Box::pin(async move { Ok(self.lock().unwrap().range_splits + 1) })
    }

    fn measure(&self, keys: std::ops::Range<Bytes>) -> BoxFuture<'_, Result<u64, api::Error>> {
        Box::pin(async move {
            let scan = crate::layout::scan(keys, api::MAX_SCAN_ITEMS);
            let items = self.lock().unwrap().scan(scan).items;
            Ok(items.iter().map(|it| it.value.len() as u64).sum())
        })
    }
}

pub struct Fixture {
    pub store: Arc<Mutex<MemoryStore>>,
    pub api: DynamoDb,
}

impl Fixture {
    /// Creates the table `items`, with the partition key `p` and the sort key `s` of this type.
    pub async fn new(sort_type: &str) -> Self {
        let store = Arc::new(Mutex::new(MemoryStore::default()));
        let timing = Timing {
            lease: Duration::from_millis(2),
            job_delay: Duration::from_millis(20),
        };
        let api = DynamoDb::new(
            store.clone(),
            Arc::new(TestRuntime(Instant::now())),
            timing,
            Config::default(),
        );
        let fixture = Self { store, api };
        fixture.ok("CreateTable", definition(sort_type)).await;
        fixture
    }

    /// A member with other settings, on the same store.
    pub fn with_config(&self, config: Config) -> Self {
        let catalog = Arc::new(Catalog::new(
            self.store.clone(),
            self.api.catalog.runtime.clone(),
            self.api.catalog.timing,
            config,
        ));
        Self {
            store: self.store.clone(),
            api: DynamoDb { catalog },
        }
    }

    /// A member on the same store that keeps each definition that it has read.
    pub fn with_endless_leases(&self) -> Self {
        let timing = Timing {
            lease: Duration::MAX,
            job_delay: Duration::MAX,
        };
        let Catalog {
            runtime, config, ..
        } = &*self.api.catalog;
        Self {
            store: self.store.clone(),
            api: DynamoDb::new(self.store.clone(), runtime.clone(), timing, *config),
        }
    }

    /// Operations on one table get its name.
    pub async fn call(&self, operation: &str, body: Json) -> Result<Json> {
        self.call_within(operation, body, None).await
    }

    pub async fn call_within(
        &self,
        operation: &str,
        mut body: Json,
        bound: Option<usize>,
    ) -> Result<Json> {
        let others = ["Batch", "Transact", "Execute", "Resource"];
        if !others.iter().any(|part| operation.contains(part)) && body.get("TableName").is_none() {
            body["TableName"] = "items".into();
        }
        let call = Call::parse(
            &format!("DynamoDB_20120810.{operation}"),
            body.to_string().as_bytes(),
            self.api.catalog.config,
        )?;
        Ok(serde_json::from_slice(&self.api.execute(call.within(bound)).await?).unwrap())
    }

    pub async fn ok(&self, operation: &str, body: Json) -> Json {
        self.call(operation, body).await.unwrap()
    }

    pub async fn fails(&self, operation: &str, body: Json, cause: &str) {
        let error = self
            .call(operation, body)
            .await
            .expect_err(cause)
            .to_string();
        assert!(error.contains(cause), "{error} lacks {cause}");
    }

    pub async fn put(&self, sort_key: u32, value: Json) {
        self.ok("PutItem", json!({ "Item": item(sort_key, value) }))
            .await;
    }

    /// The attribute `v`.
    pub async fn get(&self, sort_key: u32) -> Json {
        self.ok("GetItem", json!({ "Key": key(sort_key) })).await["Item"]["v"].take()
    }

    /// The items of all pages.
    pub async fn pages(&self, operation: &str, mut body: Json) -> Vec<Json> {
        let mut items = Vec::new();
        loop {
            let mut page = self.ok(operation, body.clone()).await;
            items.append(page["Items"].as_array_mut().unwrap());
            let Some(last) = page.get("LastEvaluatedKey") else {
                return items;
            };
            body["ExclusiveStartKey"] = last.clone();
        }
    }

    /// Holds back the first batch of `request` until `meanwhile` has ended with the batch's fate.
    pub async fn interleave<T>(
        &self,
        request: impl Future<Output = T>,
        meanwhile: impl Future<Output = Result<(), api::Error>>,
    ) -> T {
        let (release, delay) = oneshot::channel();
        self.store.lock().unwrap().next_batch = Some(delay);
        let other = async {
            self.wait(|store| store.next_batch.is_none()).await;
            release.send(meanwhile.await).unwrap();
        };
        tokio::join!(request, other).0
    }

    /// Runs background jobs until none is left.
    pub async fn finish_jobs(&self) {
        let jobs = crate::layout::jobs();
        tokio::select! {
            () = self.api.clone().run_jobs() => unreachable!("it runs until it is dropped"),
            () = self.wait(|store| !store.items.keys().any(|key| key.starts_with(&jobs))) => {}
        }
    }

    pub async fn wait(&self, holds: impl Fn(&MemoryStore) -> bool) {
        let poll = async {
            while !holds(&self.store.lock().unwrap()) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), poll)
            .await
            .unwrap();
    }
}

pub fn definition(sort_type: &str) -> Json {
    json!({
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [
            { "AttributeName": "p", "KeyType": "HASH" },
            { "AttributeName": "s", "KeyType": "RANGE" },
        ],
        "AttributeDefinitions": [
            { "AttributeName": "p", "AttributeType": "S" },
            { "AttributeName": "s", "AttributeType": sort_type },
        ],
    })
}

pub fn number(value: impl ToString) -> Json {
    json!({ "N": value.to_string() })
}

pub fn key(sort_key: u32) -> Json {
    json!({ "p": { "S": "a" }, "s": number(sort_key) })
}

pub fn item(sort_key: u32, value: Json) -> Json {
    let mut item = key(sort_key);
    item["v"] = value;
    item
}
