//! Writes of tenant overrides that wait for the Raft group.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_rate_limiter_core::overrides::Change;
use quorate_rate_limiter_core::ring::Command;
use tokio::sync::oneshot;

use super::snapshot::{OverrideSnapshot, now};

const MAX_PENDING: usize = 1024;
const MAX_BATCH: usize = 128;

/// The result of a write.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The group has stored it, and this member applies it.
    Stored,
    /// The set of overrides is at its limit.
    Full,
}

struct Pending {
    change: Change,
    submitted: Duration,
    reply: oneshot::Sender<Outcome>,
}

/// Proposes each change until a read shows it, or its caller has gone.
#[derive(Default)]
pub struct OverrideWriter(Mutex<Vec<Pending>>);

impl OverrideWriter {
    /// Queues a change. `None` if too many wait.
    pub fn submit(
        &self,
        change: Change,
        submitted: Duration,
    ) -> Option<oneshot::Receiver<Outcome>> {
        let mut pending = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pending.retain(|it| !it.reply.is_closed());
        (pending.len() < MAX_PENDING).then(|| {
            let (reply, outcome) = oneshot::channel();
            pending.push(Pending {
                change,
                submitted,
                reply,
            });
            outcome
        })
    }

    /// Completes the writes that a read shows, and returns the command for the others.
    pub fn on_read(&self, read: &OverrideSnapshot, read_started: Duration) -> Option<Command> {
        let mut pending = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pending.retain(|it| !it.reply.is_closed());
        if pending.is_empty() {
            return None;
        }
        let (now, mut changes) = (now(), Vec::<Change>::new());
        let mut fits = read.stored.capacity_check(now);
        for write in std::mem::take(&mut *pending) {
            let change = &write.change;
            // An earlier read may miss a write that another member has already acknowledged.
            let outcome = if read_started < write.submitted {
                None
            } else if read.stored.reflects(change) {
                Some(Outcome::Stored)
            } else if changes.len() == MAX_BATCH || changes.iter().any(|it| it.id() == change.id())
            {
                None
            } else if fits(change) {
                changes.push(change.clone());
                None
            } else {
                Some(Outcome::Full)
            };
            match outcome {
                Some(outcome) => drop(write.reply.send(outcome)),
                None => pending.push(write),
            }
        }
        (!changes.is_empty()).then_some(Command::Overrides {
            base: read.version,
            changes,
            now,
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_rate_limiter_core::overrides::Override;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_a_later_read_acknowledges_a_write() {
        let (writer, empty) = (OverrideWriter::default(), OverrideSnapshot::default());
        let delete = Change::Delete {
            rule: "a".into(),
            tenant: "t".into(),
        };
        let mut outcome = writer.submit(delete, 2 * SECOND).unwrap();
        writer.on_read(&empty, SECOND);
        assert!(outcome.try_recv().is_err());
        writer.on_read(&empty, 3 * SECOND);
        assert_eq!(outcome.try_recv(), Ok(Outcome::Stored));
    }

    #[test]
    fn a_write_is_proposed_only_while_its_caller_waits() {
        let (writer, empty) = (OverrideWriter::default(), OverrideSnapshot::default());
        let item = r#"{"rule": "a", "key": "k", "tenant": "t", "limit": 1}"#;
        let put = Change::Put(serde_json::from_str::<Override>(item).unwrap());
        let mut outcome = writer.submit(put, SECOND).unwrap();
        for _ in 0..2 {
            assert!(writer.on_read(&empty, SECOND).is_some());
            assert!(outcome.try_recv().is_err());
        }
        drop(outcome);
        assert_eq!(writer.on_read(&empty, SECOND), None);
    }
}
