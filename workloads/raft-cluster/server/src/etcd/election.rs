//! The Election and Lock services. Each contender writes the key `NAME/LEASE`, and the oldest key
//! wins. etcd's clients use the same keys when they run the protocol themselves.

use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_etcd_proto::compare::{CompareTarget, TargetUnion};
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::range_request::{SortOrder, SortTarget};
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::{
    CampaignRequest, CampaignResponse, Compare, DeleteRangeRequest, EtcdError, HeaderResponse,
    KeyValue, LeaderKey, LeaderRequest, LeaderResponse, LeaseGrantRequest, LockRequest,
    LockResponse, ProclaimRequest, PutRequest, RangeRequest, RequestOp, ResignRequest,
    ResponseHeader, TxnRequest, UnlockRequest,
};
use quorate_grpc::unary::prefixed;
use quorate_raft_cluster_core::Interval;
use tonic::Code;

use super::call::{Call, Response};
use super::error::{Error, Result};
use super::{kv, lease};
use crate::watches::Update;

/// The TTL of the lease that a contender without one gets, as in etcd.
const DEFAULT_TTL_SECONDS: i64 = 60;

pub async fn lock(call: &Call, LockRequest { name, lease }: LockRequest) -> Result<LockResponse> {
    let (header, leader) = acquire(
        call,
        CampaignRequest {
            name,
            lease,
            value: Bytes::new(),
        },
    )
    .await?;
    Ok(LockResponse {
        header,
        key: leader.key,
    })
}

pub async fn unlock(call: &Call, request: UnlockRequest) -> Result<HeaderResponse> {
    Ok(HeaderResponse {
        header: kv::write_delete(call, delete(request.key)).await?.0.header,
    })
}

pub async fn campaign(call: &Call, request: CampaignRequest) -> Result<CampaignResponse> {
    let (header, leader) = acquire(call, request).await?;
    Ok(CampaignResponse {
        header,
        leader: Some(leader),
    })
}

pub async fn proclaim(call: &Call, request: ProclaimRequest) -> Result<HeaderResponse> {
    let LeaderKey {
        key, rev, lease, ..
    } = request.leader.ok_or_else(missing_leader)?;
    let put = PutRequest {
        key: key.clone(),
        value: request.value,
        lease,
        ..PutRequest::default()
    };
    let (response, _) = kv::write_txn(
        call,
        guarded(key, CompareTarget::Create, rev, Request::RequestPut(put)),
    )
    .await?;
    if !response.succeeded {
        return Err(Error::new(Code::Unknown, "election: not leader"));
    }
    Ok(HeaderResponse {
        header: response.header,
    })
}

pub async fn resign(call: &Call, request: ResignRequest) -> Result<HeaderResponse> {
    let LeaderKey { key, rev, .. } = request.leader.ok_or_else(missing_leader)?;
    let txn = guarded(
        key.clone(),
        CompareTarget::Create,
        rev,
        Request::RequestDeleteRange(delete(key)),
    );
    Ok(HeaderResponse {
        header: kv::write_txn(call, txn).await?.0.header,
    })
}

pub async fn leader(call: &Call, request: LeaderRequest) -> Result<LeaderResponse> {
    call.begin_read(false).await?;
    match first(call, contenders(&request.name)).await? {
        (revision, Some(kv)) => Ok(LeaderResponse {
            header: call.server.header(revision),
            kv: Some(kv),
        }),
        (_, None) => Err(Error::new(Code::Unknown, "election: no leader")),
    }
}

/// Streams the current leader, and then every proclamation and every new leader.
pub async fn observe(call: &Call, request: LeaderRequest) -> Result<Response> {
    call.begin_read(false).await?;
    let mut query = contenders(&request.name);
    query.revision = first(call, query.clone()).await?.0 as i64;
    let leaders = stream::try_unfold(
        (call.clone(), query, None),
        async |(call, mut query, last)| {
            loop {
                let (revision, kv) = match first(&call, query.clone()).await {
                    Err(error) if error.is(EtcdError::Compacted) => {
                        query.revision = call.server.snapshot()?.header.revision as i64;
                        continue;
                    }
                    found => (query.revision as u64, found?.1),
                };
                if kv.is_some() && kv != last {
                    let response = LeaderResponse {
                        header: call.server.header(revision),
                        kv,
                    };
                    return Ok(Some((prefixed(&response), (call, query, response.kv))));
                }
                let keys = kv.map_or_else(
                    || Interval::new(&query.key, &query.range_end),
                    |kv| Interval::key(&kv.key),
                );
                query.revision = next_change(&call, vec![keys], revision).await? as i64;
            }
        },
    );
    Ok(Response::Stream(leaders.boxed()))
}

/// Waits until the caller's key is the oldest.
async fn acquire(
    call: &Call,
    request: CampaignRequest,
) -> Result<(Option<ResponseHeader>, LeaderKey)> {
    // In a task, so that a cancelled call still learns what it has written, and removes it.
    let joined = tokio::spawn(Contender::join(call.clone(), request)).await;
    let mut contender = joined.map_err(|error| Error::other(Code::Internal, error))??;
    let own = contender.key.clone();
    let mut query = RangeRequest {
        max_create_revision: own.rev,
        limit: 2,
        keys_only: true,
        ..contenders(&own.name)
    };
    query.set_sort_order(SortOrder::Descend);
    loop {
        call.read_index().await?;
        let (revision, kvs) = read(call, query.clone()).await?;
        if !kvs.iter().any(|kv| kv.key == own.key) {
            return Err(Error::new(Code::Unknown, "mutex: session is expired"));
        }
        let Some(predecessor) = kvs.iter().find(|kv| kv.key != own.key) else {
            contender.leaves_on_drop = false;
            return Ok((call.server.header(revision), own));
        };
        contender.leaves_on_drop = true;
        next_change(
            call,
            vec![Interval::key(&predecessor.key), Interval::key(&own.key)],
            revision,
        )
        .await?;
    }
}

/// A place in the queue of contenders.
struct Contender {
    call: Call,
    key: LeaderKey,
    mod_revision: i64,
    /// False if the client may hold the lock, also from an earlier call.
    leaves_on_drop: bool,
}

impl Contender {
    async fn join(
        call: Call,
        CampaignRequest {
            name,
            mut lease,
            value,
        }: CampaignRequest,
    ) -> Result<Self> {
        if lease == 0 {
            lease = lease::grant(
                &call,
                LeaseGrantRequest {
                    ttl: DEFAULT_TTL_SECONDS,
                    id: 0,
                },
            )
            .await?
            .id;
        }
        let suffix = format!(
            "/{}{:x}",
            if lease < 0 { "-" } else { "" },
            lease.unsigned_abs()
        );
        let key = Bytes::from([&name, suffix.as_bytes()].concat());
        let put = PutRequest {
            key: key.clone(),
            value,
            lease,
            prev_kv: true,
            ..PutRequest::default()
        };
        let (written, _) = kv::write_put(&call, put).await?;
        let mod_revision = written.header.expect("a response has a header").revision;
        let rev = written
            .prev_kv
            .map_or(mod_revision, |kv| kv.create_revision);
        Ok(Self {
            call,
            key: LeaderKey {
                name,
                key,
                rev,
                lease,
            },
            mod_revision,
            leaves_on_drop: rev == mod_revision,
        })
    }
}

impl Drop for Contender {
    fn drop(&mut self) {
        if self.leaves_on_drop {
            // A retry on another member rewrites the key, and may already have won.
            let (call, key) = (self.call.clone(), self.key.key.clone());
            let txn = guarded(
                key.clone(),
                CompareTarget::Mod,
                self.mod_revision,
                Request::RequestDeleteRange(delete(key)),
            );
            tokio::spawn(async move {
                // The key then blocks the other contenders until its lease ends.
                if let Err(Error(status, _)) = kv::write_txn(&call, txn).await {
                    call.server
                        .replica
                        .errors
                        .report("remove_contender", status.message());
                }
            });
        }
    }
}

/// The query for the oldest contender.
fn contenders(name: &[u8]) -> RangeRequest {
    RangeRequest {
        key: [name, b"/"].concat().into(),
        range_end: [name, b"0"].concat().into(),
        sort_target: SortTarget::Create.into(),
        limit: 1,
        ..RangeRequest::default()
    }
}

async fn first(call: &Call, query: RangeRequest) -> Result<(u64, Option<KeyValue>)> {
    read(call, query)
        .await
        .map(|(revision, mut kvs)| (revision, kvs.pop()))
}

/// The store's revision, and the pairs of a query.
async fn read(call: &Call, query: RangeRequest) -> Result<(u64, Vec<KeyValue>)> {
    call.continued_rights()?
        .check(Type::Read, &query.key, &query.range_end)?;
    Ok(call
        .server
        .scan(move |view| Ok((view.revision()?, view.range(&query, usize::MAX)?.kvs)))
        .await?
        .1)
}

/// Waits for a revision after `after` in which one of the keys may have changed.
async fn next_change(call: &Call, keys: Vec<Interval>, after: u64) -> Result<u64> {
    let mut subscription = call.server.replica.watches.subscribe();
    if !(0..)
        .zip(keys)
        .all(|(id, keys)| subscription.add(id, keys, after))
    {
        return Err(EtcdError::TooManyRequests.into());
    }
    loop {
        match subscription
            .next(&call.server.group, |_, _| 0)
            .await
            .map_err(|error| call.server.failed(error))?
        {
            Update::Changes(_, page) if page.changes.is_empty() => {}
            Update::Changes(_, page) => return Ok(page.changes[0].revision),
            Update::NeedsMemory(_) => unreachable!("nothing is encoded"),
            Update::Compacted(_, compacted) => return Ok(compacted.0),
            Update::Synced(_) => subscription.changed().await,
        }
    }
}

/// A transaction that runs `request` if the key was created, or last changed, at `revision`.
fn guarded(key: Bytes, target: CompareTarget, revision: i64, request: Request) -> TxnRequest {
    let expected = if target == CompareTarget::Mod {
        TargetUnion::ModRevision
    } else {
        TargetUnion::CreateRevision
    };
    TxnRequest {
        compare: vec![Compare {
            key,
            target: target.into(),
            target_union: Some(expected(revision)),
            ..Compare::default()
        }],
        success: vec![RequestOp {
            request: Some(request),
        }],
        failure: Vec::new(),
    }
}

fn delete(key: Bytes) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key,
        ..DeleteRangeRequest::default()
    }
}

fn missing_leader() -> Error {
    Error::new(Code::Unknown, "\"leader\" field must be provided")
}
