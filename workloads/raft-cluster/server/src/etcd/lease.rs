//! The Lease service.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use prost::Message;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::{
    Empty, EtcdError, HeaderResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest,
    LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeRequest, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use quorate_grpc::unary::{PREFIX, prefix, prefixed};
use quorate_raft_cluster_core::{KvError, Op, Output, View};

use super::call::{Call, Chunks, Response, unexpected_output};
use super::encoding::{LEASE_KEYS, put_bytes};
use super::error::Result;
use super::range;
use crate::access::Rights;

/// The concurrent renewals of one stream. A client sends those of all its leases over one.
const MAX_RENEWALS: usize = 1024;
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

pub async fn grant(call: &Call, mut request: LeaseGrantRequest) -> Result<LeaseGrantResponse> {
    call.current_rights().await?;
    // etcd's minimum: one and a half election timeouts.
    request.ttl = request
        .ttl
        .max((call.server.settings.election_timeout_ms * 3).div_ceil(2000) as i64);
    match call.propose(Op::LeaseGrant(request)).await? {
        (header, Output::LeaseGrant(response)) => Ok(LeaseGrantResponse { header, ..response }),
        _ => Err(unexpected_output()),
    }
}

pub async fn revoke(call: &Call, request: LeaseRevokeRequest) -> Result<HeaderResponse> {
    check_keys(call, &call.current_rights().await?, request.id)?;
    let (mut header, _) = call.propose(Op::LeaseRevoke(request.id)).await?;
    // Ticks delete the keys beyond one revision's limit, and the client expects them all to be gone.
    if is_draining(call, request.id) {
        while is_draining(call, request.id) {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
        header = call.server.current_header()?;
    }
    Ok(HeaderResponse { header })
}

/// False if this member cannot read its state, so that a shutdown does not fail a revocation that
/// is committed.
fn is_draining(call: &Call, id: i64) -> bool {
    let found = call.server.read(|view| Ok(view.is_lease_draining(id)?));
    matches!(found, Ok((_, true)))
}

pub async fn keep_alive(call: Call, requests: Chunks) -> Result<Response> {
    call.rights()?;
    let responses = requests
        .map(move |request| renew(call.clone(), request))
        .buffered(MAX_RENEWALS);
    Ok(Response::Stream(responses.boxed()))
}

async fn renew(call: Call, request: Result<Bytes>) -> Result<Bytes> {
    let LeaseKeepAliveRequest { id } = Message::decode(request?)?;
    check_keys(&call, &call.continued_rights()?, id)?;
    let (revision, ttl) = call.server.keep_alives.renew(id).await?;
    Ok(prefixed(&LeaseKeepAliveResponse {
        header: call.server.header(revision),
        id,
        ttl,
    }))
}

/// Encodes the keys as it reads them, because a list of them is several times larger.
pub async fn time_to_live(call: &Call, request: LeaseTimeToLiveRequest) -> Result<Response> {
    let rights = call.begin_read(false).await?;
    let LeaseTimeToLiveRequest { id, keys } = request;
    let encoded = range::buffered(&call.server, move |server, view, max_bytes| {
        let mut out = Vec::from(prefixed(&LeaseTimeToLiveResponse {
            header: server.header(view.revision()?),
            ..view.time_to_live(id, false)?
        }));
        if keys {
            check_all(view, &rights, id, Type::Read)?;
            view.lease_keys(id, &mut |key| {
                put_bytes(&mut out, LEASE_KEYS, key);
                out.len() <= max_bytes
            })?;
        }
        if out.len() > max_bytes {
            return Err(EtcdError::ResponseTooLarge.into());
        }
        let prefix = prefix(out.len() - PREFIX);
        out[..PREFIX].copy_from_slice(&prefix);
        Ok(out.into())
    });
    encoded.await.map(Response::Message)
}

/// Needs read access to the keys of all leases.
pub async fn leases(call: &Call, _: Empty) -> Result<LeaseLeasesResponse> {
    let rights = call.begin_read(false).await?;
    let list = move |view: &View<'_>| -> Result<Vec<i64>, KvError> {
        let ids = view.lease_ids()?;
        if !matches!(rights, Rights::All) {
            for id in &ids {
                check_all(view, &rights, *id, Type::Read)?;
            }
        }
        Ok(ids)
    };
    let (header, ids) = call.server.scan(list).await?;
    Ok(LeaseLeasesResponse {
        header,
        leases: ids.into_iter().map(|id| LeaseStatus { id }).collect(),
    })
}

/// Checks write access to every key of a lease, since the lease decides when they are deleted.
pub fn check_keys(call: &Call, rights: &Rights, lease: i64) -> Result<()> {
    if lease == 0 || matches!(rights, Rights::All) {
        return Ok(());
    }
    let check = |view: &View<'_>| check_all(view, rights, lease, Type::Write);
    call.server.read(check).map(drop)
}

fn check_all(view: &View<'_>, rights: &Rights, lease: i64, access: Type) -> Result<(), KvError> {
    let mut checked = Ok(());
    if !matches!(rights, Rights::All) {
        view.lease_keys(lease, &mut |key| {
            checked = rights.check(access, &Bytes::copy_from_slice(key), &Bytes::new());
            checked.is_ok()
        })?;
    }
    Ok(checked?)
}
