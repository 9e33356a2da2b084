//! The file routes that schedulers call on each other.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, Request, State};
use axum::response::Response;
use http::StatusCode;
use quorate_job_queue_core::files::{FileCall, FileReply, Object, UploadClass};
use quorate_job_queue_files::chunks;
use quorate_server_base::http::problem::bad_request;
use quorate_server_base::http::route_table::RouteTable;
use serde::Deserialize;

use super::peers::{CALL_PATH, OBJECTS_PATH};
use super::responses::{Result, failed, file_response, request_chunks, until_stopped};
use super::store::FileStore;

type Store = State<Arc<FileStore>>;

#[derive(Deserialize)]
struct ReadQuery {
    size: u64,
    offset: u64,
}

#[derive(Deserialize)]
struct WriteQuery {
    size: u64,
    class: UploadClass,
}

pub(in crate::scheduler) fn table() -> RouteTable<Arc<FileStore>> {
    let object = format!("{OBJECTS_PATH}/{{name}}");
    RouteTable::default()
        .post(CALL_PATH, call)
        .get(OBJECTS_PATH, names)
        .get(&object, read)
        .put(&object, write)
}

fn object(name: &str, size: u64) -> Result<Object> {
    Object::parse(name, size).ok_or_else(|| bad_request("name", "is not the name of an object"))
}

async fn call(State(store): Store, body: bytes::Bytes) -> Result<Json<FileReply>> {
    let call: FileCall =
        serde_json::from_slice(&body).map_err(|error| bad_request("body", error.to_string()))?;
    store.peers.call_locally(call).await.map(Json)
}

async fn names(State(store): Store) -> Result<Json<Vec<String>>> {
    store.local.names().await.map(Json).map_err(failed)
}

async fn read(
    State(store): Store,
    Path(name): Path<String>,
    Query(query): Query<ReadQuery>,
) -> Result<Response> {
    let content = store
        .read_here(&object(&name, query.size)?, query.offset)
        .await?;
    Ok(file_response(
        content,
        query.size.saturating_sub(query.offset),
        &store.peers.handle.stop,
    ))
}

async fn write(
    State(store): Store,
    Path(name): Path<String>,
    Query(query): Query<WriteQuery>,
    request: Request,
) -> Result<StatusCode> {
    let object = object(&name, query.size)?;
    let content = chunks::verified(request_chunks(request), object.blob.clone());
    let writing = store.write_to(&store.local, &object, query.class, content);
    until_stopped(&store.peers.handle.stop, writing).await
}
