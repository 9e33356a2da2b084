//! `GetItem`, `BatchGetItem` and `TransactGetItems`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use quorate_kv_store_core::api::{self, ReadLevel};
use serde_json::{Value as Json, json};

use super::{
    DUPLICATE_IN_BATCH, DUPLICATE_IN_TRANSACTION, all_or_cancel, check_distinct, read_level,
};
use crate::body::print_with;
use crate::capacity::Capacity;
use crate::catalog::Catalog;
use crate::error::{Result, require};
use crate::expression::{Expressions, Projection};
use crate::params::Params;
use crate::shape::name_in_arn;
use crate::table::Table;
use crate::value::{Item, codec, item_size};
use crate::write::MAX_TRANSACTION_BYTES;

const MAX_BATCH_KEYS: usize = 100;
pub const MAX_BATCH_BYTES: usize = 16 << 20;

/// How the items of one table are read.
struct Reader {
    table: Arc<Table>,
    level: ReadLevel,
    projection: Option<Projection>,
}

impl Reader {
    /// Reads the last parameters of a request.
    async fn new(
        catalog: &Catalog,
        name: &str,
        level: ReadLevel,
        mut params: Params,
    ) -> Result<Self> {
        let mut expressions = Expressions::new(&mut params, catalog.config.is_strict)?;
        let projection = expressions.projection()?;
        expressions.finish()?;
        params.finish()?;
        Ok(Self {
            table: catalog.get(name, level).await?,
            level,
            projection,
        })
    }

    async fn with_key(
        catalog: &Catalog,
        level: ReadLevel,
        mut params: Params,
    ) -> Result<(Self, Item)> {
        let name = params.table_name()?;
        let key = params.required("Key", Params::item)?;
        let reader = Self::new(catalog, &name, level, params).await?;
        Ok((reader, key))
    }

    /// The projected item, and the size of the whole one.
    fn decode(
        &self,
        stored: Option<api::Item>,
        capacity: &mut Capacity,
    ) -> Result<(Option<Item>, usize)> {
        let mut item = stored
            .map(|stored| codec::decode(&stored.value))
            .transpose()?;
        let size = item.as_ref().map_or(0, item_size);
        capacity.read(&self.table, None, size, self.level == ReadLevel::Strong);
        if let Some(projection) = &self.projection {
            item = item.map(|item| projection.apply(&item));
        }
        Ok((item, size))
    }
}

pub async fn get_item(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let mut capacity = Capacity::parse(&mut params)?;
    let level = read_level(&mut params)?;
    let (reader, key) = Reader::with_key(catalog, level, params).await?;
    let key = reader.table.exact_key(None, &key)?;
    let stored = catalog.store.get_within(key, level, bound).await?;
    let (item, _) = reader.decode(stored, &mut capacity)?;
    Ok(print_with("Item", item, capacity.report(json!({}))))
}

pub async fn transact_get_items(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let mut capacity = Capacity::parse(&mut params)?.for_transaction();
    let requests = params.objects("TransactItems")?;
    let gets = join_all(requests.into_iter().map(|request| async move {
        Reader::with_key(catalog, ReadLevel::Strong, request.variant(&["Get"])?.1).await
    }));
    let (readers, keys): (Vec<Reader>, Vec<Item>) =
        gets.await.into_iter().collect::<Result<_>>()?;
    params.finish()?;
    let keys = readers
        .iter()
        .zip(&keys)
        .map(|(reader, key)| reader.table.exact_key(None, key));
    let keys = all_or_cancel(keys.collect())?;
    check_distinct(keys.iter(), DUPLICATE_IN_TRANSACTION)?;
    let (mut responses, mut bytes) = (Vec::new(), 0);
    for (reader, stored) in readers
        .iter()
        .zip(catalog.store.get_many(keys, bound).await?)
    {
        let (item, size) = reader.decode(stored, &mut capacity)?;
        bytes += size;
        require!(
            bytes <= MAX_TRANSACTION_BYTES,
            "Transaction response cannot be larger than 4 MB"
        );
        responses.push(BTreeMap::from_iter(item.map(|item| ("Item", item))));
    }
    Ok(print_with(
        "Responses",
        Some(responses),
        capacity.report_all(json!({})),
    ))
}

/// One key of a batch.
struct BatchKey {
    /// The table's name or ARN, as the request has it.
    name: String,
    position: usize,
    reader: Arc<Reader>,
    key: Bytes,
}

type Read = Result<Option<api::Item>, api::Error>;

impl BatchKey {
    async fn read(&self, catalog: &Catalog, bound: Option<usize>) -> Read {
        let level = self.reader.level;
        catalog
            .store
            .get_within(self.key.clone(), level, bound)
            .await
    }
}

/// How many leading results are within `max_bytes`.
fn count_fitting(results: &[Read], max_bytes: usize) -> usize {
    let mut bytes = 0;
    let fits = |result: &&Read| {
        bytes += match result {
            Ok(Some(item)) => item.key.len() + item.value.len(),
            Err(api::Error::OverBound(size)) => *size,
            Ok(None) | Err(_) => 0,
        };
        bytes <= max_bytes
    };
    results.iter().take_while(fits).count()
}

/// Reads the leading keys that fit one response. Each item first gets an equal share of it. A
/// larger one returns only its size, and is read again if it fits.
async fn read_batch(
    catalog: &Catalog,
    keys: &[BatchKey],
    bound: Option<usize>,
) -> Result<Vec<Read>> {
    let max_bytes = bound.map_or(MAX_BATCH_BYTES, |bound| bound.min(MAX_BATCH_BYTES));
    let share = Some(max_bytes / keys.len());
    let mut results = join_all(keys.iter().map(|key| key.read(catalog, share))).await;
    let fitting = count_fitting(&results, max_bytes);
    if fitting < keys.len() && max_bytes < MAX_BATCH_BYTES {
        return Err(api::Error::OverBound(max_bytes + 1).into());
    }
    results.truncate(fitting);
    let mut results = join_all(keys.iter().zip(results).map(|(key, result)| async move {
        match result {
            Err(api::Error::OverBound(_)) => key.read(catalog, None).await,
            result => result,
        }
    }))
    .await;
    // An item may have grown between its two reads.
    results.truncate(count_fitting(&results, MAX_BATCH_BYTES));
    Ok(results)
}

/// Keys that fail or exceed the size limit are returned as unprocessed, unless all of them fail.
pub async fn batch_get_item(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let mut capacity = Capacity::parse(&mut params)?;
    let original = params.peek("RequestItems").cloned().unwrap_or(Json::Null);
    let mut keys = Vec::new();
    for (name, mut request) in params.entries("RequestItems")? {
        let given = request.objects("Keys")?;
        require!(
            keys.len() + given.len() <= MAX_BATCH_KEYS,
            "Too many items requested for the BatchGetItem call"
        );
        let level = read_level(&mut request)?;
        let reader = Arc::new(Reader::new(catalog, name_in_arn(&name), level, request).await?);
        for (position, key) in given.into_iter().enumerate() {
            let key = reader.table.exact_key(None, &key.into_item()?)?;
            keys.push(BatchKey {
                name: name.clone(),
                position,
                reader: Arc::clone(&reader),
                key,
            });
        }
    }
    params.finish()?;
    require!(
        !keys.is_empty(),
        "RequestItems must name at least one table"
    );
    check_distinct(keys.iter().map(|key| &key.key), DUPLICATE_IN_BATCH)?;

    let results = read_batch(catalog, &keys, bound).await?;
    if let Err(error) = &results[0]
        && results.iter().all(Result::is_err)
    {
        return Err(error.clone().into());
    }
    let mut found = BTreeMap::<&str, Vec<Item>>::new();
    let mut unprocessed = BTreeMap::<&str, Vec<Json>>::new();
    let mut results = results.into_iter();
    for key in &keys {
        let items = found.entry(&key.name).or_default();
        match results.next() {
            Some(Ok(stored)) => items.extend(key.reader.decode(stored, &mut capacity)?.0),
            _ => unprocessed
                .entry(&key.name)
                .or_default()
                .push(original[&key.name]["Keys"][key.position].clone()),
        }
    }
    let mut response = json!({ "UnprocessedKeys": {} });
    for (name, keys) in unprocessed {
        response["UnprocessedKeys"][name] = original[name].clone();
        response["UnprocessedKeys"][name]["Keys"] = keys.into();
    }
    Ok(print_with(
        "Responses",
        Some(found),
        capacity.report_all(response),
    ))
}
