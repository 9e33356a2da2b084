//! The interface to the key-value store.

use std::ops::Range;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use quorate_kv_store_core::api::{
    self, Batch, Fence, LatchId, Operation, Page, ReadLevel, Request, Response, Scan,
};

use crate::error::{Result, require};
use crate::runtime::BoxFuture;

/// The items that a write may read without a reservation, in total and at least for each.
const FREE_BYTES: usize = 32 << 10;
const MIN_FREE_ITEM_BYTES: usize = 2 << 10;
/// A write holds an item as stored, decoded, updated and encoded again.
const ITEM_COPIES: usize = 4;

/// Memory that is reserved until this is dropped.
pub type Reserved = Box<dyn Send + Sync>;

/// The store under the DynamoDB API.
pub trait Store: Send + Sync + 'static {
    /// Routes a request, and waits for its result.
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, api::Error>>;

    /// The store's feature level, as far as this member knows it.
    fn feature_level(&self) -> BoxFuture<'_, Result<u32, api::Error>>;

    /// How many ranges hold these keys, as far as this member knows.
    fn count_ranges(&self, keys: Range<Bytes>) -> BoxFuture<'_, Result<usize, api::Error>>;

    /// The stored size of these keys with their values, without reading the ranges that lie within.
    fn measure(&self, keys: Range<Bytes>) -> BoxFuture<'_, Result<u64, api::Error>>;

    /// Waits for memory for the large items that a write replaces.
    fn reserve(&self, _bytes: usize) -> BoxFuture<'_, Result<Reserved, api::Error>> {
        Box::pin(async { Ok(Box::new(()) as Reserved) })
    }
}

/// What a read has found under a key.
pub(crate) struct Stored {
    pub item: Option<api::Item>,
    pub fence: Fence,
}

impl dyn Store {
    /// Refuses a feature that an older member would ignore.
    pub(crate) async fn require_level(&self, level: u32, feature: &str) -> Result<()> {
        require!(
            self.feature_level().await? >= level,
            "{feature} cannot be used before the KvStore has feature level {level}; finish its upgrade"
        );
        Ok(())
    }

    pub(crate) async fn get(&self, key: Bytes, level: ReadLevel) -> Result<Option<api::Item>> {
        Ok(self.get_within(key, level, None).await?)
    }

    pub(crate) async fn get_within(
        &self,
        key: Bytes,
        level: ReadLevel,
        bound: Option<usize>,
    ) -> Result<Option<api::Item>, api::Error> {
        let read = Request::Get { key, level }.within(bound);
        Ok(self.item(read).await?.item)
    }

    /// Latches distinct keys, and reads them all at once. Large items are read only once their
    /// memory is reserved. The caller releases the latches, also after an error.
    pub(crate) async fn get_for_update(
        &self,
        keys: &[Bytes],
        latch: LatchId,
    ) -> Result<(Vec<Stored>, Option<Reserved>)> {
        let bound = Some((FREE_BYTES / keys.len().max(1)).max(MIN_FREE_ITEM_BYTES));
        let get = |key: &Bytes| Request::Get {
            key: key.clone(),
            level: ReadLevel::Strong,
        };
        let results = if let [key] = keys {
            let key = key.clone();
            vec![
                self.item(Request::GetForUpdate { key, latch }.within(bound))
                    .await,
            ]
        } else {
            self.request(Request::Latch {
                keys: keys.to_vec(),
                latch,
            })
            .await?;
            join_all(keys.iter().map(|key| self.item(get(key).within(bound)))).await
        };
        let (mut small, mut large_bytes) = (Vec::with_capacity(keys.len()), 0);
        for result in results {
            small.push(match result {
                Err(api::Error::OverBound(bytes)) => {
                    large_bytes += bytes;
                    None
                }
                result => Some(result?),
            });
        }
        if large_bytes == 0 {
            return Ok((small.into_iter().flatten().collect(), None));
        }
        // A write that holds memory has all its latches, so this wait cannot deadlock.
        let reserved = self.reserve(large_bytes * ITEM_COPIES).await?;
        let reads = keys.iter().zip(small).map(|(key, stored)| {
            let read = get(key);
            async move {
                match stored {
                    Some(stored) => Ok(stored),
                    None => self.item(read).await,
                }
            }
        });
        Ok((try_join_all(reads).await?, Some(reserved)))
    }

    async fn item(&self, request: Request) -> Result<Stored, api::Error> {
        match self.request(request).await? {
            Response::Item { item, fence, .. } => Ok(Stored { item, fence }),
            _ => unreachable!("a read of one key returns an item"),
        }
    }

    pub(crate) async fn get_many(
        &self,
        keys: Vec<Bytes>,
        bound: Option<usize>,
    ) -> Result<Vec<Option<api::Item>>> {
        match self.request(Request::GetMany(keys).within(bound)).await? {
            Response::Items(items) => Ok(items),
            _ => unreachable!("a read of many keys returns items"),
        }
    }

    pub(crate) async fn scan(&self, scan: &Scan, level: ReadLevel) -> Result<Page> {
        self.scan_within(scan, level, None).await
    }

    /// Reads pages until the scan ends or has its `max_items`.
    pub(crate) async fn scan_up_to(
        &self,
        mut scan: Scan,
        level: ReadLevel,
    ) -> Result<Vec<api::Item>> {
        let mut items = Vec::new();
        while scan.max_items > 0 {
            let page = self.scan(&scan, level).await?;
            scan.max_items -= page.items.len() as u32;
            items.extend(page.items);
            let Some(resume) = page.resume else { break };
            scan.resume_at(resume);
        }
        Ok(items)
    }

    pub(crate) async fn scan_within(
        &self,
        scan: &Scan,
        level: ReadLevel,
        bound: Option<usize>,
    ) -> Result<Page> {
        if scan.start >= scan.end {
            return Ok(Page::default());
        }
        match self
            .request(Request::Scan(scan.clone(), level).within(bound))
            .await?
        {
            Response::Page(page) => Ok(page),
            _ => unreachable!("a scan returns a page"),
        }
    }

    /// Returns the new version, or `None` if a condition failed.
    pub(crate) async fn commit(
        &self,
        operations: Vec<Operation>,
        latch: Option<LatchId>,
    ) -> Result<Option<api::Version>> {
        match self
            .request(Request::Batch(Batch {
                operations,
                latch,
                context: None,
            }))
            .await
        {
            Ok(Response::Committed(version)) => Ok(Some(version)),
            Ok(_) => unreachable!("a batch returns its version"),
            Err(api::Error::ConditionFailed { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn unlatch(&self, keys: Vec<Bytes>, latch: LatchId) {
        if let Err(error) = self.request(Request::Unlatch { keys, latch }).await {
            tracing::debug!(%error, "latches are left to time out");
        }
    }
}
