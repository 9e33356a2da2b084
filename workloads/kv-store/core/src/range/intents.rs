//! A range's part in two-phase commit: intents and transaction records.

use bytes::Bytes;
use prost::Message;

use super::layout::{Result, Space, encode, transaction_key};
use super::request::{Decide, Prepare};
use super::response::{Decided, Outcome, Prepared};
use super::state::{Commit, Intent, TransactionId, TransactionRecord};
use super::writer::{Checked, RangeWriter};
use crate::level;
use crate::planted::planted;

/// One request resolves no further intent once it has replaced and written this much.
const MAX_RESOLVED_BYTES: usize = 4 << 20;

impl RangeWriter<'_, '_, '_> {
    pub fn prepare(&mut self, prepare: Prepare) -> Result<Outcome> {
        let mut operations = prepare.batch.operations;
        let count = operations.partition_point(|op| op.key < self.state.descriptor.end);
        operations.truncate(count);
        let mut records = match self.check(&operations)? {
            Checked::Passed(records) => records.into_iter(),
            Checked::Refused(outcome) => return Ok(outcome),
        };
        self.state.version += 1;
        let commit = Commit {
            version: self.state.version,
            backup_epoch: self.state.backup_epoch,
        };
        for operation in operations {
            let key = operation.key;
            let old = records.next().map_or_else(|| self.record(&key), Ok)?;
            let intent = Intent {
                transaction: prepare.transaction.clone(),
                write: operation.mutation.map(|mutation| {
                    self.strong_record(&key, old.as_ref(), mutation, prepare.batch.context)
                }),
                backup_epoch: commit.backup_epoch,
            };
            self.txn.put(&Space::Intent.key(&key), encode(&intent));
            self.state.intents += 1;
        }
        if !prepare.all_keys.is_empty() {
            let record = TransactionRecord {
                id: prepare.transaction,
                keys: prepare.all_keys,
                extra_timeouts: prepare.extra_timeouts,
                commit: None,
            };
            self.txn.put(&transaction_key(&record.id), encode(&record));
            self.state.transactions += 1;
        }
        Ok(Outcome::Prepared(Prepared {
            count: count as u32,
            commit,
        }))
    }

    pub fn decide(&mut self, decide: Decide) -> Result<Decided> {
        let row = transaction_key(&decide.transaction);
        let Some(mut record) = self.get::<TransactionRecord>(&row)? else {
            if planted!(CommitAfterAbort) {
                return Ok(Decided {
                    commit: decide.commit,
                    resolved: 0,
                });
            }
            return Ok(Decided::default());
        };
        record.commit = record.commit.or(decide.commit);
        let resolved = self.resolve(&record.id, record.commit, &record.keys)?;
        if record.commit.is_none() || resolved as usize == record.keys.len() {
            self.forget(&record.id)?;
        } else {
            self.txn.put(&row, encode(&record));
        }
        Ok(Decided {
            commit: record.commit,
            resolved,
        })
    }

    /// Returns how many of the leading keys are done. The others are in later ranges, or need
    /// another request.
    pub fn resolve(
        &mut self,
        id: &TransactionId,
        commit: Option<Commit>,
        keys: &[Bytes],
    ) -> Result<u32> {
        let count = keys.partition_point(|key| *key < self.state.descriptor.end);
        let mut bytes = 0;
        for (done, key) in (0..).zip(&keys[..count]) {
            if bytes >= MAX_RESOLVED_BYTES && self.txn.level() >= level::STEPWISE_RESOLVE {
                return Ok(done);
            }
            let Some(intent) = self.intent(key)?.filter(|intent| intent.transaction == *id) else {
                continue;
            };
            self.txn.delete(&Space::Intent.key(key));
            self.state.intents -= 1;
            let Some(mut commit) = commit else { continue };
            if planted!(BackupSplitsTransaction) {
                commit.backup_epoch = self.state.backup_epoch;
            }
            // If a backup excludes the transaction, it must exclude every write that follows it.
            self.begin_backup(commit.backup_epoch)?;
            self.state.version = self.state.version.max(commit.version);
            if let Some(mut record) = intent.write {
                record.version = commit.version;
                let old = self.record(key)?;
                // A running backup keeps a copy of the old record.
                bytes += record.encoded_len() + old.as_ref().map_or(0, Message::encoded_len);
                self.commit(key, old, record, commit.backup_epoch)?;
            }
        }
        Ok(count as u32)
    }

    pub fn forget(&mut self, id: &TransactionId) -> Result<()> {
        let row = transaction_key(id);
        if self.txn.get(&row)?.is_some() {
            self.txn.delete(&row);
            self.state.transactions -= 1;
        }
        Ok(())
    }
}
