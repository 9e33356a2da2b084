//! Batches lease keep-alives: all that arrive during one log entry's commit share the next entry.

use std::time::Duration;

use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::{Outcome, Refused, Reply};
use quorate_raft_cluster_core::{LeaseIds, Op, OpResponse, Output};
use quorate_server_base::required_task::required;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use crate::local_group::LocalGroup;

/// The largest batch, and the length of the queue. Further callers wait.
const MAX_BATCH: usize = 8192;
/// How long a keep-alive is retried. A renewal is idempotent, unlike other writes.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

struct Renewal {
    id: i64,
    deadline: Instant,
    reply: oneshot::Sender<Result<(u64, i64), Reply>>,
}

/// The queue of a member's keep-alives.
#[derive(Clone)]
pub struct KeepAlives(mpsc::Sender<Renewal>);

impl KeepAlives {
    /// Starts the task that proposes the batches.
    pub fn start(group: LocalGroup) -> Self {
        let (sender, receiver) = mpsc::channel(MAX_BATCH);
        tokio::spawn(required("lease renewals", run(group, receiver)));
        Self(sender)
    }

    /// Renews a lease. Returns the store's revision and the TTL, which is 0 if the lease has ended.
    pub async fn renew(&self, id: i64) -> Result<(u64, i64), Reply> {
        let ((reply, result), deadline) = (oneshot::channel(), Instant::now() + RETRY_TIMEOUT);
        self.0
            .send(Renewal {
                id,
                deadline,
                reply,
            })
            .await
            .map_err(|_| Reply::Unknown)?;
        result.await.unwrap_or(Err(Reply::Unknown))
    }
}

async fn run(group: LocalGroup, mut queue: mpsc::Receiver<Renewal>) {
    let mut batch = Vec::new();
    while !batch.is_empty() || queue.recv_many(&mut batch, MAX_BATCH).await > 0 {
        let ids = batch.iter().map(|renewal| renewal.id).collect();
        let reply = tokio::select! {
            biased;
            reply = group.request(Op::LeaseRenew(LeaseIds { ids }).into()) => reply,
            // A stalled leader may never reply, while its successor already counts the TTLs.
            () = term_change(&group) => Reply::Unknown,
        };
        if let Some((revision, ttls)) = renewed(&reply) {
            assert_eq!(ttls.len(), batch.len());
            for (renewal, ttl) in batch.drain(..).zip(ttls) {
                _ = renewal.reply.send(Ok((revision, ttl)));
            }
            continue;
        }
        let is_transient = matches!(
            reply,
            Reply::Unknown
                | Reply::Refused(
                    Refused::NoLeader { .. } | Refused::Busy(_) | Refused::TooNew { .. }
                )
        );
        let now = Instant::now();
        for renewal in batch.extract_if(.., |it| !is_transient || it.deadline <= now) {
            _ = renewal.reply.send(Err(reply.clone()));
        }
        sleep(RETRY_INTERVAL).await;
        let room = MAX_BATCH - batch.len();
        batch.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(room));
    }
}

fn renewed(reply: &Reply) -> Option<(u64, Vec<i64>)> {
    let Reply::Outcome {
        outcome: Outcome::Response(bytes),
        ..
    } = reply
    else {
        return None;
    };
    let response = OpResponse::from_bytes(bytes.clone()).ok()?;
    match (response.revision, response.into_result()) {
        (revision, Ok(Output::LeaseRenew(renewed))) => Some((revision, renewed.ttls)),
        _ => None,
    }
}

async fn term_change(group: &LocalGroup) {
    let term = || group.status().map(|status| status.term);
    let first = term();
    loop {
        sleep(RETRY_INTERVAL).await;
        if term() != first {
            return;
        }
    }
}
