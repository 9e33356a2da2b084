//! Compares every item of a table with its copy, in both directions.

use std::cell::{Cell, RefCell};
use std::path::Path;

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use quorate_disk_join::{Join, RecordFile};
use serde_json::Value as Json;

use crate::checkpoint::Part;
use crate::client::Client;
use crate::fingerprint::{Fingerprint, key_of};
use crate::items::{self, MAX_BATCH_ITEMS};
use crate::location::{Location, SourceTable};
use crate::pair::{Pair, find_unequal};

/// The items that `--overwrite` keeps are no differences, and can be most of a table.
const MAX_NAMED_KEPT: usize = 10;

/// The number of keys with each result.
#[derive(Default)]
pub struct Tally {
    pub equal: usize,
    /// One side's TTL has deleted them.
    pub expired: usize,
    /// They are only in a target that had items before the copy.
    pub kept: usize,
    pub different: usize,
}

/// A table at one end of the copy.
#[derive(Clone, Copy)]
pub struct Side<'a> {
    pub location: &'a Location,
    pub table: &'a SourceTable,
}

impl<'a> Side<'a> {
    /// Nothing expires in a folder.
    fn ttl_attribute(self) -> Option<&'a str> {
        let definition = self.table.definition().ok()?;
        definition
            .ttl_attribute()
            .filter(|_| self.table.files.is_none())
    }

    async fn for_each_item(
        self,
        parallel: usize,
        visit: impl Fn(Json) -> Result<()>,
    ) -> Result<()> {
        let total = self.table.files.as_ref().map_or(parallel, Vec::len);
        let visit = &visit;
        let read_part = |index| async move {
            let mut reader = self.location.reader(self.table, index, total)?;
            let mut part = Part::default();
            while !part.is_done {
                let page = reader.next_page(&mut part).await?;
                page.into_iter().try_for_each(visit)?;
                // A file is always ready, and would starve the requests to the other side.
                tokio::task::yield_now().await;
            }
            Ok(())
        };
        stream::iter(0..total)
            .map(Ok)
            .try_for_each_concurrent(parallel, read_part)
            .await
    }
}

pub struct Comparison<'a> {
    source: Side<'a>,
    target: Side<'a>,
    key_attributes: Vec<String>,
    /// Whether the target may have more items than the source.
    keeps_items: bool,
    report: fn(&str),
}

impl<'a> Comparison<'a> {
    pub fn new(
        source: Side<'a>,
        target: Side<'a>,
        keeps_items: bool,
        report: fn(&str),
    ) -> Result<Self> {
        Ok(Self {
            source,
            target,
            key_attributes: target.table.definition()?.key_attributes(),
            keeps_items,
            report,
        })
    }

    /// Reads both sides, and counts the source's items in `read`. Returns the number of equal
    /// items, and the other pairs in a temporary file in `folder`.
    pub async fn scan(
        &self,
        parallel: usize,
        folder: &Path,
        read: &Cell<usize>,
    ) -> Result<(usize, RecordFile<Pair>)> {
        // With one partition, the differences of a small table are named in the order of their keys.
        let join = RefCell::new(Join::new(folder, 1)?);
        let source = self.source.for_each_item(parallel, |item| {
            read.set(read.get() + 1);
            let mut pair = Pair::new(self.key(&item));
            pair.source = Some(self.in_source(item));
            join.borrow_mut().push(&pair)
        });
        let target = self.target.for_each_item(parallel, |item| {
            let mut pair = Pair::new(self.key(&item));
            pair.target = Some(self.in_target(item));
            join.borrow_mut().push(&pair)
        });
        tokio::try_join!(source, target)?;
        let join = join.into_inner();
        let folder = folder.to_owned();
        tokio::task::spawn_blocking(move || find_unequal(join, &folder)).await?
    }

    /// Names the keys that differ. With the clients of the source and the target, it first reads
    /// them again, because the scans may have met a change that has been copied since.
    pub async fn conclude(
        &self,
        equal: usize,
        unequal: RecordFile<Pair>,
        clients: Option<(&Client, &Client)>,
    ) -> Result<Tally> {
        let mut tally = Tally {
            equal,
            ..Tally::default()
        };
        let mut unequal = unequal.read()?;
        loop {
            let batch = unequal.by_ref().take(MAX_BATCH_ITEMS);
            let mut batch = batch.collect::<Result<Vec<_>, _>>()?;
            if batch.is_empty() {
                return Ok(tally);
            }
            if let Some((source, target)) = clients {
                batch = self.read_again(batch, source, target).await?;
            }
            batch.iter().for_each(|pair| self.count(pair, &mut tally));
        }
    }

    async fn read_again(
        &self,
        pairs: Vec<Pair>,
        source: &Client,
        target: &Client,
    ) -> Result<Vec<Pair>> {
        let keys = pairs.iter().map(|pair| serde_json::from_str(&pair.key));
        let keys: Vec<Json> = keys.collect::<Result<_, _>>()?;
        let table = &self.source.table.name;
        let (source, target) = tokio::try_join!(
            items::get_batch(source, table, keys.clone()),
            items::get_batch(target, table, keys),
        )?;
        let find = |items: &[Json], key: &str| items.iter().find(|it| self.key(it) == key).cloned();
        let current = |Pair { key, .. }| Pair {
            source: find(&source, &key).map(|item| self.in_source(item)),
            target: find(&target, &key).map(|item| self.in_target(item)),
            ..Pair::new(key)
        };
        Ok(pairs.into_iter().map(current).collect())
    }

    fn count(&self, pair: &Pair, tally: &mut Tally) {
        let source = self.source.location;
        let target = self.target.location;
        let say = |what: &str| {
            (self.report)(&format!("{}: {} {what}", self.source.table.name, pair.key));
        };
        let difference = match (pair.source, pair.target) {
            // It was deleted during the scans.
            (None, None) => return,
            _ if pair.is_equal() => return tally.equal += 1,
            (Some(only), None) | (None, Some(only))
                if only.has_expired(Timestamp::now().as_second()) =>
            {
                return tally.expired += 1;
            }
            (None, Some(_)) if self.keeps_items => {
                if tally.kept < MAX_NAMED_KEPT {
                    say(&format!("is only in {target}, and is kept"));
                }
                return tally.kept += 1;
            }
            _ if pair.is_ambiguous => "is the key of several different items".to_owned(),
            (Some(_), None) => format!("is missing in {target}"),
            (None, Some(_)) => format!("is in {target}, but not in {source}"),
            (Some(_), Some(_)) => "differs".to_owned(),
        };
        say(&difference);
        tally.different += 1;
    }

    fn key(&self, item: &Json) -> String {
        key_of(item, &self.key_attributes)
    }

    fn in_source(&self, item: Json) -> Fingerprint {
        Fingerprint::of(item, self.target.ttl_attribute())
    }

    fn in_target(&self, item: Json) -> Fingerprint {
        Fingerprint::of(item, self.source.ttl_attribute())
    }
}

impl Tally {
    pub fn summary(&self) -> String {
        let mut line = format!("{} items are equal, {} differ", self.equal, self.different);
        for (count, what) in [(self.expired, "have expired"), (self.kept, "are kept")] {
            line.extend((count > 0).then(|| format!(", {count} {what}")));
        }
        line
    }
}
