//! The reference model. It predicts the response and the changes of every committed command.

use std::collections::{BTreeMap, BTreeSet};

use quorate_etcd_proto::{Empty, EtcdError, LeaseGrantResponse};
use quorate_raft_cluster_core::{
    BOUNDED_DELETE_LEVEL, Change, Command, LeaseTtls, Limits, MVCC_LEVEL, Op, OpResponse,
    Operation, Output, Proposal, Tick, View, delete_cost,
};

use super::keys::{Keys, event_of};
use super::lease::Lease;
use super::machine::Observation;
use crate::counters::Counters;
use crate::harness::{Applied, GROUP};
use crate::queue::{Time, ms};

pub(super) const READABLE: &str = "the store is readable";
/// No record of a client counts for more against [`Limits::max_delete_cost`].
pub(super) const MAX_DELETE_COST: usize = 375;
/// The same for [`Limits::max_delete_bytes`], which applies before the upgrade.
pub(super) const MAX_DELETE_BYTES: usize = 213;

#[derive(Default)]
pub(super) struct Model {
    limits: Limits,
    pub keys: Keys,
    /// When each revision was first applied.
    pub revision_times: Vec<Time>,
    pub compacted: u64,
    /// The compacted and the latest revision after each command, by log index.
    readable: BTreeMap<u64, (u64, u64)>,
    leases: BTreeMap<i64, Lease>,
    /// Their IDs after each command, by log index.
    lease_ids: BTreeMap<u64, Vec<i64>>,
    /// Leases that ended with too many keys for one revision.
    draining: BTreeSet<i64>,
    full_disks: BTreeSet<u64>,
    clock_ms: u64,
}

impl Model {
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    /// The compacted and the latest revision of a member that has applied the log up to `index`.
    pub fn readable_at(&self, index: u64) -> (u64, u64) {
        self.readable
            .range(..=index)
            .next_back()
            .map_or((0, 0), |(_, it)| *it)
    }

    /// The leases of a member that has applied the log up to `index`.
    pub fn leases_at(&self, index: u64) -> &[i64] {
        let latest = self.lease_ids.range(..=index).next_back();
        latest.map_or(&[], |(_, ids)| ids)
    }

    /// Applies a committed command, and checks what the store did for it.
    pub fn apply(
        &mut self,
        applied: &Applied,
        entry: &Observation,
        now: Time,
        counters: &mut Counters,
    ) {
        assert!(
            self.clock_ms <= entry.clock_ms && ms(entry.clock_ms) <= now,
            "the group's clock goes from {} to {} ms",
            self.clock_ms,
            entry.clock_ms
        );
        self.clock_ms = entry.clock_ms;
        assert!(
            entry.level >= MVCC_LEVEL,
            "a command precedes the minimum feature level"
        );
        let first_event = self.keys.events.len();
        let command = applied.command.clone();
        if Command::is_encoded_in(&command) {
            self.apply_batch(Command::decode(command).expect("it decodes"), entry);
        } else {
            let op = Proposal::from_bytes(command)
                .ok()
                .and_then(|it| it.op)
                .expect("it decodes");
            let response = OpResponse::from_bytes(applied.response.clone()).expect("it decodes");
            let (revision, found) = (response.revision, response.into_result());
            let expected = self.execute(op.clone(), found.is_err(), entry, now, counters);
            if matches!(found, Err(EtcdError::DeleteTooLarge)) {
                let records = self.keys.roll_back();
                let (may_exceed, counter) = if entry.level < BOUNDED_DELETE_LEVEL {
                    (
                        records * MAX_DELETE_BYTES > self.limits.max_delete_bytes,
                        "deletes refused before the upgrade",
                    )
                } else {
                    (
                        records * MAX_DELETE_COST > self.limits.max_delete_cost,
                        "deletes refused as too large",
                    )
                };
                assert!(may_exceed, "{op:?} is not too large");
                counters.add(counter);
            } else {
                assert_eq!(found, expected, "the result of {op:?}");
                if found.is_err() {
                    counters.add_if(
                        "transactions that failed after a write",
                        self.keys.roll_back() > 0,
                    );
                }
            }
            self.keys.commit();
            assert_eq!(revision, self.keys.revision(), "the revision after {op:?}");
        }
        let found = Vec::from_iter(entry.changes.iter().map(event_of));
        assert_eq!(
            found,
            self.keys.events[first_event..],
            "the changes of entry {}",
            applied.index
        );
        self.leases
            .retain(|id, lease| !lease.is_implicit || !self.keys.of_lease(*id).is_empty());
        for changes in entry.changes.chunk_by(|a, b| a.revision == b.revision) {
            // The end of a lease includes the first record that exceeds the limit.
            assert!(
                self.fits(&changes[..changes.len() - 1], entry.level),
                "revision {} deletes too much",
                changes[0].revision
            );
        }
        self.compact_for_space(&entry.changes);
        let revision = self.keys.revision();
        self.revision_times.resize(revision as usize + 1, now);
        self.readable
            .insert(applied.index, (self.compacted, revision));
        self.lease_ids
            .insert(applied.index, self.leases.keys().copied().collect());
    }

    fn apply_batch(&mut self, command: Command, entry: &Observation) {
        for operation in command.operations {
            match operation {
                Operation::Put {
                    key,
                    value,
                    ttl: None,
                } => self.keys.set(key, value, 0),
                Operation::Put {
                    key,
                    value,
                    ttl: Some(ttl),
                } => {
                    let id = event_of(&entry.changes[0]).2.expect("it is a put").lease;
                    let replaced = self.leases.insert(id, Lease::new(ttl, true, 0, entry));
                    assert!(
                        id != 0 && replaced.is_none(),
                        "lease: the ID {id} is not new"
                    );
                    self.keys.set(key, value, id);
                }
                Operation::Delete { key } => _ = self.keys.delete(&|it| *it == key),
            }
        }
        self.keys.commit();
    }

    fn execute(
        &mut self,
        op: Op,
        is_refused: bool,
        entry: &Observation,
        now: Time,
        counters: &mut Counters,
    ) -> Result<Output, EtcdError> {
        let is_live = |id: i64| self.leases.contains_key(&id);
        match op {
            Op::Put(put) => return self.keys.put(put, &is_live).map(Output::Put),
            Op::Txn(txn) => return self.keys.txn(txn, &is_live).map(Output::Txn),
            Op::LeaseGrant(grant) => {
                let (id, ttl) = (grant.id, grant.ttl);
                // An ID stays in use until some tick after the deletion of its last key.
                let may_linger = self.draining.contains(&id) && is_refused;
                if is_live(id) || may_linger || !self.keys.of_lease(id).is_empty() {
                    return Err(EtcdError::LeaseExist);
                }
                self.leases
                    .insert(id, Lease::new(ttl as u64, false, id as Time, entry));
                return Ok(Output::LeaseGrant(LeaseGrantResponse {
                    header: None,
                    id,
                    ttl,
                }));
            }
            Op::LeaseRenew(request) => {
                let mut ttls = vec![0, 0];
                if let Some(lease) = self.leases.get_mut(&request.ids[0]) {
                    lease.renew(-request.ids[1] as Time, entry);
                    ttls[0] = lease.ttl as i64;
                    counters.add("renewals");
                }
                return Ok(Output::LeaseRenew(LeaseTtls { ttls }));
            }
            Op::LeaseRevoke(id) => {
                self.leases.remove(&id).ok_or(EtcdError::LeaseNotFound)?;
                self.delete_keys_of(id, &entry.changes, entry.level, counters);
            }
            Op::Compact(revision) => match revision as u64 {
                revision if revision > self.keys.revision() => return Err(EtcdError::FutureRev),
                revision if revision <= self.compacted => return Err(EtcdError::Compacted),
                revision => self.compacted = revision,
            },
            Op::Tick(tick) => self.tick(&tick, entry, now, counters),
            Op::ReportDisk(disk) if disk.is_full => _ = self.full_disks.insert(disk.member),
            Op::ReportDisk(disk) => _ = self.full_disks.remove(&disk.member),
            Op::ReportHash(_) => counters.add("hash reports"),
            Op::StartHashCheck(_) => {}
            op => unreachable!("no client sends {op:?}"),
        }
        Ok(Output::Done(Empty {}))
    }

    /// The store chooses how much a tick does. The model checks both bounds.
    fn tick(&mut self, tick: &Tick, entry: &Observation, now: Time, counters: &mut Counters) {
        let view = View::new(entry.after_tick.as_ref().expect("it is a tick"), GROUP);
        let may_defer = self.leases.len() + self.draining.len() > self.limits.max_tick_leases;
        let live = view.lease_ids().expect(READABLE);
        for (id, lease) in &mut self.leases {
            lease.tick(entry);
            if live.contains(id) {
                assert!(
                    may_defer || !lease.is_overdue(),
                    "lease: {id} outlives its TTL"
                );
                let attached = view.time_to_live(*id, true).expect(READABLE).keys;
                assert_eq!(attached, self.keys.of_lease(*id), "lease: the keys of {id}");
            } else {
                lease.check_expiry(*id, entry, now);
            }
        }
        self.leases.retain(|id, _| live.contains(id));
        assert_eq!(
            self.leases.len(),
            live.len(),
            "lease: one of {live:?} has ended"
        );
        for changes in entry.changes.chunk_by(|a, b| a.revision == b.revision) {
            let id = self.keys.current[&changes[0].key].lease;
            assert!(
                id != 0 && !live.contains(&id),
                "lease: a key expires before {id}"
            );
            self.delete_keys_of(id, changes, entry.level, counters);
            counters.add("leases that expired with keys");
        }
        for id in self.keys.current.values().map(|kv| kv.lease) {
            assert!(
                id == 0 || live.contains(&id) || self.draining.contains(&id),
                "lease: a key outlives {id}"
            );
        }
        self.compacted = self.compacted.max(tick.compact_to);
        self.compact_for_space(&entry.changes);
        let found = view.header().expect(READABLE).compacted;
        assert!(
            found == self.compacted || (found > self.compacted && tick.target_bytes.is_some()),
            "compaction: {tick:?} ends at {found}, not at {}",
            self.compacted
        );
        self.compacted = found;
    }

    /// Whether these changes are within the limit on one revision at a feature level.
    fn fits(&self, changes: &[Change], level: u32) -> bool {
        if level < BOUNDED_DELETE_LEVEL {
            deleted_bytes(changes) <= self.limits.max_delete_bytes
        } else {
            total_cost(changes) <= self.limits.max_delete_cost
        }
    }

    /// Deletes an ended lease's keys in one revision, or the first of them if they exceed the limit.
    fn delete_keys_of(&mut self, id: i64, changes: &[Change], level: u32, counters: &mut Counters) {
        let mut attached = self.keys.of_lease(id);
        if !self.fits(changes, level) {
            counters.add_if(
                "leases deleted in several revisions",
                changes.len() < attached.len(),
            );
            attached.truncate(changes.len());
            self.draining.insert(id);
        }
        self.keys.delete(&|key| attached.contains(key));
        self.keys.commit();
    }

    /// While a disk is full, a large delete is compacted at once.
    fn compact_for_space(&mut self, changes: &[Change]) {
        for changes in changes.chunk_by(|a, b| a.revision == b.revision) {
            if !self.full_disks.is_empty()
                && deleted_bytes(changes) > self.limits.max_full_disk_undo_bytes
            {
                self.compacted = self.compacted.max(changes[0].revision);
            }
        }
    }
}

fn total_cost(changes: &[Change]) -> usize {
    changes
        .iter()
        .filter_map(|it| Some(delete_cost(&it.key, it.previous.as_ref()?)))
        .sum()
}

fn deleted_bytes(changes: &[Change]) -> usize {
    changes
        .iter()
        .filter(|it| it.stored.is_none())
        .map(Change::size)
        .sum()
}
