//! Reads RaftCluster's key-value state from a snapshot of the store.

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::{
    AlarmMember, HashKvResponse, LeaseTimeToLiveResponse, RangeRequest, RangeResponse, TxnRequest,
    TxnResponse,
};
use quorate_multi_raft_core::{GroupId, machine_prefix};
use quorate_store::{Read, StateError};

use crate::alarm::Alarms;
use crate::change::Compacted;
use crate::delete_budget::delete_cost;
use crate::error::KvError;
use crate::hash_check::{self, HashAction};
use crate::header::Header;
use crate::key_range::KeyRange;
use crate::layout::{LEASES, RECORDS, prefix_end, record_key};
use crate::lease::{self, Lease};
use crate::limits::Limits;
use crate::range::{self, header_at};
use crate::record::Record;
use crate::replay::{self, ChangePage};
use crate::staged::Staged;
use crate::table::{Rows, Visit, corrupt};
use crate::{txn, versions};

/// Read access to a group's records. To get a record and the revision consistently, read both from one snapshot.
pub struct View<'a> {
    read: &'a dyn Read,
    prefix: [u8; 9],
    limits: &'a Limits,
}

/// Selects a page of a key range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageQuery {
    /// Only keys that begin with this.
    pub prefix: Bytes,
    /// Only keys at or after this.
    pub start: Bytes,
    /// The maximum number of entries.
    pub limit: usize,
    /// The maximum size of keys and values. The first entry is returned even if it is larger.
    pub bytes: usize,
}

/// A key and its record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: Bytes,
    pub record: Record,
}

/// A page of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The store's revision when it was read.
    pub revision: u64,
    /// In order of their keys.
    pub entries: Vec<Entry>,
    /// Where the next page starts; `None` after the last key.
    pub next: Option<Bytes>,
}

impl<'a> View<'a> {
    /// The records of `group` in `read`.
    pub fn new(read: &'a dyn Read, group: GroupId) -> Self {
        Self {
            read,
            prefix: machine_prefix(group),
            limits: &Limits::DEFAULT,
        }
    }

    /// The same view with other limits than the defaults.
    pub fn with_limits(self, limits: &'a Limits) -> Self {
        Self { limits, ..self }
    }

    /// The revision of the last command that changed something; 0 at first.
    pub fn revision(&self) -> Result<u64, StateError> {
        Ok(self.header()?.revision)
    }

    /// The store's counters.
    pub fn header(&self) -> Result<Header, StateError> {
        Header::read(self)
    }

    /// The record of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Record>, StateError> {
        self.row(&record_key(key))?
            .map(Record::from_bytes)
            .transpose()
    }

    /// Answers a Range request with at most `max_bytes` of pairs.
    pub fn range(
        &self,
        request: &RangeRequest,
        mut max_bytes: usize,
    ) -> Result<RangeResponse, KvError> {
        range::range(
            &mut Staged::new(self, &self.header()?),
            request,
            &mut max_bytes,
        )
    }

    /// Answers a read-only Txn request with at most `max_bytes` of pairs.
    pub fn txn(&self, request: &TxnRequest, mut max_bytes: usize) -> Result<TxnResponse, KvError> {
        let header = self.header()?;
        let mut staged = Staged::new(self, &header);
        let response = txn::txn(&mut staged, request, &mut max_bytes)?;
        assert!(staged.changes.is_empty(), "a write must go through the log");
        Ok(response)
    }

    /// Visits keys and encoded records at a revision (0 is the current), until `visit` is false.
    pub fn scan(
        &self,
        keys: &KeyRange<'_>,
        revision: i64,
        visit: Visit<'_>,
    ) -> Result<(), KvError> {
        let header = self.header()?;
        let revision = header.readable(revision)?;
        versions::scan(self, &header, keys, revision, &mut |key, stored| {
            Ok(visit(key, stored))
        })?;
        Ok(())
    }

    /// The exclusive end of the first step of a large delete; `None` if it covers the whole range.
    /// A step has at least one key. It takes half of the limit, which leaves room for other writes.
    pub fn delete_step_end(&self, keys: &KeyRange<'_>) -> Result<Option<Bytes>, KvError> {
        let mut cost = 0;
        let mut end = None;
        self.scan(keys, 0, &mut |key, stored| {
            let is_first = cost == 0;
            cost += delete_cost(key, stored);
            if !is_first && cost > self.limits.max_delete_cost / 2 {
                end = Some(Bytes::copy_from_slice(key));
            }
            end.is_none()
        })?;
        Ok(end)
    }

    /// The next changes after a revision whose keys match. A page never splits a revision.
    pub fn changes(
        &self,
        after: u64,
        matches: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Result<ChangePage, Compacted>, StateError> {
        let header = self.header()?;
        if after < header.history_start - 1 {
            return Ok(Err(Compacted(header.history_start - 1)));
        }
        replay::page(self, &header, after, matches).map(Ok)
    }

    /// Answers a LeaseTimeToLive request.
    pub fn time_to_live(
        &self,
        id: i64,
        with_keys: bool,
    ) -> Result<LeaseTimeToLiveResponse, StateError> {
        let header = header_at(self.revision()?);
        Ok(LeaseTimeToLiveResponse {
            header,
            ..lease::time_to_live(self, id, with_keys)?
        })
    }

    /// Visits the keys of a lease that has not ended, until `visit` is false.
    pub fn lease_keys(
        &self,
        id: i64,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), StateError> {
        match Lease::live(self, id)? {
            Some(_) => lease::keys(self, id, visit),
            None => Ok(()),
        }
    }

    /// Whether a lease has ended, and ticks are still deleting its keys.
    pub fn is_lease_draining(&self, id: i64) -> Result<bool, StateError> {
        Ok(Lease::read(self, id)?.is_some_and(|lease| lease.ttl == 0))
    }

    /// The IDs of all leases.
    pub fn lease_ids(&self) -> Result<Vec<i64>, StateError> {
        let mut ids = Vec::new();
        self.try_scan(&[LEASES], &[LEASES + 1], &mut |_, stored| {
            let lease = Lease::decode(stored).map_err(corrupt)?;
            ids.extend((lease.ttl > 0).then_some(lease.id));
            Ok(true)
        })?;
        Ok(ids)
    }

    /// The active alarms.
    pub fn alarms(&self) -> Result<Vec<AlarmMember>, StateError> {
        Ok(Alarms::read(self)?.list())
    }

    /// Answers a HashKV request. It reads every record.
    pub fn hash(&self, revision: i64) -> Result<HashKvResponse, KvError> {
        let header = self.header()?;
        let revision = header.readable(revision)?;
        let hash = hash_check::hash(self, &header, revision, &|| false)?;
        Ok(HashKvResponse {
            header: header_at(header.revision),
            hash: hash.expect("it is not cancelled"),
            compact_revision: if header.compacted == 0 {
                -1
            } else {
                header.compacted.cast_signed()
            },
            hash_revision: revision.cast_signed(),
        })
    }

    /// What the latest hash check requires of this member. For a report, it reads every record.
    pub fn hash_action(
        &self,
        member: u64,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Option<HashAction>, StateError> {
        hash_check::action(self, member, is_cancelled)
    }

    pub(crate) fn row(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.read.get(&self.storage_key(key))
    }

    /// The keys of a page, in order.
    pub fn page(&self, query: &PageQuery) -> Result<Page, StateError> {
        let mut page = Page {
            revision: self.revision()?,
            ..Page::default()
        };
        let all = self.storage_key(&[RECORDS]);
        let start = self.storage_key(&record_key((&query.start).max(&query.prefix)));
        let end = prefix_end(&self.storage_key(&record_key(&query.prefix)))
            .filter(|end| start[..] < end[..]);
        let Some(end) = end else { return Ok(page) };
        let (mut bytes, mut corruption) = (0, None);
        self.read.scan(&start, &end, &mut |key, value| {
            let key = Bytes::copy_from_slice(&key[all.len().min(key.len())..]);
            bytes += key.len() + value.len();
            if page.entries.len() >= query.limit
                || (bytes > query.bytes && !page.entries.is_empty())
            {
                page.next = Some(key);
                return false;
            }
            match Record::from_bytes(Bytes::copy_from_slice(value)) {
                Ok(record) => page.entries.push(Entry { key, record }),
                Err(error) => corruption = Some(error),
            }
            corruption.is_none()
        })?;
        corruption.map_or(Ok(page), Err)
    }

    fn storage_key(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix[..], key].concat()
    }
}

impl Rows for View<'_> {
    fn limits(&self) -> &Limits {
        self.limits
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.row(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        let (start, end) = (self.storage_key(start), self.storage_key(end));
        self.read.scan(&start, &end, &mut |key, value| {
            visit(&key[self.prefix.len()..], value)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::{Model, Stored, apply, command, key};

    fn query(prefix: &'static [u8], start: &'static [u8], limit: usize) -> PageQuery {
        PageQuery {
            prefix: prefix.into(),
            start: start.into(),
            limit,
            bytes: usize::MAX,
        }
    }

    fn stored(keys: &[&'static [u8]]) -> Stored {
        let mut stored = Stored::default();
        for key in keys {
            let put = crate::Operation::Put {
                key: Bytes::from_static(key),
                value: Bytes::from_static(b"four"),
                ttl: None,
            };
            apply(&mut stored, crate::Command::single(vec![], put).encode()).unwrap();
        }
        stored
    }

    fn keys(page: &Page) -> Vec<&[u8]> {
        page.entries.iter().map(|entry| &entry.key[..]).collect()
    }

    #[test]
    fn page_ends_at_its_limit_and_returns_the_next_key() {
        let stored = stored(&[b"a", b"b/1", b"b/2", b"b/3", b"c"]);
        let page = stored.view(|view| view.page(&query(b"b/", b"", 2)));
        assert_eq!(
            (keys(&page), page.next.clone(), page.revision),
            (vec![&b"b/1"[..], b"b/2"], Some("b/3".into()), 5)
        );
        let page = stored.view(|view| view.page(&query(b"b/", b"b/3", 2)));
        assert_eq!((keys(&page), page.next.clone()), (vec![&b"b/3"[..]], None));
        let page = stored.view(|view| view.page(&query(b"b/", b"a", 9)));
        assert_eq!(
            keys(&page).len(),
            3,
            "a start before the prefix begins at the prefix"
        );
        let page = stored.view(|view| view.page(&query(b"b/", b"c", 9)));
        assert_eq!(
            keys(&page).len(),
            0,
            "a start beyond the prefix finds nothing"
        );
    }

    #[test]
    fn a_page_ends_at_its_bytes_but_is_never_empty_before_the_end() {
        let stored = stored(&[b"a", b"b"]);
        let page = stored.view(|view| {
            view.page(&PageQuery {
                bytes: 1,
                limit: 9,
                ..PageQuery::default()
            })
        });
        assert_eq!(
            (keys(&page), page.next.clone()),
            (vec![&b"a"[..]], Some("b".into()))
        );
    }

    #[test]
    fn prefix_of_ff_bytes_has_an_end() {
        let stored = stored(&[b"\xfe", b"\xff", b"\xff\xff", b"\xff\xff\x01"]);
        let page = stored.view(|view| view.page(&query(b"\xff\xff", b"", 9)));
        assert_eq!(keys(&page), [&b"\xff\xff"[..], b"\xff\xff\x01"]);
    }

    #[test]
    fn another_groups_records_are_not_seen() {
        let stored = stored(&[b"a"]);
        assert_eq!(View::new(&stored.store, 2).get(b"a").unwrap(), None);
        assert_eq!(
            View::new(&stored.store, 0)
                .page(&query(b"", b"", 9))
                .unwrap(),
            Page::default()
        );
    }

    proptest! {
        #[test]
        fn pages_concatenate_to_the_models_range(
            commands in prop::collection::vec(command(), 1..20),
            prefix in key(), start in key(), limit in 1usize..5, bytes in 1usize..30,
        ) {
            let (mut stored, mut model) = (Stored::default(), Model::default());
            for command in commands {
                apply(&mut stored, command.encode()).unwrap();
                model.apply(&command);
            }
            let expected: Vec<_> = model.records.range(start.clone()..).filter(|(key, _)| key.starts_with(&prefix)).collect();
            let mut query = PageQuery { prefix: prefix.clone(), start, limit, bytes };
            let mut found = Vec::new();
            loop {
                let page = stored.view(|view| view.page(&query));
                prop_assert!(page.entries.len() <= limit);
                prop_assert!(page.next.is_none() || !page.entries.is_empty());
                found.extend(page.entries.into_iter().map(|entry| (entry.key, entry.record)));
                let Some(next) = page.next else { break };
                query.start = next;
            }
            prop_assert_eq!(found.iter().map(|(key, record)| (key, record)).collect::<Vec<_>>(), expected);
        }
    }
}
