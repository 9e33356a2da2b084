//! The KV service's writes and transactions.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, EtcdError, HeaderResponse,
    PutRequest, PutResponse, TxnRequest, TxnResponse,
};
use quorate_grpc::unary::prefixed;
use quorate_raft_cluster_core::{Op, Output, validate};
use quorate_server_base::client_memory::Reservation;
use tonic::Code;

use super::call::{Call, Response, unexpected_output};
use super::error::{Error, Result};
use super::write_reply::Returned;
use super::{large_delete, lease, range};
use crate::access::Rights;
use crate::reply_memory;

const PURGE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The response to a write, and the memory that was reserved for it.
pub type Reserved<T> = (T, Reservation);

pub async fn put(call: &Call, request: PutRequest) -> Result<Response> {
    write_put(call, request).await.map(encode)
}

pub async fn delete_range(call: &Call, request: DeleteRangeRequest) -> Result<Response> {
    write_delete(call, request).await.map(encode)
}

pub async fn txn(call: &Call, request: TxnRequest) -> Result<Response> {
    if validate::is_read_only(&request) {
        return Box::pin(read_txn(call, request)).await;
    }
    write_txn(call, request).await.map(encode)
}

fn encode((response, reservation): Reserved<impl Message>) -> Response {
    Response::Message(reply_memory::attach(prefixed(&response), reservation))
}

pub async fn write_put(call: &Call, request: PutRequest) -> Result<Reserved<PutResponse>> {
    validate::put(&request)?;
    check_put(call, &call.current_rights().await?, &request)?;
    let reservation = Returned::by_put(&request).reserve(call).await?;
    match call.propose(Op::Put(request)).await? {
        (header, Output::Put(response)) => Ok((PutResponse { header, ..response }, reservation)),
        _ => Err(unexpected_output()),
    }
}

pub async fn write_delete(
    call: &Call,
    request: DeleteRangeRequest,
) -> Result<Reserved<DeleteRangeResponse>> {
    validate::delete_range(&request)?;
    check_write(
        &call.current_rights().await?,
        &request.key,
        &request.range_end,
        request.prev_kv,
    )?;
    let reservation = Returned::by_delete(&request).reserve(call).await?;
    let response = match call.propose(Op::DeleteRange(request.clone())).await {
        Ok((header, Output::DeleteRange(response))) => DeleteRangeResponse { header, ..response },
        Ok(_) => return Err(unexpected_output()),
        Err(error)
            if error.is(EtcdError::DeleteTooLarge) || error.is(EtcdError::ResponseTooLarge) =>
        {
            Box::pin(large_delete::delete(call, request)).await?
        }
        Err(error) => return Err(error),
    };
    Ok((response, reservation))
}

pub async fn write_txn(call: &Call, request: TxnRequest) -> Result<Reserved<TxnResponse>> {
    validate::txn(&request, call.server.settings.max_batch_operations)?;
    check_txn(call, &call.current_rights().await?, &request)?;
    let reservation = Returned::by_txn(&request).reserve(call).await?;
    match call.propose(Op::Txn(request)).await? {
        (header, Output::Txn(response)) => Ok((TxnResponse { header, ..response }, reservation)),
        _ => Err(unexpected_output()),
    }
}

async fn read_txn(call: &Call, request: TxnRequest) -> Result<Response> {
    validate::txn(&request, call.server.settings.max_batch_operations)?;
    // A transaction that only compares has not asked for a stale answer.
    let is_serializable = operations(&request).next().is_some()
        && operations(&request)
            .all(|op| matches!(op, Request::RequestRange(range) if range.serializable));
    check_txn(call, &call.begin_read(is_serializable).await?, &request)?;
    range::buffered(&call.server, move |server, view, max_bytes| {
        let header = server.header(view.revision()?);
        Ok(prefixed(&TxnResponse {
            header,
            ..view.txn(&request, max_bytes)?
        }))
    })
    .await
    .map(Response::Message)
}

pub async fn compact(call: &Call, request: CompactionRequest) -> Result<HeaderResponse> {
    let (header, _) = call.propose(Op::Compact(request.revision)).await?;
    while request.physical && call.server.snapshot()?.header.is_purging {
        tokio::time::sleep(PURGE_POLL_INTERVAL).await;
    }
    Ok(HeaderResponse { header })
}

fn operations(txn: &TxnRequest) -> impl Iterator<Item = &Request> {
    txn.success
        .iter()
        .chain(&txn.failure)
        .filter_map(|op| op.request.as_ref())
}

fn check_txn(call: &Call, rights: &Rights, txn: &TxnRequest) -> Result<()> {
    for compare in &txn.compare {
        rights.check(Type::Read, &compare.key, &compare.range_end)?;
    }
    operations(txn).try_for_each(|op| match op {
        Request::RequestRange(op) => Ok(rights.check(Type::Read, &op.key, &op.range_end)?),
        Request::RequestPut(op) => check_put(call, rights, op),
        Request::RequestDeleteRange(op) => check_write(rights, &op.key, &op.range_end, op.prev_kv),
        Request::RequestTxn(op) => check_txn(call, rights, op),
    })
}

fn check_put(call: &Call, rights: &Rights, put: &PutRequest) -> Result<()> {
    let limit = call.server.settings.max_key_bytes;
    if put.key.len() > limit {
        let why = format!("the key is longer than {limit} bytes; raise spec.limits.maxKeyBytes");
        return Err(Error::other(Code::InvalidArgument, why));
    }
    check_write(rights, &put.key, &Bytes::new(), put.prev_kv)?;
    lease::check_keys(call, rights, put.lease)
}

fn check_write(rights: &Rights, key: &Bytes, range_end: &Bytes, prev_kv: bool) -> Result<()> {
    if prev_kv {
        rights.check(Type::Read, key, range_end)?;
    }
    Ok(rights.check(Type::Write, key, range_end)?)
}
