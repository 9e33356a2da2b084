//! Reads a page of a table or an index. It ends at `Limit` items or at 1 MB, both counted before
//! the filter.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use quorate_kv_store_core::api::{self, MAX_SCAN_ITEMS, ReadLevel, Scan};
use quorate_kv_store_core::keys::successor;

use crate::capacity::Capacity;
use crate::catalog::Catalog;
use crate::error::{Error, INVALID, Result, reject, require};
use crate::expression::{Condition, Projection};
use crate::layout::{self, PAGE_BYTES};
use crate::table::{Index, KeySchema, Table};
use crate::value::{Item, codec, item_size};

/// How many items a read of a local index fetches from the table at once.
const MAX_CONCURRENT_FETCHES: u32 = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Select {
    All,
    /// What the projection names, or else all that the table or index has.
    Projected,
    Count,
}

/// The parameters that `Query`, `Scan` and `SELECT` share.
pub struct PageRequest {
    pub table: Arc<Table>,
    pub index_name: Option<String>,
    pub level: ReadLevel,
    pub limit: u32,
    pub start_key: Option<Item>,
    pub select: Select,
    pub projection: Option<Projection>,
    pub filter: Option<Condition>,
    pub reverse: bool,
}

#[derive(Default)]
pub struct Page {
    pub items: Vec<Item>,
    /// How many items have passed the filter.
    pub count: u32,
    pub scanned: u32,
    /// Set once the page is full.
    pub last_key: Option<Item>,
    bytes: usize,
}

/// A table's definition, read again if the cached one lacks the index.
pub async fn table_with_index(
    catalog: &Catalog,
    name: &str,
    index: Option<&str>,
    level: ReadLevel,
) -> Result<Arc<Table>> {
    let table = catalog.get(name, level).await?;
    if index.is_some_and(|index| table.index(index).is_none_or(|index| index.is_backfilling)) {
        // Another member may already have reported the index as active.
        return catalog.refresh(name, level).await;
    }
    Ok(table)
}

impl PageRequest {
    /// Checks that the index, if one is named, can serve the request.
    pub fn check_index(&self) -> Result<()> {
        let Some(index_name) = &self.index_name else {
            return Ok(());
        };
        let Some(index) = self.table.index(index_name) else {
            reject!("The table does not have the specified index: {index_name}");
        };
        require!(
            !index.is_backfilling,
            "Cannot read from backfilling global secondary index: {index_name}"
        );
        if !index.is_local {
            require!(
                self.level != ReadLevel::Strong,
                "Consistent reads are not supported on global secondary indexes"
            );
            require!(
                self.select != Select::All || index.non_key_attributes.is_none(),
                "{INVALID} Select type ALL_ATTRIBUTES is not supported \
                    for global secondary index {index_name} because its projection type is not ALL"
            );
            for name in self.projection.iter().flat_map(Projection::attributes) {
                require!(
                    self.table.is_projected(index, name),
                    "{INVALID} Global secondary index {index_name} does not project [{name}]"
                );
            }
        }
        Ok(())
    }

    pub fn index(&self) -> Option<&Index> {
        self.table.index(self.index_name.as_ref()?)
    }

    pub fn schema(&self) -> &KeySchema {
        self.index().map_or(&self.table.key, |index| &index.key)
    }

    /// Whether the request needs attributes that its local index lacks.
    fn needs_fetch(&self) -> bool {
        let Some(index) = self
            .index()
            .filter(|index| index.is_local && index.non_key_attributes.is_some())
        else {
            return false;
        };
        let projected = self.projection.iter().flat_map(Projection::attributes);
        let mut needed = projected.chain(self.filter.iter().flat_map(Condition::attributes));
        self.select == Select::All || needed.any(|name| !self.table.is_projected(index, name))
    }

    /// The scans of what follows `ExclusiveStartKey`.
    fn scans(&self, ranges: &[Range<Bytes>]) -> Result<Vec<Scan>> {
        let max_items = if self.needs_fetch() {
            MAX_CONCURRENT_FETCHES
        } else {
            MAX_SCAN_ITEMS
        };
        let scan = |keys: &Range<Bytes>| Scan {
            reverse: self.reverse,
            ..layout::scan(keys.clone(), max_items)
        };
        let Some(start) = &self.start_key else {
            return Ok(ranges.iter().map(scan).collect());
        };
        let start = self.table.exact_key(self.index(), start).map_err(|error| {
            Error::validation(format!(
                "The provided starting key is invalid: {}",
                error.message
            ))
        })?;
        let mut scans: Vec<_> = ranges
            .iter()
            .skip_while(|keys| !keys.contains(&start))
            .map(scan)
            .collect();
        require!(
            !scans.is_empty(),
            "The provided starting key is outside query boundaries based on provided conditions"
        );
        scans[0].resume_at(if self.reverse {
            start
        } else {
            successor(&start)
        });
        Ok(scans)
    }

    /// The item of an index entry, unless it has been deleted or has moved since the entry was read.
    async fn fetch(
        &self,
        catalog: &Catalog,
        entry: &api::Item,
        bound: Option<usize>,
    ) -> Result<Option<Item>> {
        let key = self.table.store_key(None, &codec::decode(&entry.value)?)?;
        let Some(stored) = catalog.store.get_within(key, self.level, bound).await? else {
            return Ok(None);
        };
        let item = codec::decode(&stored.value)?;
        Ok(self
            .table
            .store_key(self.index(), &item)
            .is_ok_and(|key| key == entry.key)
            .then_some(item))
    }

    /// Reads disjoint ranges in the given order.
    pub async fn read(
        &self,
        catalog: &Catalog,
        ranges: &[Range<Bytes>],
        capacity: &mut Capacity,
        bound: Option<usize>,
    ) -> Result<Page> {
        let mut page = Page::default();
        for scan in self.scans(ranges)? {
            self.fill(catalog, scan, &mut page, bound).await?;
        }
        capacity.read(
            &self.table,
            self.index(),
            page.bytes,
            self.level == ReadLevel::Strong,
        );
        Ok(page)
    }

    async fn fill(
        &self,
        catalog: &Catalog,
        mut scan: Scan,
        page: &mut Page,
        bound: Option<usize>,
    ) -> Result<()> {
        while page.last_key.is_none() {
            scan.max_items = scan.max_items.min(self.limit - page.scanned);
            // The store also counts keys, so the exact remainder would take ever smaller pages.
            scan.max_bytes = PAGE_BYTES - page.bytes as u32 + PAGE_BYTES / 16;
            let left = bound.map(|bound| bound.saturating_sub(page.bytes));
            let batch = catalog.store.scan_within(&scan, self.level, left).await?;
            let decoded: Vec<Item> = if self.needs_fetch() {
                let share = left.map(|left| left / batch.items.len().max(1));
                let fetched = try_join_all(
                    batch
                        .items
                        .iter()
                        .map(|entry| self.fetch(catalog, entry, share)),
                )
                .await?;
                fetched.into_iter().flatten().collect()
            } else {
                batch
                    .items
                    .iter()
                    .map(|stored| codec::decode(&stored.value))
                    .collect::<Result<_>>()?
            };
            for item in decoded {
                page.scanned += 1;
                page.bytes += item_size(&item);
                if page.scanned == self.limit || page.bytes >= PAGE_BYTES as usize {
                    page.last_key
                        .insert(item.clone())
                        .retain(|name, _| self.table.is_key(self.index(), name));
                }
                if self
                    .filter
                    .as_ref()
                    .is_none_or(|filter| filter.holds(&item))
                {
                    page.count += 1;
                    page.items.extend(self.project(item));
                }
                if page.last_key.is_some() {
                    break;
                }
            }
            let Some(resume) = batch.resume else { break };
            scan.resume_at(resume);
        }
        Ok(())
    }

    fn project(&self, mut item: Item) -> Option<Item> {
        match (self.select, &self.projection, self.index()) {
            (Select::Count, ..) => return None,
            (_, Some(projection), _) => item = projection.apply(&item),
            // The whole item may have been fetched for the filter.
            (Select::Projected, None, Some(index)) => {
                item.retain(|name, _| self.table.is_projected(index, name))
            }
            _ => {}
        }
        Some(item)
    }
}
