//! PartiQL's `SELECT`: a page of items, or one item in a batch or a transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use aws_lc_rs::digest::{Digest, SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quorate_kv_store_core::api::{self, ReadLevel};
use serde_json::json;

use super::page::{self, PageRequest, table_with_index};
use super::read_level;
use crate::body::print_with;
use crate::capacity::Capacity;
use crate::catalog::Catalog;
use crate::error::{Error, Result, reject, require};
use crate::expression::{Condition, Path, Projection};
use crate::params::Params;
use crate::partiql::{self, Select, Statement, Verb};
use crate::table::Table;
use crate::value::{Item, codec, item_size};

/// The digest of a request's statement and parameters, which its `NextToken` is bound to.
pub fn identity(params: &Params) -> Digest {
    let request = json!([params.peek("Statement"), params.peek("Parameters")]);
    digest(&SHA256, request.to_string().as_bytes())
}

/// Executes a `SELECT` with the remaining parameters of `ExecuteStatement`.
pub async fn page(
    catalog: &Catalog,
    statement: &Statement,
    select: &Select,
    identity: Digest,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let mut capacity = Capacity::parse(&mut params)?;
    let level = read_level(&mut params)?;
    let limit = params.optional("Limit")?.unwrap_or(u32::MAX);
    let token: Option<String> = params.optional("NextToken")?;
    let start_key = token.map(|it| parse_token(&it, identity)).transpose()?;
    params.finish()?;
    // Whole attributes, because a projection would renumber the elements of lists.
    let attributes = select.columns.as_ref().map(|columns| {
        let names: BTreeSet<_> = columns.iter().map(|path| path.attribute.clone()).collect();
        Projection::new(names.into_iter().map(Path::new).collect())
    });
    let mut request = PageRequest {
        table: table_with_index(catalog, &statement.table, select.index.as_deref(), level).await?,
        index_name: select.index.clone(),
        level,
        limit,
        start_key,
        select: page::Select::Projected,
        projection: attributes.transpose()?,
        filter: statement.condition.clone(),
        reverse: false,
    };
    require!(
        select.index.is_none() || request.index().is_some(),
        "The table does not have the specified index"
    );
    request.check_index()?;
    let (ranges, reverse) =
        partiql::ranges(request.filter.as_ref(), request.schema(), &select.order)?;
    request.reverse = reverse;
    let page = request.read(catalog, &ranges, &mut capacity, bound).await?;
    let response = page.last_key.map_or(json!({}), |key| {
        let token = STANDARD.encode(codec::encode_labeled(&key, identity.as_ref()));
        json!({ "NextToken": token, "LastEvaluatedKey": key })
    });
    let items: Vec<_> = page
        .items
        .into_iter()
        .map(|item| select.project(item))
        .collect();
    Ok(print_with("Items", Some(items), capacity.report(response)))
}

fn parse_token(token: &str, identity: Digest) -> Result<Item> {
    let invalid = || Error::validation("Invalid NextToken");
    let bytes = STANDARD.decode(token).map_err(|_| invalid())?;
    let key = codec::decode(&bytes).map_err(|_| invalid())?;
    require!(
        bytes == codec::encode_labeled(&key, identity.as_ref()),
        "NextToken does not match request"
    );
    Ok(key)
}

/// A `SELECT` of one item.
pub struct Lookup {
    pub key: Bytes,
    table: Arc<Table>,
    select: Select,
    condition: Option<Condition>,
}

impl Lookup {
    pub fn new(statement: Statement, table: Arc<Table>, operation: &str) -> Result<Self> {
        let Verb::Select(select @ Select { index: None, .. }) = statement.verb else {
            reject!("Reads on indices are not supported within {operation}.");
        };
        let Some(key) = partiql::item_key(statement.condition.as_ref(), &table.key) else {
            reject!(
                "Select statements within {operation} must specify the primary key in the where clause."
            );
        };
        Ok(Self {
            key: table.exact_key(None, &key)?,
            table,
            select,
            condition: statement.condition,
        })
    }

    /// The selected attributes if the item matches, and the size of the whole item.
    pub fn decode(
        &self,
        stored: Option<api::Item>,
        level: ReadLevel,
        capacity: &mut Capacity,
    ) -> Result<(Option<Item>, usize)> {
        let item = stored
            .map(|stored| codec::decode(&stored.value))
            .transpose()?;
        let size = item.as_ref().map_or(0, item_size);
        capacity.read(&self.table, None, size, level == ReadLevel::Strong);
        let matching = item.filter(|item| self.condition.as_ref().is_none_or(|it| it.holds(item)));
        Ok((matching.map(|item| self.select.project(item)), size))
    }
}
