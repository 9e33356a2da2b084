//! The clients. They ignore replies, because the model checks each command when it commits.

use bytes::Bytes;
use quorate_etcd_proto::compare::{CompareTarget, TargetUnion};
use quorate_etcd_proto::request_op::Request::{RequestDeleteRange, RequestPut};
use quorate_etcd_proto::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RequestOp, TxnRequest,
};
use quorate_multi_raft_core::{Request, Write};
use quorate_raft_cluster_core::{Command, LeaseIds, Op, Operation};

use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

const MAX_HELD_LEASES: usize = 3;
const KEYS: u8 = 32;

impl World {
    pub(super) fn client_step(&mut self) {
        if self.phase >= Phase::Draining {
            return;
        }
        let (pause, at) = (self.rng.u64(1..ms(40)), self.rng.usize(..self.nodes.len()));
        self.after(pause, Event::Client);
        let request = self.random_request();
        self.propose(at, request);
        if self.rng.u8(..8) == 0 {
            self.audit_soon(at);
        }
    }

    /// Low keys change often, and high ones live until their lease expires.
    pub(super) fn random_key(&mut self) -> Bytes {
        let max = KEYS >> self.rng.u8(..6);
        vec![b'A' + self.rng.u8(..max)].into()
    }

    fn random_request(&mut self) -> Request {
        let (key, now) = (self.random_key(), self.now() as i64);
        let value = Bytes::from(now.to_string());
        let lease = self
            .rng
            .choice(&self.kind.held_leases)
            .copied()
            .unwrap_or(0);
        let batch = |operation| {
            Request::Write(Write {
                session: None,
                command: Command::single(vec![], operation).encode(),
            })
        };
        Request::from(match self.rng.u8(..50) {
            0..10 => {
                return batch(Operation::Put {
                    key,
                    value,
                    ttl: None,
                });
            }
            10 => return batch(Operation::Delete { key }),
            11..20 => Op::Txn(self.random_txn(key, value)),
            // The model reads the sending time from a lease's ID, and from a renewal's second ID.
            20..23 => {
                self.kind.held_leases.push_front(now);
                self.kind.held_leases.truncate(MAX_HELD_LEASES);
                Op::LeaseGrant(LeaseGrantRequest {
                    id: now,
                    ttl: self.rng.i64(1..3),
                })
            }
            23..31 => Op::LeaseRenew(LeaseIds {
                ids: vec![lease, -now],
            }),
            31 => Op::LeaseRevoke(lease),
            32 => Op::Compact(
                self.kind
                    .model
                    .revision()
                    .saturating_sub(self.rng.u64(..60)) as i64,
            ),
            _ => Op::Put(PutRequest {
                key,
                value,
                lease,
                ..Default::default()
            }),
        })
    }

    fn random_txn(&mut self, key: Bytes, value: Bytes) -> TxnRequest {
        let seen = self
            .kind
            .model
            .keys
            .get(&key)
            .map_or(0, |kv| kv.mod_revision);
        let compare = Compare {
            key: key.clone(),
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(seen)),
            ..Default::default()
        };
        let put = |key| RequestOp {
            request: Some(RequestPut(PutRequest {
                key,
                value: value.clone(),
                ..Default::default()
            })),
        };
        let delete = DeleteRangeRequest {
            key: vec![key[0] + 1].into(),
            range_end: vec![key[0] + 3].into(),
            prev_kv: true,
        };
        TxnRequest {
            compare: vec![compare],
            success: vec![
                RequestOp {
                    request: Some(RequestDeleteRange(delete)),
                },
                put(key),
            ],
            failure: vec![put(self.random_key())],
        }
    }
}
