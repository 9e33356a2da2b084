//! Two-phase commit in the model.

use bytes::Bytes;
use quorate_kv_store_core::range::{Commit, Decide, Entry, Prepare, Prepared};
use quorate_multi_raft_core::GroupId;

use super::keyspace::Model;

impl Model {
    pub(super) fn prepare(&mut self, group: GroupId, prepare: &Prepare, vote: &Prepared) {
        let nonce = prepare.transaction.nonce;
        let operations = &prepare.batch.operations[..vote.count as usize];
        let writes = self.accept(
            group,
            operations,
            prepare.batch.context,
            vote.commit.version,
        );
        self.locks
            .extend(operations.iter().map(|it| (it.key.clone(), nonce)));
        let transaction = self.transactions.entry(nonce).or_default();
        transaction.keys.extend_from_slice(&prepare.all_keys);
        transaction.has_record |= !prepare.all_keys.is_empty();
        // Recovery takes an intent without a record for aborted.
        assert!(
            !transaction.keys.is_empty(),
            "atomicity: {prepare:?} precedes its record"
        );
        transaction.writes.extend(writes);
        let commit = &mut transaction.commit;
        commit.version = commit.version.max(vote.commit.version);
        commit.backup_epoch = commit.backup_epoch.max(vote.commit.backup_epoch);
    }

    /// The first decision commits the writes in all ranges, although their keys are still locked.
    pub(super) fn decide(
        &mut self,
        group: GroupId,
        decide: &Decide,
        commit: Option<Commit>,
    ) -> Vec<Entry> {
        let nonce = decide.transaction.nonce;
        let transaction = self.transactions.entry(nonce).or_default();
        let mut writes = Vec::new();
        if transaction.has_committed.is_none() && decide.commit.is_some() {
            assert!(
                transaction
                    .keys
                    .iter()
                    .all(|key| self.locks.get(key) == Some(&nonce)),
                "atomicity: {transaction:?} commits without all its locks"
            );
            for write in &mut transaction.writes {
                write.record.version = transaction.commit.version;
            }
            writes.clone_from(&transaction.writes);
        }
        let has_committed = *transaction
            .has_committed
            .get_or_insert(decide.commit.is_some());
        if has_committed && decide.commit.or(commit).is_none() {
            // Recovery has come after the record was deleted.
            self.check_is_resolved(nonce);
        } else {
            assert!(
                commit == has_committed.then_some(transaction.commit),
                "atomicity: {transaction:?} is decided as {commit:?}"
            );
            let keys = transaction.keys.clone();
            if std::mem::replace(&mut transaction.has_record, has_committed) {
                self.resolve(group, nonce, commit, &keys);
            }
        }
        writes
    }

    pub(super) fn resolve(
        &mut self,
        group: GroupId,
        nonce: u64,
        commit: Option<Commit>,
        keys: &[Bytes],
    ) {
        for key in keys {
            if !self.range(group).descriptor.contains(key) || self.locks.get(key) != Some(&nonce) {
                continue;
            }
            self.locks.remove(key);
            let transaction = &self.transactions[&nonce];
            assert!(
                transaction
                    .has_committed
                    .map(|it| it.then_some(transaction.commit))
                    == Some(commit),
                "atomicity: {key:?} of {transaction:?} is resolved as {commit:?}"
            );
            let Some(commit) = commit else { continue };
            let write = transaction.writes.iter().find(|it| it.key == *key).cloned();
            let range = self.range(group);
            range.version = range.version.max(commit.version);
            if let Some(write) = write {
                self.store(group, write);
            }
        }
    }

    /// Without its record, a transaction's remaining intents would be rolled back.
    pub(super) fn check_is_resolved(&self, nonce: u64) {
        let transaction = &self.transactions[&nonce];
        assert!(
            transaction.has_committed == Some(false) || self.locks.values().all(|it| *it != nonce),
            "atomicity: {transaction:?} loses its record before its intents"
        );
    }
}
