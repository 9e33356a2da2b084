//! `PutItem`, `UpdateItem`, `DeleteItem`, `BatchWriteItem` and `TransactWriteItems`.

use std::collections::BTreeMap;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use quorate_kv_store_core::api::ReadLevel;
use serde_json::{Value as Json, json};

use super::item_collections::ItemCollections;
use super::{DUPLICATE_IN_BATCH, DUPLICATE_IN_TRANSACTION, all_or_cancel, check_distinct};
use crate::capacity::Capacity;
use crate::catalog::Catalog;
use crate::error::{Error, INVALID, Result, reject, require};
use crate::expression::{Condition, Expressions, Update};
use crate::layout;
use crate::params::Params;
use crate::shape::name_in_arn;
use crate::table::Table;
use crate::value::{Item, check_item, item_to_json};
use crate::write::{self, Change, Images, Outcome, Token, Write};

const MAX_BATCH_WRITES: usize = 25;
/// A parameter of `BatchWriteItem` that DynamoDB lacks. With it, `quorate kv import` stores an item
/// that is older than an index whose key it violates. As at the source, the index omits the item.
const ALLOW_VIOLATIONS: &str = "QuorateAllowIndexKeyViolations";
/// The member of the response that lists those items.
const VIOLATIONS: &str = "QuorateIndexKeyViolations";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Put,
    Update,
    Delete,
    Check,
}

/// A write that has not been checked against its table.
pub struct WriteRequest {
    pub kind: Kind,
    pub table: String,
    /// The item of a put, or else the key.
    pub attributes: Item,
    pub update: Update,
    pub condition: Option<Condition>,
    pub returns_item_on_failure: bool,
}

impl WriteRequest {
    fn unconditional(kind: Kind, table: String, params: &mut Params) -> Result<Self> {
        let attributes =
            params.required(if kind == Kind::Put { "Item" } else { "Key" }, Params::item)?;
        Ok(Self {
            kind,
            table,
            attributes,
            update: Update::default(),
            condition: None,
            returns_item_on_failure: false,
        })
    }

    fn parse(kind: Kind, mut params: Params, is_strict: bool) -> Result<Self> {
        let mut request = Self::unconditional(kind, params.table_name()?, &mut params)?;
        request.returns_item_on_failure =
            params.equals("ReturnValuesOnConditionCheckFailure", "ALL_OLD")?;
        let mut expressions = Expressions::new(&mut params, is_strict)?;
        if kind == Kind::Update {
            request.update = expressions.update()?;
        }
        request.condition = expressions.condition("ConditionExpression", "Expected")?;
        expressions.finish()?;
        params.finish()?;
        Ok(request)
    }

    async fn table(&self, catalog: &Catalog) -> Result<Arc<Table>> {
        let table = catalog.get(&self.table, ReadLevel::Strong).await;
        // DynamoDB reports an item's own faults before a missing table.
        table.or_else(|error| check_item(&self.attributes).and(Err(error)))
    }

    pub fn bind(self, table: Arc<Table>) -> Result<Write> {
        if self.kind == Kind::Put {
            table.check(&self.attributes, None)?;
        }
        self.bind_checked(table)
    }

    /// Like [`Self::bind`], but adds an invalid index key to `violations` instead of failing.
    fn bind_leniently(self, table: Arc<Table>, violations: &mut Vec<Json>) -> Result<Write> {
        if self.kind == Kind::Put {
            check_item(&self.attributes)?;
            if let Err(error) = table.check(&self.attributes, None) {
                let mut key = self.attributes.clone();
                key.retain(|name, _| table.key.contains(name));
                violations
                    .push(json!({ "TableName": table.name, "Key": key, "Message": error.message }));
            }
        }
        self.bind_checked(table)
    }

    /// The caller has checked the item of a put.
    fn bind_checked(self, table: Arc<Table>) -> Result<Write> {
        let key = if self.kind == Kind::Put {
            table.store_key(None, &self.attributes)?
        } else {
            table.exact_key(None, &self.attributes)?
        };
        if let Some(name) = self
            .update
            .targets
            .attributes()
            .find(|name| table.key.contains(name))
        {
            reject!("{INVALID} Cannot update attribute {name}. This attribute is part of the key");
        }
        let change = match self.kind {
            Kind::Put => Change::Put(self.attributes),
            Kind::Update => Change::Update(self.attributes, self.update),
            Kind::Delete => Change::Delete,
            Kind::Check => Change::Check,
        };
        Ok(Write {
            table,
            key,
            change,
            condition: self.condition,
            returns_item_on_failure: self.returns_item_on_failure,
        })
    }
}

/// The attributes that a value of `ReturnValues` asks for, if there are any.
pub fn returned(return_values: &str, write: &Write, images: Images) -> Option<Item> {
    let attributes = match (return_values, &write.change) {
        ("ALL_OLD", _) => images.old?,
        ("ALL_NEW", _) => images.new?,
        ("UPDATED_OLD", Change::Update(_, update)) => update.targets.apply(&images.old?),
        ("UPDATED_NEW", Change::Update(_, update)) => update.targets.apply(&images.new?),
        _ => return None,
    };
    (!attributes.is_empty()).then_some(attributes)
}

pub async fn write_item(catalog: &Catalog, kind: Kind, mut params: Params) -> Result<Json> {
    let mut capacity = Capacity::parse(&mut params)?;
    let mut collections = ItemCollections::parse(&mut params)?;
    let return_values: Option<String> = params.optional("ReturnValues")?;
    let return_values = return_values.as_deref().unwrap_or("NONE");
    require!(
        kind == Kind::Update || matches!(return_values, "ALL_OLD" | "NONE"),
        "ReturnValues can only be ALL_OLD or NONE"
    );
    let request =
        WriteRequest::parse(kind, params, catalog.config.is_strict).map_err(Error::counted)?;
    let table = request.table(catalog).await?;
    collections.add(&table, &request.attributes);
    let write = request.bind(table)?;
    let images = write.execute(catalog).await?;
    write.charge(&images, &mut capacity);
    let attributes = returned(return_values, &write, images);
    let response = Json::from_iter(attributes.map(|it| ("Attributes", item_to_json(it))));
    Ok(collections.report(capacity.report(response)))
}

/// The writes are independent. Those that fail are returned as unprocessed, unless all of them fail.
pub async fn batch_write_item(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let mut capacity = Capacity::parse(&mut params)?;
    let mut collections = ItemCollections::parse(&mut params)?;
    let mut tables = params.required("RequestItems", Params::object)?;
    let allows_violations = params.optional(ALLOW_VIOLATIONS)? == Some(true);
    params.finish()?;
    let (mut writes, mut origins) = (Vec::new(), Vec::new());
    let mut violations = Vec::new();
    for name in tables.names() {
        for request in tables.objects(&name)? {
            require!(
                writes.len() < MAX_BATCH_WRITES,
                "Too many items requested for the BatchWriteItem call"
            );
            let (variant, mut params) = request.variant(&["PutRequest", "DeleteRequest"])?;
            let kind = if variant == "PutRequest" {
                Kind::Put
            } else {
                Kind::Delete
            };
            origins.push((name.clone(), params.peek("Key").cloned()));
            let request =
                WriteRequest::unconditional(kind, name_in_arn(&name).into(), &mut params)?;
            params.finish()?;
            let table = request.table(catalog).await?;
            collections.add(&table, &request.attributes);
            writes.push(if allows_violations {
                request.bind_leniently(table, &mut violations)?
            } else {
                request.bind(table)?
            });
        }
    }
    require!(
        !writes.is_empty(),
        "RequestItems must name at least one table"
    );
    check_distinct(writes.iter().map(|write| &write.key), DUPLICATE_IN_BATCH)?;

    // An item's memory is reserved only while it is written.
    let keeps_images = capacity.is_requested();
    let results = join_all(writes.iter().map(|write| async move {
        let images = write.execute(catalog).await?;
        Ok::<_, Error>(keeps_images.then_some(images))
    }))
    .await;
    if results.iter().all(Result::is_err) {
        // An unknown outcome takes precedence, because the other errors promise that nothing changed.
        let errors = results.into_iter().filter_map(Result::err);
        return Err(errors
            .max_by_key(|error| error.status() == http::StatusCode::INTERNAL_SERVER_ERROR)
            .expect("the batch is not empty"));
    }
    let mut unprocessed = BTreeMap::<String, Vec<Json>>::new();
    for ((write, (name, key)), result) in writes.into_iter().zip(origins).zip(results) {
        match result {
            Ok(Some(images)) => write.charge(&images, &mut capacity),
            Ok(None) => {}
            Err(_) => unprocessed
                .entry(name)
                .or_default()
                .push(match write.change {
                    Change::Put(item) => json!({ "PutRequest": { "Item": item_to_json(item) } }),
                    _ => json!({ "DeleteRequest": { "Key": key } }),
                }),
        }
    }
    let mut response = json!({ "UnprocessedItems": unprocessed });
    if allows_violations {
        response[VIOLATIONS] = violations.into();
    }
    Ok(collections.report_all(capacity.report_all(response)))
}

/// Reads `ClientRequestToken`, which identifies the content of the member `list`.
pub fn request_token(params: &mut Params, list: &str) -> Result<Option<Token>> {
    let token: Option<String> = params.optional("ClientRequestToken")?;
    // `Json` prints an object's members in sorted order, so the client's order does not matter.
    Ok(token.zip(params.peek(list)).map(|(token, items)| Token {
        key: layout::token(&token),
        digest: Bytes::copy_from_slice(digest(&SHA256, items.to_string().as_bytes()).as_ref()),
    }))
}

pub async fn transact_write_items(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let mut capacity = Capacity::parse(&mut params)?.for_transaction();
    let mut collections = ItemCollections::parse(&mut params)?;
    let token = request_token(&mut params, "TransactItems")?;
    let mut requests = Vec::new();
    for request in params.objects("TransactItems")? {
        let (variant, params) = request.variant(&["Put", "Update", "Delete", "ConditionCheck"])?;
        let kind = match variant {
            "Put" => Kind::Put,
            "Update" => Kind::Update,
            "Delete" => Kind::Delete,
            _ => Kind::Check,
        };
        requests.push(WriteRequest::parse(kind, params, catalog.config.is_strict)?);
    }
    params.finish()?;
    let tables = try_join_all(requests.iter().map(|request| request.table(catalog))).await?;
    let mut writes = Vec::new();
    for (request, table) in requests.into_iter().zip(tables) {
        if request.kind != Kind::Check {
            collections.add(&table, &request.attributes);
        }
        // A key of the wrong schema cancels the transaction. Other faults invalidate the request.
        if table.key.matches(&request.attributes) {
            writes.push(Ok(request.bind(table)?));
        } else {
            writes.push(request.bind(table));
        }
    }
    transact(
        catalog,
        &all_or_cancel(writes)?,
        token,
        &mut capacity,
        |_, error| error,
    )
    .await?;
    Ok(collections.report_all(capacity.report_all(json!({}))))
}

/// Commits a transaction. `reason` turns the error of a write into its cancellation reason.
pub async fn transact(
    catalog: &Catalog,
    writes: &[Write],
    token: Option<Token>,
    capacity: &mut Capacity,
    reason: fn(&Write, Error) -> Error,
) -> Result<()> {
    check_distinct(
        writes.iter().map(|write| &write.key),
        DUPLICATE_IN_TRANSACTION,
    )?;
    match write::execute(catalog, writes, token.as_ref()).await? {
        Outcome::Committed(images) => writes
            .iter()
            .zip(&images)
            .for_each(|(write, images)| write.charge(images, capacity)),
        Outcome::Replayed => writes
            .iter()
            .for_each(|write| capacity.read(&write.table, None, 0, true)),
        Outcome::Canceled(errors) => {
            let reasons = writes
                .iter()
                .zip(errors)
                .map(|(write, error)| Some(reason(write, error?)));
            return Err(Error::canceled(reasons));
        }
    }
    Ok(())
}
