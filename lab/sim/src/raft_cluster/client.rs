//! The clients. They ignore replies, because the model checks each command when it commits.

use bytes::Bytes;
use quorate_etcd_proto::compare::{CompareTarget, TargetUnion};
use quorate_etcd_proto::request_op::Request::{
    RequestDeleteRange, RequestPut, RequestRange, RequestTxn,
};
use quorate_etcd_proto::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use quorate_multi_raft_core::{Request, Write};
use quorate_raft_cluster_core::{Command, LeaseIds, Op, Operation};

use super::state::{Event, World};
use crate::harness::{Phase, draw_size};
use crate::queue::ms;

const MAX_HELD_LEASES: usize = 3;

impl World {
    pub(super) fn client_step(&mut self) {
        if self.phase >= Phase::Draining {
            return;
        }
        let (pause, at) = (self.rng.u64(1..ms(50)), self.rng.usize(..self.nodes.len()));
        self.after(pause, Event::Client);
        let request = self.random_request();
        self.propose(at, request);
        if self.rng.u8(..8) == 0 {
            self.audit_soon(at);
        }
    }

    /// Low keys change often, and high ones live until their lease expires.
    pub(super) fn random_key(&mut self) -> Bytes {
        vec![b'A' + draw_size(&mut self.rng, self.kind.key_count) as u8 - 1].into()
    }

    /// One key, a few keys or all keys.
    pub(super) fn random_range(&mut self) -> RangeRequest {
        let key = self.random_key();
        let (key, range_end) = match self.rng.u8(..4) {
            0 => (key, Bytes::new()),
            1 => (key.clone(), Bytes::from(vec![key[0] + 3])),
            _ => (Bytes::from("A"), Bytes::from("\0")),
        };
        let limit = if self.rng.u8(..4) == 0 {
            self.rng.i64(1..4)
        } else {
            0
        };
        RangeRequest {
            key,
            range_end,
            limit,
            ..Default::default()
        }
    }

    fn random_lease(&mut self) -> i64 {
        self.rng
            .choice(&self.kind.held_leases)
            .copied()
            .unwrap_or(0)
    }

    fn random_request(&mut self) -> Request {
        let key = self.random_key();
        let now = self.now() as i64;
        let lease = self.random_lease();
        let batch = |operation| {
            Request::Write(Write {
                session: None,
                command: Command::single(vec![], operation).encode(),
            })
        };
        Request::from(match self.rng.u8(..50) {
            0..8 => {
                let value = Bytes::from(now.to_string());
                let ttl = (self.rng.u8(..4) == 0).then_some(1);
                return batch(Operation::Put { key, value, ttl });
            }
            8..10 => return batch(Operation::Delete { key }),
            10..19 => Op::Txn(self.random_txn(key)),
            19 if lease != 0 => Op::LeaseGrant(LeaseGrantRequest { id: lease, ttl: 1 }),
            // The model reads the sending time from a lease's ID, and from a renewal's second ID.
            19..24 => {
                self.kind.held_leases.push_front(now);
                self.kind.held_leases.truncate(MAX_HELD_LEASES);
                let ttl = if self.rng.u8(..16) == 0 { 2 } else { 1 };
                Op::LeaseGrant(LeaseGrantRequest { id: now, ttl })
            }
            24..30 => Op::LeaseRenew(LeaseIds {
                ids: vec![lease, -now],
            }),
            30..32 => Op::LeaseRevoke(lease),
            32..34 => {
                let behind = draw_size(&mut self.rng, 31) as i64 - 2;
                Op::Compact((self.kind.model.keys.revision() as i64 - behind).max(1))
            }
            _ => Op::Put(self.random_put(key)),
        })
    }

    fn random_put(&mut self, key: Bytes) -> PutRequest {
        let lease = if self.rng.u8(..3) > 0 {
            self.random_lease()
        } else {
            0
        };
        let ignore_value = self.rng.u8(..16) == 0;
        let value = if ignore_value {
            Bytes::new()
        } else {
            self.now().to_string().into()
        };
        PutRequest {
            key,
            value,
            ignore_value,
            lease,
            ignore_lease: lease == 0 && self.rng.u8(..4) == 0,
            prev_kv: true,
        }
    }

    /// Compares with a key's latest pair, so that both results are common.
    fn random_compare(&mut self) -> Compare {
        let RangeRequest { key, range_end, .. } = self.random_range();
        let seen = self
            .kind
            .model
            .keys
            .current
            .get(&key)
            .cloned()
            .unwrap_or_default();
        let (target, operand) = match self.rng.u8(..5) {
            0 => (CompareTarget::Version, TargetUnion::Version(seen.version)),
            1 => (
                CompareTarget::Create,
                TargetUnion::CreateRevision(seen.create_revision),
            ),
            2 => (
                CompareTarget::Mod,
                TargetUnion::ModRevision(seen.mod_revision),
            ),
            3 => (CompareTarget::Lease, TargetUnion::Lease(seen.lease)),
            _ => (CompareTarget::Value, TargetUnion::Value(seen.value)),
        };
        Compare {
            key,
            range_end,
            result: self.rng.i32(0..4),
            target: target.into(),
            target_union: Some(operand),
        }
    }

    fn random_txn(&mut self, key: Bytes) -> TxnRequest {
        let delete = DeleteRangeRequest {
            key: vec![key[0] + 1].into(),
            range_end: vec![key[0] + 4].into(),
            prev_kv: true,
        };
        let nested = TxnRequest {
            compare: vec![self.random_compare()],
            ..Default::default()
        };
        let requests = [
            RequestDeleteRange(delete),
            RequestPut(self.random_put(key.clone())),
            RequestPut(self.random_put(vec![key[0] + 4].into())),
            RequestRange(self.random_range()),
            RequestTxn(nested),
        ];
        let mut success = Vec::from(requests.map(|it| RequestOp { request: Some(it) }));
        self.rng.shuffle(&mut success);
        let failure = success.split_off(self.rng.usize(2..=3));
        let compares = self.rng.u8(..3);
        TxnRequest {
            compare: (0..compares).map(|_| self.random_compare()).collect(),
            success,
            failure,
        }
    }
}
