//! Consistent backups, and their restore into new ranges.
//!
//! A backup is a distributed snapshot. A range that learns of its epoch keeps the old value of
//! each key that changes afterwards (copy on write). A transaction commits in the highest epoch
//! that any of its ranges had when it prepared, and passes that epoch on to the others. So a backup
//! has all of a transaction or none of it, and everything that the transaction depends on.

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;
use quorate_store::StateError;

use crate::api::{Error, Version};
use crate::range::layout::{self, STATE, Space, decode, encode};
use crate::range::{
    BackupPosition, Descriptor, Entry, Op, Outcome, RangeState, Record, Request, Response,
};
use crate::{changelog, keys};

/// Takes a backup in three passes over the keyspace. A failed request may be sent again.
#[derive(Clone, Debug, Default)]
pub struct Export {
    pass: Pass,
    position: BackupPosition,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pass {
    #[default]
    Begin,
    Read,
    End,
    Done,
}

impl Export {
    /// The next request. `None` when the backup is complete.
    pub fn request(&self) -> Option<Request> {
        let op = match self.pass {
            Pass::Begin => Op::BeginBackup,
            Pass::Read => Op::Export,
            Pass::End => Op::EndBackup,
            Pass::Done => return None,
        };
        Some(op(self.position.clone()).into())
    }

    /// Returns the backup's next entries, in key order. An error is final.
    pub fn on_response(&mut self, response: Response) -> Result<Vec<Entry>, Error> {
        let (entries, key, next_pass) = match (self.pass, response.into_outcome()?) {
            (Pass::Begin, Outcome::Backup(reached)) => {
                if self.position.epoch == 0 {
                    self.position.epoch = reached.epoch;
                }
                (Vec::new(), reached.key, Pass::Read)
            }
            (Pass::Read, Outcome::Entries(page)) => {
                (page.entries, page.resume.unwrap_or(keys::MAX), Pass::End)
            }
            (Pass::End, Outcome::Backup(reached)) => (Vec::new(), reached.key, Pass::Done),
            (_, Outcome::Rejected(())) => {
                return Err(Error::Unavailable(
                    "the backup timed out, or a newer one has started".into(),
                ));
            }
            (_, outcome) => return Err(outcome.into_error()),
        };
        self.position.key = key;
        if self.position.key == keys::MAX {
            (self.pass, self.position.key) = (next_pass, keys::MIN);
        }
        Ok(entries)
    }

    /// Skips to the pass that deletes the old values.
    pub fn cancel(&mut self) {
        (self.pass, self.position.key) = (Pass::End, keys::MIN);
    }
}

/// State machine pairs of one range.
pub type RangeRows = (GroupId, Vec<(Bytes, Bytes)>);

/// Builds ranges from a backup's entries.
#[derive(Debug)]
pub struct Restore {
    range_bytes: u64,
    complete: Vec<Descriptor>,
    current: RangeState,
    last_key: Bytes,
}

impl Restore {
    /// Numbers ranges of about `range_bytes` from `first_id`. All keys get `version`, which must
    /// exceed every version that the original cluster has assigned, also after the backup.
    pub fn new(first_id: GroupId, range_bytes: u64, version: Version) -> Self {
        assert!(range_bytes > 0);
        Self {
            range_bytes,
            complete: Vec::new(),
            current: last_range(first_id, keys::MIN, version),
            last_key: keys::MIN,
        }
    }

    /// Converts the next keys and their encoded [`Record`]s.
    pub fn push(&mut self, records: Vec<(Bytes, Bytes)>) -> Result<Vec<RangeRows>, StateError> {
        let (mut ranges, mut rows) = (Vec::new(), Vec::new());
        for (key, value) in records {
            if key <= self.last_key || key >= keys::MAX {
                return Err(std::io::Error::other("the backup's keys are out of order").into());
            }
            let (id, version) = (self.current.descriptor.id, self.current.version);
            let mut record: Record = decode(value)?;
            if record.version >= version {
                return Err(std::io::Error::other(
                    "versions would repeat: correct this member's clock",
                )
                .into());
            }
            record.version = version;
            if self.current.bytes >= self.range_bytes && !changelog::is_in_tail(&key) {
                // A slice would keep the backup's whole block in memory.
                let boundary = Bytes::copy_from_slice(&key);
                let mut full = std::mem::replace(
                    &mut self.current,
                    last_range(id + 1, boundary.clone(), version),
                );
                (full.descriptor.end, full.next) = (boundary, Some(id + 1));
                rows.push((Bytes::from_static(STATE), encode(&full)));
                ranges.push((id, std::mem::take(&mut rows)));
                self.complete.push(full.descriptor);
            }
            layout::account(&mut self.current, &key, &record);
            rows.extend(layout::index_key(&key, &record).map(|row| (row.into(), Bytes::new())));
            rows.push((Space::Data.key(&key).into(), encode(&record)));
            self.last_key = key;
        }
        ranges.push((self.current.descriptor.id, rows));
        Ok(ranges)
    }

    /// The remaining rows, and the descriptors of all ranges.
    pub fn finish(mut self) -> (RangeRows, Vec<Descriptor>) {
        let rows = (
            self.current.descriptor.id,
            vec![(Bytes::from_static(STATE), encode(&self.current))],
        );
        self.complete.push(self.current.descriptor);
        (rows, self.complete)
    }
}

fn last_range(id: GroupId, start: Bytes, version: Version) -> RangeState {
    let descriptor = Descriptor {
        id,
        start,
        end: keys::MAX,
        generation: 1,
    };
    RangeState {
        descriptor,
        version,
        ..RangeState::default()
    }
}
