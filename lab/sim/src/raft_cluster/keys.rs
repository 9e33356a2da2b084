//! The model of the keys: every revision in full, and etcd's requests on them.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_etcd_proto::compare::{CompareResult, TargetUnion};
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::response_op::Response;
use quorate_etcd_proto::{
    Compare, DeleteRangeResponse, EtcdError, KeyValue, PutRequest, PutResponse, RangeRequest,
    RangeResponse, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use quorate_raft_cluster_core::Change;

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

/// Whether a key is in the range that a request's `key` and `range_end` name.
pub(super) fn in_range(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        _ => key >= start && key < end,
    }
}

#[derive(Default)]
pub(super) struct Keys {
    /// They include the writes of the open revision.
    pub current: BTreeMap<Bytes, KeyValue>,
    /// The keys at each revision from 1 on.
    past: Vec<Vec<KeyValue>>,
    pub events: Vec<KeyEvent>,
}

impl Keys {
    pub fn revision(&self) -> u64 {
        self.past.len() as u64
    }

    pub fn at(&self, revision: u64) -> &[KeyValue] {
        revision
            .checked_sub(1)
            .map_or(&[], |at| &self.past[at as usize])
    }

    pub fn of_lease(&self, id: i64) -> Vec<Bytes> {
        let attached = self.current.values().filter(|kv| kv.lease == id);
        attached.map(|kv| kv.key.clone()).collect()
    }

    /// The response of a member that has the revisions `compacted..=latest`.
    pub fn read(
        &self,
        request: &RangeRequest,
        compacted: u64,
        latest: u64,
    ) -> Result<RangeResponse, EtcdError> {
        let revision = match request.revision as u64 {
            0 => latest,
            revision if revision > latest => return Err(EtcdError::FutureRev),
            revision if revision < compacted => return Err(EtcdError::Compacted),
            revision => revision,
        };
        Ok(range(self.at(revision).iter(), request, latest))
    }

    pub fn txn(
        &mut self,
        txn: TxnRequest,
        is_live: &dyn Fn(i64) -> bool,
    ) -> Result<TxnResponse, EtcdError> {
        let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
        let mut responses = Vec::new();
        for op in if succeeded { txn.success } else { txn.failure } {
            let response = match op.request.expect("clients send no empty operation") {
                Request::RequestPut(put) => Response::ResponsePut(self.put(put, is_live)?),
                Request::RequestRange(it) => {
                    Response::ResponseRange(range(self.current.values(), &it, self.open_revision()))
                }
                Request::RequestDeleteRange(it) => {
                    let prev_kvs = self.delete(&|key| in_range(key, &it.key, &it.range_end));
                    Response::ResponseDeleteRange(DeleteRangeResponse {
                        header: header(self.open_revision()),
                        deleted: prev_kvs.len() as i64,
                        prev_kvs,
                    })
                }
                Request::RequestTxn(nested) => Response::ResponseTxn(TxnResponse {
                    header: header(0),
                    ..self.txn(nested, is_live)?
                }),
            };
            responses.push(ResponseOp {
                response: Some(response),
            });
        }
        Ok(TxnResponse {
            header: header(self.open_revision()),
            succeeded,
            responses,
        })
    }

    /// A comparison does not see the writes of its own transaction.
    fn holds(&self, compare: &Compare) -> bool {
        let target = compare
            .target_union
            .as_ref()
            .expect("clients send an operand");
        let holds_for = |kv: &KeyValue| {
            let ordering = match target {
                TargetUnion::Version(it) => kv.version.cmp(it),
                TargetUnion::CreateRevision(it) => kv.create_revision.cmp(it),
                TargetUnion::ModRevision(it) => kv.mod_revision.cmp(it),
                TargetUnion::Lease(it) => kv.lease.cmp(it),
                TargetUnion::Value(it) => kv.value[..].cmp(&it[..]),
            };
            match compare.result() {
                CompareResult::Equal => ordering.is_eq(),
                CompareResult::Greater => ordering.is_gt(),
                CompareResult::Less => ordering.is_lt(),
                CompareResult::NotEqual => ordering.is_ne(),
            }
        };
        let all = self.at(self.revision()).iter();
        let mut found = all
            .filter(|kv| in_range(&kv.key, &compare.key, &compare.range_end))
            .peekable();
        if found.peek().is_none() {
            return !matches!(target, TargetUnion::Value(_)) && holds_for(&KeyValue::default());
        }
        found.all(holds_for)
    }

    pub fn put(
        &mut self,
        put: PutRequest,
        is_live: &dyn Fn(i64) -> bool,
    ) -> Result<PutResponse, EtcdError> {
        if put.lease != 0 && !is_live(put.lease) {
            return Err(EtcdError::LeaseNotFound);
        }
        let prev_kv = self.current.get(&put.key).cloned();
        let lease = if put.ignore_lease {
            prev_kv.as_ref().ok_or(EtcdError::KeyNotFound)?.lease
        } else {
            put.lease
        };
        let value = if put.ignore_value {
            prev_kv.clone().ok_or(EtcdError::KeyNotFound)?.value
        } else {
            put.value
        };
        self.set(put.key, value, lease);
        Ok(PutResponse {
            header: header(self.open_revision()),
            prev_kv,
        })
    }

    pub fn set(&mut self, key: Bytes, value: Bytes, lease: i64) {
        let revision = self.revision() + 1;
        let created = KeyValue {
            key: key.clone(),
            create_revision: revision as i64,
            ..KeyValue::default()
        };
        let kv = self.current.entry(key.clone()).or_insert(created);
        (kv.mod_revision, kv.value, kv.lease) = (revision as i64, value, lease);
        kv.version += 1;
        self.events.push((revision, key, Some(kv.clone())));
    }

    /// Returns the deleted pairs.
    pub fn delete(&mut self, matches: &dyn Fn(&Bytes) -> bool) -> Vec<KeyValue> {
        let revision = self.revision() + 1;
        let deleted = self.current.extract_if(.., |key, _| matches(key));
        let deleted = Vec::from_iter(deleted.map(|(_, kv)| kv));
        self.events
            .extend(deleted.iter().map(|kv| (revision, kv.key.clone(), None)));
        deleted
    }

    /// Ends the open revision, if it has a write.
    pub fn commit(&mut self) {
        if self.open_revision() > self.revision() {
            self.past.push(self.current.values().cloned().collect());
        }
    }

    /// Undoes the writes of the open revision, and returns their number.
    pub fn roll_back(&mut self) -> usize {
        let revision = self.revision();
        self.current = self
            .at(revision)
            .iter()
            .map(|kv| (kv.key.clone(), kv.clone()))
            .collect();
        let kept = self.events.partition_point(|event| event.0 <= revision);
        self.events.split_off(kept).len()
    }

    fn open_revision(&self) -> u64 {
        self.events.last().map_or(0, |event| event.0)
    }
}

fn header(revision: u64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision: revision as i64,
        ..Default::default()
    })
}

fn range<'a>(
    all: impl Iterator<Item = &'a KeyValue>,
    request: &RangeRequest,
    revision: u64,
) -> RangeResponse {
    let found = all.filter(|kv| in_range(&kv.key, &request.key, &request.range_end));
    let mut kvs = Vec::from_iter(found.cloned());
    let count = kvs.len() as i64;
    let more = (1..count).contains(&request.limit);
    if more {
        kvs.truncate(request.limit as usize);
    }
    RangeResponse {
        header: header(revision),
        kvs,
        more,
        count,
    }
}
