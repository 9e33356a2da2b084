//! The AWS JSON 1.0 protocol: dispatch by `X-Amz-Target`, and responses.

use std::sync::Arc;

use http::{Response, StatusCode};
use quorate_kv_store_core::api;
use serde_json::Value as Json;

use crate::body::{self, print};
use crate::catalog::{Catalog, Timing};
use crate::config::Config;
use crate::error::Result;
use crate::jobs;
use crate::layout::PAGE_BYTES;
use crate::operation::disabled::{self, unknown_operation};
use crate::operation::write::Kind;
use crate::operation::{get, query, statements, stream_admin, streams, tables, tags, write};
use crate::params::Params;
use crate::runtime::Runtime;
use crate::shape;
use crate::store::Store;

/// The largest request body.
pub const MAX_REQUEST_BYTES: usize = 16 << 20;

/// The DynamoDB API of one member.
#[derive(Clone)]
pub struct DynamoDb {
    pub(crate) catalog: Arc<Catalog>,
}

/// A parsed request.
pub struct Call {
    operation: String,
    params: Params,
    bound: Option<usize>,
}

/// What a request needs from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A read that any replica may serve.
    EventualRead,
    /// A read that needs a quorum.
    StrongRead,
    Write,
}

impl Access {
    /// The access of an operation, unless its parameters ask for a consistent read.
    pub fn of_target(target: &str) -> Self {
        let is_any = |verbs: &[&str]| verbs.iter().any(|verb| target.contains(verb));
        if is_any(&["TransactGet", "Describe", "List", "GetShard", "GetRecords"]) {
            Self::StrongRead
        } else if is_any(&["GetItem", "Query", "Scan"]) {
            Self::EventualRead
        } else {
            Self::Write
        }
    }
}

impl Call {
    /// Parses the `X-Amz-Target` header and the body, and checks the request's shape.
    pub fn parse(target: &str, body: &[u8], config: Config) -> Result<Self> {
        let operation = match target.split_once("_20120810.") {
            Some(("Quorate", name)) if stream_admin::OPERATIONS.contains(&name) => name,
            Some((_, name)) if stream_admin::OPERATIONS.contains(&name) => {
                return Err(unknown_operation(target));
            }
            Some(("DynamoDB", name)) if !streams::OPERATIONS.contains(&name) => name,
            Some(("DynamoDBStreams", name)) if streams::OPERATIONS.contains(&name) => name,
            _ => return Err(unknown_operation(target)),
        };
        let json = body::parse(body)?;
        if json.is_object() {
            shape::check(operation, &json, config.is_strict)?;
        }
        Ok(Self {
            operation: operation.into(),
            params: Params::new(json)?,
            bound: None,
        })
    }

    /// About how many bytes of items the request can hold at once, if it reads items.
    pub fn max_read_bytes(&self) -> Option<usize> {
        Some(match self.operation.as_str() {
            "GetItem" => api::MAX_VALUE_BYTES,
            "BatchGetItem" => get::MAX_BATCH_BYTES,
            "TransactGetItems" => api::MAX_READ_MEMORY_BYTES,
            // A local index fetches a batch of whole items for its entries.
            "Query" | "Scan" if self.params.has("IndexName") => get::MAX_BATCH_BYTES,
            // The last item ends beyond the page's limit.
            "Query" | "Scan" => PAGE_BYTES as usize + api::MAX_VALUE_BYTES,
            "GetRecords" => PAGE_BYTES as usize + api::MAX_LOG_ENTRY_BYTES,
            _ if self.is_select() => get::MAX_BATCH_BYTES,
            _ => return None,
        })
    }

    fn is_select(&self) -> bool {
        self.operation.contains("Execute") && statements::is_read(&self.params)
    }

    /// Makes a read fail with [`crate::Error::is_over_bound`] if its items exceed `bound` bytes.
    pub fn within(self, bound: Option<usize>) -> Self {
        Self { bound, ..self }
    }

    /// The request's class in metrics.
    pub fn access(&self) -> Access {
        let is_consistent = match self.operation.as_str() {
            "GetItem" | "Query" | "Scan" => {
                self.params.peek("ConsistentRead") == Some(&Json::Bool(true))
            }
            "BatchGetItem" => {
                let tables = self.params.peek("RequestItems").and_then(Json::as_object);
                tables
                    .into_iter()
                    .flatten()
                    .any(|(_, table)| table["ConsistentRead"] == Json::Bool(true))
            }
            name if self.is_select() => {
                let batch = self.params.peek("Statements").and_then(Json::as_array);
                let levels = batch.into_iter().flatten().map(|it| &it["ConsistentRead"]);
                name == "ExecuteTransaction"
                    || levels
                        .chain(self.params.peek("ConsistentRead"))
                        .any(|it| *it == Json::Bool(true))
            }
            "GetResourcePolicy" => true,
            name => return Access::of_target(name),
        };
        if is_consistent {
            Access::StrongRead
        } else {
            Access::EventualRead
        }
    }
}

impl DynamoDb {
    /// The API on this member's store.
    pub fn new(
        store: Arc<dyn Store>,
        runtime: Arc<dyn Runtime>,
        timing: Timing,
        config: Config,
    ) -> Self {
        Self {
            catalog: Arc::new(Catalog::new(store, runtime, timing, config)),
        }
    }

    /// Runs backfills, purges, TTL deletions and shard splits, until the future is dropped.
    pub async fn run_jobs(self) {
        jobs::run(self.catalog).await;
    }

    /// Returns the response's body. If the future is dropped, latches are held until they time out.
    pub async fn execute(
        &self,
        Call {
            operation,
            params,
            bound,
        }: Call,
    ) -> Result<Vec<u8>> {
        let catalog = &self.catalog;
        let response = match operation.as_str() {
            "GetItem" => return get::get_item(catalog, params, bound).await,
            "BatchGetItem" => return get::batch_get_item(catalog, params, bound).await,
            "TransactGetItems" => return get::transact_get_items(catalog, params, bound).await,
            "PutItem" => write::write_item(catalog, Kind::Put, params).await,
            "UpdateItem" => write::write_item(catalog, Kind::Update, params).await,
            "DeleteItem" => write::write_item(catalog, Kind::Delete, params).await,
            "BatchWriteItem" => write::batch_write_item(catalog, params).await,
            "TransactWriteItems" => write::transact_write_items(catalog, params).await,
            "Query" => return query::query(catalog, params, bound).await,
            "Scan" => return query::scan(catalog, params, bound).await,
            "ExecuteStatement" => {
                return statements::execute_statement(catalog, params, bound).await;
            }
            "BatchExecuteStatement" => {
                return statements::batch_execute_statement(catalog, params, bound).await;
            }
            "ExecuteTransaction" => {
                return statements::execute_transaction(catalog, params, bound).await;
            }
            "CreateTable" => tables::create_table(catalog, params).await,
            "DescribeTable" => tables::describe_table(catalog, params).await,
            "UpdateTable" => tables::update_table(catalog, params).await,
            "DeleteTable" => tables::delete_table(catalog, params).await,
            "ListTables" => tables::list_tables(catalog, params).await,
            "UpdateTimeToLive" => tables::update_time_to_live(catalog, params).await,
            "DescribeTimeToLive" => tables::describe_time_to_live(catalog, params).await,
            "ListStreams" => streams::list_streams(&*catalog.store, params).await,
            "DescribeStream" => streams::describe_stream(catalog, params).await,
            "GetShardIterator" => streams::get_shard_iterator(catalog, params).await,
            "GetRecords" => return streams::get_records(catalog, params, bound).await,
            "DescribeStreamSize" => {
                stream_admin::describe_stream_size(&*catalog.store, params).await
            }
            "TrimStream" => stream_admin::trim_stream(catalog, params).await,
            "UpdateContinuousBackups" => tables::update_continuous_backups(catalog, params).await,
            "DescribeContinuousBackups" => {
                tables::describe_continuous_backups(catalog, params).await
            }
            "TagResource" => tags::tag_resource(catalog, params).await,
            "UntagResource" => tags::untag_resource(catalog, params).await,
            "ListTagsOfResource" => tags::list_tags_of_resource(catalog, params).await,
            other => disabled::execute(catalog, other, params).await,
        };
        response.map(print)
    }
}

/// The HTTP response for a result, with the checksum that SDKs verify.
pub fn http_response(result: Result<Vec<u8>>) -> Response<Vec<u8>> {
    let (status, body) = match result {
        Ok(body) => (StatusCode::OK, body),
        Err(error) => (error.status(), print(error.into_json())),
    };
    Response::builder()
        .status(status)
        .header("content-type", "application/x-amz-json-1.0")
        .header("x-amz-crc32", crc32fast::hash(&body))
        .header("x-amzn-requestid", format!("{:032X}", fastrand::u128(..)))
        .body(body)
        .expect("the headers are valid")
}
