//! The reference model: every revision's keys in full, and the true times of lease renewals.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_etcd_proto::compare::TargetUnion;
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::{EtcdError, KeyValue, TxnRequest};
use quorate_raft_cluster_core::{
    Change, Command, KeyRange, Op, OpResponse, Operation, Output, Proposal,
};

use crate::counters::Counters;
use crate::harness::Applied;
use crate::queue::{Time, ms};

/// A revision, a key, and its pair after the change.
pub(super) type KeyEvent = (u64, Bytes, Option<KeyValue>);

pub(super) fn event_of(change: &Change) -> KeyEvent {
    let record = change.record().expect("the record decodes");
    (
        change.revision,
        change.key.clone(),
        record.map(|it| it.into_key_value(change.key.clone())),
    )
}

struct Lease {
    ttl: u64,
    /// When the grant or the latest renewal was sent.
    renewed: Time,
    /// The ticks since then.
    ticks: u64,
}

#[derive(Default)]
pub(super) struct Model {
    pub keys: BTreeMap<Bytes, KeyValue>,
    /// The keys at each revision from 1 on.
    past: Vec<Vec<KeyValue>>,
    pub events: Vec<KeyEvent>,
    /// It learns late of the expiry of a lease that has no key.
    leases: BTreeMap<i64, Lease>,
}

impl Model {
    pub fn revision(&self) -> u64 {
        self.past.len() as u64
    }

    pub fn at(&self, revision: u64) -> &[KeyValue] {
        revision
            .checked_sub(1)
            .map_or(&[], |at| &self.past[at as usize])
    }

    /// Applies a committed command, and checks the changes that the store made for it.
    pub fn apply(
        &mut self,
        applied: &Applied,
        changes: &[Change],
        term_start: Time,
        now: Time,
        counters: &mut Counters,
    ) {
        let (first, command) = (self.events.len(), applied.command.clone());
        if Command::is_encoded_in(&command) {
            for operation in Command::decode(command).expect("it decodes").operations {
                match operation {
                    Operation::Put { key, value, .. } => self.put(key, value, 0),
                    Operation::Delete { key } => self.delete(&|kv| kv.key == key),
                }
            }
        } else {
            let op = Proposal::from_bytes(command)
                .ok()
                .and_then(|it| it.op)
                .expect("it decodes");
            if let Op::Tick(_) = op {
                self.tick(changes, term_start, now);
                counters.add_if("leases that expired with keys", !changes.is_empty());
            }
            let response = OpResponse::from_bytes(applied.response.clone()).expect("it decodes");
            self.execute(op, response.into_result(), now, counters);
        }
        self.end_revision();
        let found = Vec::from_iter(changes.iter().map(event_of));
        assert_eq!(
            found,
            self.events[first..],
            "the changes of entry {}",
            applied.index
        );
    }

    fn execute(
        &mut self,
        op: Op,
        result: Result<Output, EtcdError>,
        now: Time,
        counters: &mut Counters,
    ) {
        match (op, result) {
            (Op::Put(put), Ok(_)) => self.put(put.key, put.value, put.lease),
            (Op::Put(put), Err(EtcdError::LeaseNotFound)) => self.not_found(put.lease, now),
            (Op::Txn(txn), Ok(_)) => self.txn(txn),
            (Op::LeaseGrant(grant), Ok(_)) => {
                let lease = Lease {
                    ttl: grant.ttl as u64,
                    renewed: grant.id as Time,
                    ticks: 0,
                };
                self.leases.insert(grant.id, lease);
            }
            (Op::LeaseRenew(request), Ok(Output::LeaseRenew(response))) => {
                let (id, sent) = (request.ids[0], -request.ids[1] as Time);
                if response.ttls[0] == 0 {
                    return self.not_found(id, now);
                }
                let lease = self
                    .leases
                    .get_mut(&id)
                    .expect("lease: renewed after its end");
                (lease.renewed, lease.ticks) = (lease.renewed.max(sent), 0);
                counters.add("renewals");
            }
            (Op::LeaseRevoke(id), Ok(_)) => {
                self.leases
                    .remove(&id)
                    .expect("lease: revoked after its end");
                self.delete(&|kv| kv.lease == id);
            }
            (Op::LeaseRevoke(id), Err(EtcdError::LeaseNotFound)) => self.not_found(id, now),
            (Op::ReportHash(_), Ok(_)) => counters.add("hash reports"),
            (Op::Compact(_), Ok(_) | Err(EtcdError::Compacted))
            | (Op::Tick(_) | Op::StartHashCheck(_), Ok(_)) => {}
            (op, result) => panic!("{op:?} has the result {result:?}"),
        }
    }

    fn txn(&mut self, txn: TxnRequest) {
        let holds = txn.compare.iter().all(|compare| {
            let found = self.keys.get(&compare.key).map_or(0, |kv| kv.mod_revision);
            compare.target_union == Some(TargetUnion::ModRevision(found))
        });
        for op in if holds { txn.success } else { txn.failure } {
            match op.request {
                Some(Request::RequestPut(put)) => self.put(put.key, put.value, put.lease),
                Some(Request::RequestDeleteRange(it)) => {
                    self.delete(&|kv| KeyRange::new(&it.key, &it.range_end).contains(&kv.key))
                }
                other => unreachable!("no client sends {other:?}"),
            }
        }
    }

    /// The store chooses which leases a tick ends. The model checks that it may.
    fn tick(&mut self, changes: &[Change], term_start: Time, now: Time) {
        self.leases.values_mut().for_each(|lease| lease.ticks += 1);
        for revision in changes.chunk_by(|a, b| a.revision == b.revision) {
            let id = self.keys[&revision[0].key].lease;
            let ttl = self
                .leases
                .get(&id)
                .expect("lease: a key without one expired")
                .ttl;
            assert!(
                now >= term_start + ms(ttl * 1000),
                "lease: {id} expired soon after an election"
            );
            self.delete(&|kv| kv.lease == id);
            self.end_revision();
            self.not_found(id, now);
        }
    }

    fn not_found(&mut self, id: i64, now: Time) {
        if let Some(Lease {
            ttl,
            renewed,
            ticks,
        }) = self.leases.remove(&id)
        {
            assert!(
                now >= renewed + ms(ttl * 1000),
                "lease: {id} expired within its TTL"
            );
            assert!(ticks > ttl, "lease: {id} expired because the log stalled");
            assert!(
                self.keys.values().all(|kv| kv.lease != id),
                "lease: a key outlives {id}"
            );
        }
    }

    fn put(&mut self, key: Bytes, value: Bytes, lease: i64) {
        assert!(
            lease == 0 || self.leases.contains_key(&lease),
            "lease: used after its end"
        );
        let revision = self.revision() + 1;
        let created = KeyValue {
            key: key.clone(),
            create_revision: revision as i64,
            ..KeyValue::default()
        };
        let kv = self.keys.entry(key.clone()).or_insert(created);
        (kv.mod_revision, kv.value, kv.lease) = (revision as i64, value, lease);
        kv.version += 1;
        self.events.push((revision, key, Some(kv.clone())));
    }

    fn delete(&mut self, matches: &dyn Fn(&KeyValue) -> bool) {
        let revision = self.revision() + 1;
        let deleted = self.keys.extract_if(.., |_, kv| matches(kv));
        self.events
            .extend(deleted.map(|(key, _)| (revision, key, None)));
    }

    fn end_revision(&mut self) {
        if self
            .events
            .last()
            .is_some_and(|event| event.0 > self.revision())
        {
            self.past.push(self.keys.values().cloned().collect());
        }
    }
}
