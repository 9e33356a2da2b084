//! Reserves the reply to a write before the write is proposed, because afterwards it can be neither
//! refused nor computed again. The pairs that it will return are measured in this member's state.

use bytes::Bytes;
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use quorate_raft_cluster_core::{KeyRange, KvError, MAX_RESPONSE_BYTES, View};
use quorate_server_base::client_memory::Reservation;

use super::call::Call;
use super::encoding::pair_len;
use super::error::Result;
use crate::reply_memory;

/// The ranges whose pairs a write may return.
#[derive(Default)]
pub struct Returned(Vec<RangeRequest>);

impl Returned {
    pub fn by_put(put: &PutRequest) -> Self {
        Self::previous(put.prev_kv, &put.key, &Bytes::new())
    }

    pub fn by_delete(delete: &DeleteRangeRequest) -> Self {
        Self::previous(delete.prev_kv, &delete.key, &delete.range_end)
    }

    /// Counts both branches.
    pub fn by_txn(txn: &TxnRequest) -> Self {
        let operations = txn.success.iter().chain(&txn.failure);
        let ranges = operations.flat_map(|op| match &op.request {
            Some(Request::RequestRange(range)) if !range.count_only => vec![range.clone()],
            Some(Request::RequestPut(put)) => Self::by_put(put).0,
            Some(Request::RequestDeleteRange(delete)) => Self::by_delete(delete).0,
            Some(Request::RequestTxn(txn)) => Self::by_txn(txn).0,
            _ => Vec::new(),
        });
        Self(ranges.collect())
    }

    fn previous(prev_kv: bool, key: &Bytes, range_end: &Bytes) -> Self {
        let range = prev_kv.then(|| RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            ..RangeRequest::default()
        });
        Self(range.into_iter().collect())
    }

    /// Waits for the memory of the reply.
    pub async fn reserve(self, call: &Call) -> Result<Reservation> {
        if self.0.is_empty() {
            return Ok(Reservation::default());
        }
        let server = &call.server;
        let measured = if self.0.iter().all(|range| range.range_end.is_empty()) {
            server.read(|view| self.measure(view))
        } else {
            Box::pin(server.scan(move |view| self.measure(view))).await
        };
        // The write's own result has the error that the client should see, if there is any.
        let bytes = measured.map_or(0, |(_, bytes)| bytes);
        Ok(reply_memory::reserve(bytes, server.settings.request_timeout()).await?)
    }

    fn measure(&self, view: &View<'_>) -> Result<usize, KvError> {
        let mut bytes = 0;
        for range in &self.0 {
            let keys = KeyRange::new(&range.key, &range.range_end);
            let mut count = 0;
            let scanned = view.scan(&keys, range.revision, &mut |key, stored| {
                count += 1;
                bytes += pair_len(key, if range.keys_only { &[] } else { stored });
                bytes < MAX_RESPONSE_BYTES && count != range.limit
            });
            // A compacted revision fails only the branch that reads it.
            if let Err(error @ KvError::State(_)) = scanned {
                return Err(error);
            }
        }
        Ok(bytes.min(MAX_RESPONSE_BYTES))
    }
}
