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
use quorate_grpc::unary::prefixed;
use quorate_raft_cluster_core::{KvError, Op, Output, View};

use super::call::{Call, Chunks, Response, unexpected_output};
use super::error::Result;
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

pub async fn time_to_live(
    call: &Call,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse> {
    let rights = call.begin_read(false).await?;
    let (header, response) = call
        .server
        .scan(move |view| Ok(view.time_to_live(request.id, request.keys)?))
        .await?;
    check_all(&rights, &response.keys, Type::Read)?;
    Ok(LeaseTimeToLiveResponse { header, ..response })
}

/// Needs read access to the keys of all leases.
pub async fn leases(call: &Call, _: Empty) -> Result<LeaseLeasesResponse> {
    let rights = call.begin_read(false).await?;
    let list = move |view: &View<'_>| -> Result<Vec<i64>, KvError> {
        let ids = view.lease_ids()?;
        if !matches!(rights, Rights::All) {
            for id in &ids {
                check_all(&rights, &view.time_to_live(*id, true)?.keys, Type::Read)?;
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
    let (_, lease) = call
        .server
        .read(|view| Ok(view.time_to_live(lease, true)?))?;
    Ok(check_all(rights, &lease.keys, Type::Write)?)
}

fn check_all(rights: &Rights, keys: &[Bytes], access: Type) -> Result<(), EtcdError> {
    keys.iter()
        .try_for_each(|key| rights.check(access, key, &Bytes::new()))
}
