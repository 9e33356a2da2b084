//! `Query` and `Scan`.

use std::ops::Range;

use bytes::Bytes;
use serde_json::json;

use super::page::{PageRequest, Select, table_with_index};
use super::read_level;
use crate::body::print_with;
use crate::capacity::Capacity;
use crate::catalog::Catalog;
use crate::error::{Error, Result, reject, require};
use crate::expression::{Condition, Expressions};
use crate::layout;
use crate::params::Params;
use crate::table::KeyCondition;
use crate::value::item_to_json;

pub async fn query(catalog: &Catalog, mut params: Params, bound: Option<usize>) -> Result<Vec<u8>> {
    let capacity = Capacity::parse(&mut params)?;
    let (request, condition) = parse(catalog, params, true).await?;
    let keys = condition
        .expect("a query has a key condition")
        .range(request.schema())?;
    for name in request.filter.iter().flat_map(Condition::attributes) {
        require!(
            !request.schema().contains(name),
            "Filter Expression can only contain non-primary key attributes: Primary key attribute: {name}"
        );
    }
    respond(catalog, request, keys, capacity, bound).await
}

pub async fn scan(catalog: &Catalog, mut params: Params, bound: Option<usize>) -> Result<Vec<u8>> {
    let capacity = Capacity::parse(&mut params)?;
    let (segment, total): (u32, u32) = match (
        params.optional("Segment")?,
        params.optional("TotalSegments")?,
    ) {
        (None, None) => (0, 1),
        (Some(segment), Some(total)) => (segment, total),
        (Some(_), None) => reject!(
            "The TotalSegments parameter is required but was not present in the request \
            when Segment parameter is present"
        ),
        (None, Some(_)) => reject!(
            "The Segment parameter is required but was not present in the request \
            when parameter TotalSegments is present"
        ),
    };
    require!(
        segment < total,
        "The Segment parameter is zero-based and must be less than parameter TotalSegments"
    );
    let (request, _) = parse(catalog, params, false).await?;
    let keys = layout::segment(request.schema().id, segment, total);
    respond(catalog, request, keys, capacity, bound).await
}

impl Select {
    fn parse(params: &mut Params) -> Result<Self> {
        let projection = ["ProjectionExpression", "AttributesToGet"]
            .into_iter()
            .find(|name| params.has(name));
        match (params.optional::<String>("Select")?.as_deref(), projection) {
            (None, _) | (Some("SPECIFIC_ATTRIBUTES"), Some(_)) => Ok(Self::Projected),
            (Some("SPECIFIC_ATTRIBUTES"), None) => reject!(
                "Must specify the AttributesToGet or ProjectionExpression \
                when choosing to get SPECIFIC_ATTRIBUTES"
            ),
            (Some("COUNT"), Some(name)) => {
                reject!("Cannot specify the {name} when choosing to get only the Count")
            }
            (Some(select), Some(name)) => {
                reject!("Cannot specify the {name} when choosing to get {select}")
            }
            (Some("COUNT"), None) => Ok(Self::Count),
            (Some("ALL_ATTRIBUTES"), None) => Ok(Self::All),
            (Some(_), None) if params.has("IndexName") => Ok(Self::Projected),
            (Some(select), None) => {
                reject!("{select} can be used only when Querying using an IndexName")
            }
        }
    }
}

async fn parse(
    catalog: &Catalog,
    mut params: Params,
    is_query: bool,
) -> Result<(PageRequest, Option<KeyCondition>)> {
    let name = params.table_name()?;
    let select = Select::parse(&mut params).map_err(Error::counted)?;
    let reverse = is_query && params.optional("ScanIndexForward")? == Some(false);
    let index_name: Option<String> = params.optional("IndexName")?;
    let level = read_level(&mut params)?;
    let limit = params.optional("Limit")?.unwrap_or(u32::MAX);
    let start_key = params.item("ExclusiveStartKey")?;
    let mut expressions = Expressions::new(&mut params, catalog.config.is_strict)?;
    let projection = expressions.projection()?;
    let filter = expressions.condition(
        "FilterExpression",
        if is_query {
            "QueryFilter"
        } else {
            "ScanFilter"
        },
    )?;
    let key_condition = if is_query {
        expressions.condition("KeyConditionExpression", "KeyConditions")?
    } else {
        None
    };
    expressions.finish()?;
    params.finish()?;

    require!(
        !is_query || key_condition.is_some(),
        "Either the KeyConditions or KeyConditionExpression parameter must be specified in the request."
    );
    let key_condition = key_condition.map(KeyCondition::new).transpose()?;
    let table = table_with_index(catalog, &name, index_name.as_deref(), level).await?;
    let request = PageRequest {
        table,
        index_name,
        level,
        limit,
        start_key,
        select,
        projection,
        filter,
        reverse,
    };
    request.check_index()?;
    Ok((request, key_condition))
}

async fn respond(
    catalog: &Catalog,
    request: PageRequest,
    keys: Range<Bytes>,
    mut capacity: Capacity,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let page = request.read(catalog, &[keys], &mut capacity, bound).await?;
    let mut response = json!({ "Count": page.count, "ScannedCount": page.scanned });
    if let Some(key) = page.last_key {
        response["LastEvaluatedKey"] = item_to_json(key);
    }
    let items = (request.select != Select::Count).then_some(page.items);
    Ok(print_with("Items", items, capacity.report(response)))
}
