//! Consistent backups.
//!
//! A backup is a distributed snapshot. A range that learns of its epoch keeps the old value of
//! each key that changes afterwards (copy on write). A transaction commits in the highest epoch
//! that any of its ranges had when it prepared, and passes that epoch on to the others. So a backup
//! has all of a transaction or none of it, and everything that the transaction depends on.

use crate::api::Error;
use crate::keys;
use crate::range::{BackupPosition, Entry, Op, Outcome, Request, Response};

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
