//! Tests of the state machine through its commands and views. The limits of pages and steps are
//! small here, so that a few keys cross them.

mod deletes;
mod history;
mod leases;
mod maintenance;
mod migration;
mod transactions;

use bytes::Bytes;
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::*;

use crate::model::Stored;
use crate::table::Rows;
use crate::{Change, Compacted, Header, KvError, Op, Output, View};

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>, lease: i64) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.into(),
        lease,
        ..Default::default()
    }
}

fn delete(key: impl Into<Bytes>, end: impl Into<Bytes>) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: key.into(),
        range_end: end.into(),
        prev_kv: false,
    }
}

fn all() -> RangeRequest {
    RangeRequest {
        range_end: "\0".into(),
        ..Default::default()
    }
}

fn txn(success: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = success
        .into_iter()
        .map(|op| RequestOp { request: Some(op) })
        .collect();
    TxnRequest {
        success,
        ..Default::default()
    }
}

fn keys_of(kvs: &[KeyValue]) -> String {
    kvs.iter()
        .map(|kv| String::from_utf8_lossy(&kv.key))
        .collect()
}

impl Stored {
    fn set(&mut self, key: &str, value: &str, lease: i64) {
        self.run(Op::Put(put(key.to_owned(), value.to_owned(), lease)))
            .unwrap();
    }

    fn grant(&mut self, id: i64, ttl: i64) {
        self.run(Op::LeaseGrant(LeaseGrantRequest { id, ttl }))
            .unwrap();
    }

    fn pass_seconds(&mut self, seconds: u64) {
        (0..2 * seconds).for_each(|_| self.tick(500));
    }

    fn header(&self) -> Header {
        self.reader().header().unwrap()
    }

    fn range(&self, request: RangeRequest) -> Result<RangeResponse, EtcdError> {
        self.reader()
            .range(&request, usize::MAX)
            .map_err(|error| match error {
                KvError::Etcd(error) => error,
                KvError::State(error) => panic!("{error}"),
            })
    }

    /// All keys, concatenated.
    fn keys(&self) -> String {
        keys_of(&self.range(all()).unwrap().kvs)
    }

    /// The size of the rows whose first byte is in the range.
    fn bytes_in(&self, first: u8, last: u8) -> u64 {
        let mut bytes = 0;
        let mut add = |key: &[u8], value: &[u8]| {
            bytes += (key.len() + value.len()) as u64;
            true
        };
        self.scan(&[first], &[last + 1], &mut add).unwrap();
        bytes
    }

    fn replay(&self, mut after: u64) -> Result<Vec<Change>, Compacted> {
        let mut all = Vec::new();
        while after < self.header().revision {
            let (changes, reached) = View::changes(&self.reader(), after, &|_| true).unwrap()?;
            assert!(reached > after);
            all.extend(changes);
            after = reached;
        }
        Ok(all)
    }
}
