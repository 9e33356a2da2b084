//! `ExecuteStatement`, `BatchExecuteStatement` and `ExecuteTransaction`.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use quorate_kv_store_core::api::{self, ReadLevel};
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::select::{self, Lookup};
use super::write::{Kind, WriteRequest, request_token, returned, transact};
use super::{
    DUPLICATE_IN_BATCH, DUPLICATE_IN_TRANSACTION, all_or_cancel, check_distinct, read_level,
};
use crate::body::print_with;
use crate::capacity::Capacity;
use crate::catalog::Catalog;
use crate::error::{CONDITION_FAILED, DUPLICATE_ITEM, Error, NOT_FOUND, Result, require};
use crate::expression::{Condition, Operand, Operator, Path, Update};
use crate::params::Params;
use crate::partiql::{self, Statement, Verb};
use crate::table::Table;
use crate::value::{Item, Value};
use crate::write::{Change, Images, MAX_TRANSACTION_BYTES, Write};

/// Whether a request has a `SELECT`. It then writes nothing, so it can be run again.
pub fn is_read(params: &Params) -> bool {
    let lists = ["Statements", "TransactStatements"].map(|name| params.peek(name)?.as_array());
    let listed = lists
        .into_iter()
        .flatten()
        .flatten()
        .map(|it| &it["Statement"]);
    listed
        .chain(params.peek("Statement"))
        .filter_map(Json::as_str)
        .any(partiql::is_select)
}

/// A statement that has not been checked against its table.
struct Request {
    statement: Statement,
    returns_item_on_failure: bool,
}

/// The result of one statement of a batch or a transaction.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    #[serde(skip_serializing_if = "Option::is_none")]
    table_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    item: Option<Item>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Json>,
}

impl Request {
    fn parse(params: &mut Params, is_in_transaction: bool) -> Result<Self> {
        let parameters: Option<Vec<Json>> = params.optional("Parameters")?;
        let parameters = parameters.into_iter().flatten().map(Value::from_json);
        let statement = Statement::parse(
            &params.text("Statement")?,
            parameters.collect::<Result<_>>()?,
        )?;
        if is_in_transaction {
            require!(
                statement.returning.is_none(),
                "RETURNING clause is not supported in ExecuteTransaction."
            );
        } else {
            require!(
                !matches!(statement.verb, Verb::Exists),
                "EXISTS can only be used in ExecuteTransaction write requests."
            );
        }
        Ok(Self {
            statement,
            returns_item_on_failure: params
                .equals("ReturnValuesOnConditionCheckFailure", "ALL_OLD")?,
        })
    }

    fn is_select(&self) -> bool {
        matches!(self.statement.verb, Verb::Select(_))
    }

    fn into_write(self, table: Arc<Table>) -> Result<Write> {
        let Statement {
            table: name,
            verb,
            condition,
            ..
        } = self.statement;
        let key = partiql::item_key(condition.as_ref(), &table.key).ok_or_else(|| {
            Error::validation(
                "Where clause does not contain a mandatory equality on all key attributes",
            )
        });
        let partition = Operand::Path(Path::new(table.key.partition.name.clone()));
        let is_missing = Condition::Test(Operator::NotExists, vec![partition]);
        let none = Update::default();
        let (kind, attributes, update, condition) = match verb {
            Verb::Insert(item) => (Kind::Put, item, none, Some(is_missing)),
            // The clause tests the key, so it fails on a missing item.
            Verb::Update(update) => (Kind::Update, key?, update, condition),
            Verb::Exists => (Kind::Check, key?, none, condition),
            Verb::Delete => {
                let condition = condition.map(|it| Condition::Or(vec![is_missing, it]));
                (Kind::Delete, key?, none, condition)
            }
            Verb::Select(_) => unreachable!("a request with a SELECT has no writes"),
        };
        let request = WriteRequest {
            kind,
            table: name,
            attributes,
            update,
            condition,
            returns_item_on_failure: self.returns_item_on_failure,
        };
        request.bind(table)
    }
}

/// The only condition of an `INSERT` is that its item is new.
fn write_error(write: &Write, error: Error) -> Error {
    if error.code == CONDITION_FAILED && matches!(write.change, Change::Put(_)) {
        return Error::new(DUPLICATE_ITEM, "Duplicate primary key exists in table");
    }
    error
}

pub async fn execute_statement(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let identity = select::identity(&params);
    let request = Request::parse(&mut params, false)?;
    if let Verb::Select(query) = &request.statement.verb {
        return select::page(catalog, &request.statement, query, identity, params, bound).await;
    }
    let mut capacity = Capacity::parse(&mut params)?;
    // Tools send these with every statement. A write is consistent, and evaluates one item.
    read_level(&mut params)?;
    params.optional::<u32>("Limit")?;
    params.finish()?;
    let step = Step::new(catalog, request, ReadLevel::Strong).await?;
    let output = step.run(catalog, bound).await?;
    let items = Vec::from_iter(step.finish(output, &mut capacity)?);
    Ok(print_with("Items", Some(items), capacity.report(json!({}))))
}

/// A statement on one item, outside a transaction.
enum Step {
    Read(Lookup, ReadLevel),
    /// With its `RETURNING` clause.
    Write(Write, Option<&'static str>),
}

enum Output {
    Read(Option<api::Item>),
    Write(Images),
}

impl Step {
    async fn new(catalog: &Catalog, request: Request, level: ReadLevel) -> Result<Self> {
        if request.is_select() {
            let table = catalog.get(&request.statement.table, level).await?;
            let lookup = Lookup::new(request.statement, table, "BatchExecuteStatement")?;
            return Ok(Self::Read(lookup, level));
        }
        let table = catalog
            .get(&request.statement.table, ReadLevel::Strong)
            .await?;
        let returning = request.statement.returning;
        Ok(Self::Write(request.into_write(table)?, returning))
    }

    fn key(&self) -> &Bytes {
        match self {
            Self::Read(lookup, _) => &lookup.key,
            Self::Write(write, _) => &write.key,
        }
    }

    async fn run(&self, catalog: &Catalog, bound: Option<usize>) -> Result<Output> {
        Ok(match self {
            Self::Read(lookup, level) => {
                let stored = catalog.store.get_within(lookup.key.clone(), *level, bound);
                Output::Read(stored.await?)
            }
            Self::Write(write, _) => {
                let images = write.execute(catalog).await;
                Output::Write(images.map_err(|error| write_error(write, error))?)
            }
        })
    }

    /// The item for the response.
    fn finish(&self, output: Output, capacity: &mut Capacity) -> Result<Option<Item>> {
        match (self, output) {
            (Self::Read(lookup, level), Output::Read(stored)) => {
                Ok(lookup.decode(stored, *level, capacity)?.0)
            }
            (Self::Write(write, returning), Output::Write(images)) => {
                write.charge(&images, capacity);
                Ok(returning.and_then(|returning| returned(returning, write, images)))
            }
            _ => unreachable!("the output is this step's"),
        }
    }
}

/// The statements are independent, and each reports its own error.
pub async fn batch_execute_statement(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let mut capacity = Capacity::parse(&mut params)?;
    let is_read = is_read(&params);
    let mut steps = Vec::new();
    let mut responses = Vec::new();
    for mut params in params.objects("Statements")? {
        let level = read_level(&mut params)?;
        let request = Request::parse(&mut params, false);
        let mut response = Response::default();
        if let Ok(request) = &request {
            params.finish()?;
            require!(
                request.is_select() == is_read,
                "Read and write requests together in the same batch is not supported."
            );
            response.table_name = Some(request.statement.table.clone());
        }
        responses.push(response);
        steps.push(async move { Step::new(catalog, request?, level).await });
    }
    params.finish()?;
    let steps = join_all(steps).await;
    check_distinct(steps.iter().flatten().map(Step::key), DUPLICATE_IN_BATCH)?;
    let share = bound.map(|bound| bound / steps.len());
    let results: Vec<Result<_>> = join_all(steps.into_iter().map(|step| async move {
        let step = step?;
        Ok((step.run(catalog, share).await?, step))
    }))
    .await;
    for (response, result) in responses.iter_mut().zip(results) {
        match result.and_then(|(output, step)| step.finish(output, &mut capacity)) {
            Ok(item) => response.item = item,
            Err(error) if error.is_over_bound() => return Err(error),
            Err(error) => {
                response.table_name.take_if(|_| error.code == NOT_FOUND);
                response.error = Some(error.into_reason());
            }
        }
    }
    Ok(print_with(
        "Responses",
        Some(responses),
        capacity.report_all(json!({})),
    ))
}

pub async fn execute_transaction(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let mut capacity = Capacity::parse(&mut params)?.for_transaction();
    let token = request_token(&mut params, "TransactStatements")?;
    let is_read = is_read(&params);
    let mut requests = Vec::new();
    for mut params in params.objects("TransactStatements")? {
        let request = Request::parse(&mut params, true)?;
        params.finish()?;
        require!(
            request.is_select() == is_read,
            "ExecuteTransaction API does not support both read and write operations in the same request."
        );
        requests.push(request);
    }
    params.finish()?;
    let tables = try_join_all(
        requests
            .iter()
            .map(|it| catalog.get(&it.statement.table, ReadLevel::Strong)),
    )
    .await?;
    let parts = requests.into_iter().zip(tables);
    let responses = if is_read {
        let lookups = parts
            .map(|(it, table)| Lookup::new(it.statement, table, "ExecuteTransaction"))
            .collect::<Result<Vec<_>>>()?;
        read_snapshot(catalog, &lookups, &mut capacity, bound).await?
    } else {
        let writes = all_or_cancel(parts.map(|(it, table)| it.into_write(table)).collect())?;
        transact(catalog, &writes, token, &mut capacity, write_error).await?;
        Vec::new()
    };
    Ok(print_with(
        "Responses",
        Some(responses),
        capacity.report_all(json!({})),
    ))
}

async fn read_snapshot(
    catalog: &Catalog,
    lookups: &[Lookup],
    capacity: &mut Capacity,
    bound: Option<usize>,
) -> Result<Vec<Response>> {
    let keys: Vec<_> = lookups.iter().map(|lookup| lookup.key.clone()).collect();
    check_distinct(keys.iter(), DUPLICATE_IN_TRANSACTION)?;
    let mut responses = Vec::new();
    let mut bytes = 0;
    for (lookup, stored) in lookups
        .iter()
        .zip(catalog.store.get_many(keys, bound).await?)
    {
        let (item, size) = lookup.decode(stored, ReadLevel::Strong, capacity)?;
        bytes += size;
        require!(
            bytes <= MAX_TRANSACTION_BYTES,
            "Transaction response cannot be larger than 4 MB"
        );
        responses.push(Response {
            item,
            ..Response::default()
        });
    }
    Ok(responses)
}
