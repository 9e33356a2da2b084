//! Scans and batches of a table's items.

use anyhow::{Result, bail};
use serde_json::{Value as Json, json};

use crate::client::{Client, back_off, take_list};

pub const MAX_BATCH_ITEMS: usize = 25;
/// As JSON, 25 items can exceed the limit on a request.
const BATCH_BYTES: usize = 1 << 20;
/// A response has processed at least one item, so this many always suffice.
const MAX_BATCH_ATTEMPTS: u32 = MAX_BATCH_ITEMS as u32;
/// A resumed copy repeats whole pages.
pub const PAGE_ITEMS: usize = 500;

/// One page of a segment, and the key to continue at. That is null at the start and at the end.
pub async fn scan(
    client: &Client,
    table: &str,
    segment: usize,
    total: usize,
    after: &Json,
) -> Result<(Vec<Json>, Json)> {
    let request = json!({
        "TableName": table,
        "Segment": segment,
        "TotalSegments": total,
        "ExclusiveStartKey": after,
        "Limit": PAGE_ITEMS,
        "ConsistentRead": true,
    });
    let mut page = client.call("Scan", request).await?;
    Ok((
        take_list(&mut page["Items"]),
        page["LastEvaluatedKey"].take(),
    ))
}

pub async fn is_empty(client: &Client, table: &str) -> Result<bool> {
    let mut after = Json::Null;
    loop {
        let (items, next) = scan(client, table, 0, 1, &after).await?;
        if !items.is_empty() || next.is_null() {
            return Ok(items.is_empty());
        }
        after = next;
    }
}

pub fn put_request(item: Json) -> Json {
    Json::from_iter([("PutRequest", Json::from_iter([("Item", item)]))])
}

/// Sends put and delete requests for distinct items.
pub async fn write(client: &Client, table: &str, requests: Vec<Json>) -> Result<()> {
    let mut requests = requests.into_iter().peekable();
    while requests.peek().is_some() {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(request) =
            requests.next_if(|_| batch.len() < MAX_BATCH_ITEMS && bytes < BATCH_BYTES)
        {
            bytes += request.to_string().len();
            batch.push(request);
        }
        write_batch(client, table, batch).await?;
    }
    Ok(())
}

async fn write_batch(client: &Client, table: &str, mut batch: Vec<Json>) -> Result<()> {
    for attempt in 0..MAX_BATCH_ATTEMPTS {
        let request = json!({ "RequestItems": { table: batch } });
        let mut response = client.call("BatchWriteItem", request).await?;
        batch = take_list(&mut response["UnprocessedItems"][table]);
        if batch.is_empty() {
            return Ok(());
        }
        back_off(attempt).await;
    }
    bail!("{} keeps leaving writes unprocessed", client.name)
}

/// Makes the target's items with these keys equal to the source's current ones.
pub async fn synchronize(
    source: &Client,
    target: &Client,
    table: &str,
    keys: &[String],
) -> Result<()> {
    let keys = keys.iter().map(|key| serde_json::from_str(key));
    let mut keys: Vec<Json> = keys.collect::<Result<_, _>>()?;
    let items = get_batch(source, table, keys.clone()).await?;
    let has_key = |item: &Json, key: &Json| {
        key.as_object()
            .into_iter()
            .flatten()
            .all(|(name, value)| item[name] == *value)
    };
    keys.retain(|key| !items.iter().any(|item| has_key(item, key)));
    // The deletes go first, in case the source spells a number differently in a key and its item.
    let deletes = keys
        .iter()
        .map(|key| json!({ "DeleteRequest": { "Key": key } }));
    write(target, table, deletes.collect()).await?;
    write(target, table, items.into_iter().map(put_request).collect()).await
}

async fn get_batch(client: &Client, table: &str, mut keys: Vec<Json>) -> Result<Vec<Json>> {
    let mut items = Vec::new();
    for attempt in 0..MAX_BATCH_ATTEMPTS {
        let request =
            json!({ "RequestItems": { table: { "Keys": keys, "ConsistentRead": true } } });
        let mut response = client.call("BatchGetItem", request).await?;
        items.extend(take_list(&mut response["Responses"][table]));
        keys = take_list(&mut response["UnprocessedKeys"][table]["Keys"]);
        if keys.is_empty() {
            return Ok(items);
        }
        back_off(attempt).await;
    }
    bail!("{} keeps leaving reads unprocessed", client.name)
}
