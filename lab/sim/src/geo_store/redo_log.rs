//! Runs the write-back cache and its redo log on a member's disk, and compares them with a plain
//! store that has taken the same batches.

use quorate_geo_store_core::write_back::{LogStatus, WriteBackStore};
use quorate_store::{Batch, Read, StateStore as _};

use super::machine::{CrashPoint, NO_IO_ERRORS, contents};
use super::state::{Process, World};
use crate::harness::metered;

impl Process {
    fn log_status(&self) -> LogStatus {
        self.store.log_status().expect(NO_IO_ERRORS)
    }
}

impl World {
    /// Replays the redo log of a process that starts.
    pub(super) fn open_store(&mut self, at: usize) -> WriteBackStore {
        let mut limits = self.kind.parameters.write_back;
        // The memory request may have been lowered, so that the dirty rows no longer fit.
        limits.cache_bytes >>= self.rng.u32(..3);
        let store = WriteBackStore::open(self.kind.machines[at].disk.store.clone(), limits);
        let store =
            store.unwrap_or_else(|error| panic!("redo log: n-{at} cannot replay it: {error}"));
        let log = store.log_status().expect(NO_IO_ERRORS);
        self.counters
            .add_if("redo logs replayed", log.dirty_bytes > 0);
        store
    }

    /// Writes a batch without an fsync.
    pub(super) fn write_batch(&mut self, at: usize, batch: Batch) {
        let process = self.nodes[at].process.as_ref().expect("it runs");
        let limits = self.kind.parameters.write_back;
        let old = process.log_status().records;
        process.node.write(batch).expect(NO_IO_ERRORS);
        let new = process.log_status();
        assert!(
            new.bytes <= limits.log_bytes && new.dirty_bytes <= limits.cache_bytes,
            "redo log: n-{at} exceeds its limits with {new:?}"
        );
        let is_appended = new.records.end > old.end;
        self.counters
            .add_if("redo log records written", is_appended);
        self.counters.add_if(
            "redo logs that wrapped around",
            is_appended && old.end == u64::from(limits.positions),
        );
        self.counters.add_if(
            "redo log records retired by a write",
            new.records.start > old.start,
        );
    }

    /// Runs after the commit of a tick.
    pub(super) fn shorten_log(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let old = process.log_status();
        metered(|| process.node.shorten_log()).expect(NO_IO_ERRORS);
        let new = process.log_status();
        self.counters.add_if(
            "redo log records retired by a tick",
            new.records.start > old.records.start,
        );
        let is_due = |point: &mut CrashPoint| {
            *point == CrashPoint::AfterWriteBack && new.dirty_bytes < old.dirty_bytes
        };
        if self.kind.machines[at].crash_point.take_if(is_due).is_some() {
            self.counters.add("crashes after a write-back");
            self.power_loss(at);
        }
    }

    /// Keeps a random prefix of the unsynced batches, and returns whether any is lost. Every exit
    /// does this, because a plain crash is the power loss that keeps them all.
    pub(super) fn lose_unsynced_writes(&mut self, at: usize) -> bool {
        let has_lost = self.kind.machines[at].disk.store.crash(&mut self.rng) > 0;
        self.counters
            .add_if("exits that lost unsynced writes", has_lost);
        has_lost
    }

    /// The process, a backup and a release without the redo log all see the plain store's rows.
    pub(super) fn audit_redo_log(&self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("it runs");
        let disk = &self.kind.machines[at].disk;
        let expected = contents(&disk.rows);
        let check = |reader: &str, store: &dyn Read| {
            let found = contents(store);
            let mut pairs = found.iter().zip(&expected);
            assert!(
                found == expected,
                "redo log: {reader} of n-{at} has {} of {} rows, and first differs in {:?}",
                found.len(),
                expected.len(),
                pairs.find(|(found, expected)| found != expected)
            );
        };
        check("the cache", &process.store);
        // A view replays the log, as a restart does.
        let view = process.store.view();
        let view = view.unwrap_or_else(|error| panic!("redo log: n-{at} has no view: {error}"));
        check("a view", &view);
        if disk.moved.is_empty() {
            check("a rollback", &disk.store);
        }
    }
}
