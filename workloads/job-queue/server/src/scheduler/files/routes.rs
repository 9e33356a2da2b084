//! The file routes of the HTTP API. The leader verifies an attempt's token in each call.

use std::sync::Arc;

use axum::extract::{Path, Request};
use axum::response::Response;
use axum::{Extension, Json};
use http::StatusCode;
use quorate_job_queue_core::api::Caller;
use quorate_job_queue_core::error::Error;
use quorate_job_queue_core::files::{
    AttemptToken, Blob, FileCall, FileKind, FileReply, InputList, MAX_NOTE_BYTES, Requester, Upload,
};
use quorate_server_base::http::body;
use quorate_server_base::http::openapi::RawBytes;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::bad_request;
use utoipa::{IntoParams, IntoResponses};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::buffers;
use super::responses::{
    Result, content_length, file_response, request_chunks, unexpected_reply, until_stopped,
};
use super::store::FileStore;
use crate::scheduler::handle::Handle;
use crate::scheduler::problems::problem;
use crate::scheduler::query::{BODY_TIMEOUT, Query, parse_id};
use crate::scheduler::schemas::{InvalidPath, Tenant};

type Store = Extension<Arc<FileStore>>;

/// The paths of [`routes`].
pub(in crate::scheduler) const PATHS: [&str; 6] = [
    "/api/v1/files/{sha256}",
    "/api/v1/jobs/{id}/files",
    "/api/v1/jobs/{id}/stdout",
    "/api/v1/jobs/{id}/stderr",
    "/api/v1/attempt/inputs",
    "/api/v1/attempt/note",
];

pub(in crate::scheduler) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(put_file))
        .routes(routes!(get_file))
        .routes(routes!(get_job_files))
        .routes(routes!(get_job_stdout))
        .routes(routes!(get_job_stderr))
        .routes(routes!(list_attempt_inputs))
        .routes(routes!(put_attempt_note))
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "it only describes the API")]
struct JobFileQuery {
    /// The attempt. The default is the latest.
    attempt: Option<u32>,
    /// The rank. The default is 0.
    rank: Option<u32>,
    /// The first byte.
    offset: Option<u64>,
}

#[derive(IntoResponses)]
#[expect(dead_code, reason = "it only describes the API")]
enum Download {
    /// The content.
    #[response(status = 200, content_type = "application/octet-stream")]
    Content(#[to_schema] RawBytes),
    /// The file was deleted to make room for newer ones.
    #[response(status = 409)]
    Evicted,
    /// The store has lost the file.
    #[response(status = 410)]
    Lost,
}

fn parse(request: &mut Request, known: &[&str]) -> Result<(Requester, Query)> {
    let token = request.extensions_mut().remove::<AttemptToken>();
    if token.is_some() {
        // `Query` needs a caller. The leader takes the tenant from the token.
        request
            .extensions_mut()
            .insert(Caller::Tenant(String::new()));
    }
    let query = Query::of(request, known)?;
    let user = Requester::User(query.caller.tenant().map(str::to_owned));
    Ok((token.map_or(user, Requester::Attempt), query))
}

fn attempt_token(request: &Request) -> Result<AttemptToken> {
    Parameters::of(request.uri(), &[])?;
    let token = request.extensions().get().cloned();
    token.ok_or_else(|| {
        problem(Error::Forbidden(
            "this route needs an attempt's token".into(),
        ))
    })
}

async fn download(store: &FileStore, call: FileCall, query: Query) -> Result<Response> {
    let offset = query.number("offset")?.unwrap_or(0);
    let FileReply::Object(object) = store.peers.call(call).await? else {
        return Err(unexpected_reply());
    };
    let length = object.blob.size.saturating_sub(offset);
    // Opening the object may read its first chunk.
    let first = buffers::for_chunk(length).await;
    let content = store.read(&object, offset).await?;
    Ok(file_response(
        buffers::reserved(content, length, first),
        length,
        &store.peers.handle.stop,
    ))
}

/// Stores a file under its SHA-256. The request needs a `Content-Length`.
#[utoipa::path(
    put, path = "/api/v1/files/{sha256}",
    params(
        ("sha256" = String, Path),
        ("as" = inline(Option<FileKind>), Query, description = "What the file is to the attempt that sends it"),
        Tenant,
    ),
    request_body(content = RawBytes, content_type = "application/octet-stream"),
    responses(
        (status = 204, description = "The file is durable"),
        (status = 409, description = "An upgrade has not finished"),
        (status = 507, description = "The tenant's limit is reached, or the store is full"),
        InvalidPath,
    ),
)]
async fn put_file(
    Extension(store): Store,
    Path(sha256): Path<String>,
    mut request: Request,
) -> Result<StatusCode> {
    let (requester, query) = parse(&mut request, &["as"])?;
    let upload = Upload {
        requester,
        blob: Blob {
            sha256,
            size: content_length(&request)?,
        },
        kind: query.get("as", "outputs, stdout or stderr")?,
    };
    until_stopped(
        &store.peers.handle.stop,
        store.upload(upload, request_chunks(request)),
    )
    .await
}

/// Returns a file by its SHA-256.
#[utoipa::path(
    get, path = "/api/v1/files/{sha256}",
    params(
        ("sha256" = String, Path),
        ("offset" = Option<u64>, Query, description = "The first byte"),
        ("job" = Option<u64>, Query, description = "The job that has the file. An attempt needs it for a dependency's file"),
        Tenant,
    ),
    responses(Download, InvalidPath),
)]
async fn get_file(
    Extension(store): Store,
    Path(sha256): Path<String>,
    mut request: Request,
) -> Result<Response> {
    let (requester, query) = parse(&mut request, &["offset", "job"])?;
    download(
        &store,
        FileCall::FindBlob {
            requester,
            sha256,
            job: query.number("job")?,
        },
        query,
    )
    .await
}

async fn job_file(
    store: &FileStore,
    id: &str,
    kind: FileKind,
    mut request: Request,
) -> Result<Response> {
    let (requester, query) = parse(&mut request, &["attempt", "rank", "offset"])?;
    let call = FileCall::FindJobFile {
        requester,
        job: parse_id(id)?,
        kind,
        attempt: query.get("attempt", "a number")?,
        rank: query.get("rank", "a number")?.unwrap_or(0),
    };
    download(store, call, query).await
}

/// Returns a job's output files as a tar archive.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}/files",
    params(("id" = u64, Path), JobFileQuery, Tenant),
    responses(Download, InvalidPath),
)]
async fn get_job_files(
    Extension(store): Store,
    Path(id): Path<String>,
    request: Request,
) -> Result<Response> {
    job_file(&store, &id, FileKind::Outputs, request).await
}

/// Returns a job's complete standard output.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}/stdout",
    params(("id" = u64, Path), JobFileQuery, Tenant),
    responses(Download, InvalidPath),
)]
async fn get_job_stdout(
    Extension(store): Store,
    Path(id): Path<String>,
    request: Request,
) -> Result<Response> {
    job_file(&store, &id, FileKind::Stdout, request).await
}

/// Returns a job's complete standard error.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}/stderr",
    params(("id" = u64, Path), JobFileQuery, Tenant),
    responses(Download, InvalidPath),
)]
async fn get_job_stderr(
    Extension(store): Store,
    Path(id): Path<String>,
    request: Request,
) -> Result<Response> {
    job_file(&store, &id, FileKind::Stderr, request).await
}

/// Lists the inputs of the attempt whose token is sent.
#[utoipa::path(
    get, path = "/api/v1/attempt/inputs",
    responses(
        (status = 200, description = "OK", body = InputList),
        (status = 409, description = "The input archive was deleted to make room"),
    ),
)]
async fn list_attempt_inputs(Extension(store): Store, request: Request) -> Result<Json<InputList>> {
    let call = FileCall::ListInputs(attempt_token(&request)?);
    match store.peers.call(call).await? {
        FileReply::Inputs(inputs) => Ok(Json(inputs)),
        _ => Err(unexpected_reply()),
    }
}

/// Records why files of the attempt whose token is sent were not stored.
#[utoipa::path(
    put, path = "/api/v1/attempt/note",
    request_body = String,
    responses((status = 204, description = "The note is stored")),
)]
async fn put_attempt_note(Extension(store): Store, request: Request) -> Result<StatusCode> {
    let token = attempt_token(&request)?;
    let note = body::read(
        request.into_body(),
        BODY_TIMEOUT,
        MAX_NOTE_BYTES,
        "the limit on notes",
    )
    .await?;
    let note = String::from_utf8(note.into()).map_err(|_| bad_request("body", "must be UTF-8"))?;
    store.peers.call(FileCall::SetNote(token, note)).await?;
    Ok(StatusCode::NO_CONTENT)
}
