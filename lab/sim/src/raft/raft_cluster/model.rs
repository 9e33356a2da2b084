//! The Raft simulation's linearizability checker, a reference model of the key-value store. The log as first applied defines the
//! order, and every reply is checked against it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_multi_raft_core::Outcome;
use quorate_raft::{Index, Term};
use quorate_raft_cluster_core::{Command, CommandResponse, Expect, Operation, Verdict};

use crate::harness::Applied;
use crate::queue::Time;

/// Everything that was applied, and a model of the state at every revision.
#[derive(Debug, Default)]
pub struct KvModel {
    applied: BTreeMap<Index, Applied>,
    index_by_command: BTreeMap<Bytes, Index>,
    outcomes: BTreeMap<Index, (Term, Outcome)>,
    /// Commands whose client was told that they have no effect and will have none.
    refused: BTreeSet<Bytes>,
    /// The versions of each key, by revision.
    keys: BTreeMap<Bytes, Vec<(u64, Option<Bytes>)>>,
    /// The log index at which each revision was created.
    revisions: Vec<(Index, u64)>,
    /// The highest commit index over time.
    commits: Vec<(Time, Index)>,
}

impl KvModel {
    /// Checks a command that a member applied.
    pub fn apply(&mut self, new: Applied, committed: Index) {
        let index = new.index;
        assert!(
            index <= committed,
            "state machine safety: {index} was applied before it was committed"
        );
        if let Some(first) = self.applied.get(&index) {
            assert!(
                first.command == new.command,
                "state machine safety: two commands at {index}"
            );
            assert!(
                first.response == new.response,
                "state machine safety: two answers at {index}"
            );
            return;
        }
        let last = self.applied.last_key_value().map_or(0, |(last, _)| *last);
        assert!(
            index > last,
            "state machine safety: {index} is applied by one member and was skipped by another"
        );
        assert!(
            !self.refused.contains(&new.command),
            "a refused command was applied at {index}"
        );
        if let Some(applied_at) = self.index_by_command.insert(new.command.clone(), index) {
            panic!("sessions: one command was applied at {applied_at} and again at {index}");
        }
        let expected = self.model(index, &new.command);
        assert!(
            CommandResponse::from_bytes(&new.response) == Ok(expected),
            "the answer at {index} is wrong"
        );
        self.applied.insert(index, new);
    }

    /// Applies a command to the model and returns the expected response.
    fn model(&mut self, index: Index, command: &[u8]) -> (u64, Verdict) {
        let revision = self.revision();
        let command = match Command::decode(command) {
            Ok(command) => command,
            Err(invalid) => return (revision, Verdict::Rejected(invalid.to_string())),
        };
        for (at, condition) in (0..).zip(&command.conditions) {
            let found = self.changed_at(&condition.key);
            let holds = match condition.expect {
                Expect::Missing => found == 0,
                Expect::Exists => found > 0,
                Expect::Revision(wanted) => found > 0 && found == wanted,
            };
            if !holds {
                return (
                    revision,
                    Verdict::Failed(quorate_raft_cluster_core::Failed {
                        condition: at,
                        found,
                    }),
                );
            }
        }
        let mut results = Vec::new();
        let mut changed = false;
        for operation in command.operations {
            let previous = self.changed_at(operation.key());
            results.push(quorate_raft_cluster_core::OperationResult { previous });
            let (key, value) = match operation {
                Operation::Put { key, value, .. } => (key, Some(value)),
                Operation::Delete { key } => (key, None),
            };
            if value.is_some() || previous > 0 {
                changed = true;
                self.keys
                    .entry(key)
                    .or_default()
                    .push((revision + 1, value));
            }
        }
        if changed {
            self.revisions.push((index, revision + 1));
        }
        (
            revision + u64::from(changed),
            Verdict::Applied(quorate_raft_cluster_core::Applied { results }),
        )
    }

    /// The revision of a key's last change; 0 when there is no such key.
    fn changed_at(&self, key: &[u8]) -> u64 {
        let latest = self.keys.get(key).and_then(|versions| versions.last());
        latest
            .filter(|(_, value)| value.is_some())
            .map_or(0, |(revision, _)| *revision)
    }

    /// The latest revision.
    pub fn revision(&self) -> u64 {
        self.revisions.last().map_or(0, |(_, revision)| *revision)
    }

    /// Checks that all members report the same outcomes.
    pub fn outcomes(&mut self, outcomes: &[(Index, Term, Outcome)]) {
        for (index, term, outcome) in outcomes {
            let first = self
                .outcomes
                .entry(*index)
                .or_insert_with(|| (*term, outcome.clone()));
            assert!(
                *first == (*term, outcome.clone()),
                "state machine safety: two outcomes at {index}"
            );
        }
    }

    /// Checks the response to a client's write. Returns true if it came from the session cache.
    pub fn on_response(&mut self, command: &Bytes, index: Index, response: &Bytes) -> bool {
        let applied_at = self.index_by_command.get(command).copied();
        let Some(applied_at) = applied_at else {
            panic!("an answer for {index} to a command that was never applied")
        };
        assert!(
            applied_at <= index,
            "the answer says {index}, the command was applied at {applied_at}"
        );
        let first = self
            .applied
            .get(&applied_at)
            .map(|applied| &applied.response);
        assert!(
            first == Some(response),
            "sessions: a retry of {applied_at} did not get the first answer"
        );
        applied_at < index
    }

    /// Records that a command was refused, and so must never be applied.
    pub fn refuse(&mut self, command: Bytes) {
        assert!(
            !self.index_by_command.contains_key(&command),
            "a command was refused that had been applied"
        );
        self.refused.insert(command);
    }

    /// The index that a linearizable read beginning now must reach.
    pub fn floor(&self) -> Index {
        self.commits.last().map_or(0, |(_, index)| *index)
    }

    /// The index that a read with a staleness bound of `time` must reach.
    pub fn floor_at(&self, time: Time) -> Index {
        let later = self.commits.partition_point(|(since, _)| *since < time);
        later.checked_sub(1).map_or(0, |at| self.commits[at].1)
    }

    /// Checks a read. `floor` is [`KvModel::floor`] at the oldest time that the read may reflect.
    pub fn read(&self, floor: Index, key: &Bytes, revision: u64, found: Option<(u64, Bytes)>) {
        assert!(
            revision <= self.revision(),
            "a read saw revision {revision}, which was never reached"
        );
        let min = self.revision_at(floor);
        assert!(
            revision >= min,
            "linearizability: a read saw revision {revision}, revision {min} was already committed"
        );
        let expected = self.keys.get(key).and_then(|versions| {
            let later = versions.partition_point(|(since, _)| *since <= revision);
            let (since, value) = versions.get(later.checked_sub(1)?)?;
            Some((*since, value.clone()?))
        });
        assert!(
            expected == found,
            "linearizability: {key:?} at revision {revision} is {expected:?}, a read saw {found:?}"
        );
    }

    /// The value of every key at a revision.
    pub fn state(&self, at: u64) -> BTreeMap<Bytes, (u64, Bytes)> {
        let latest = |(key, versions): (&Bytes, &Vec<(u64, Option<Bytes>)>)| {
            let (revision, value) = versions.iter().rfind(|(since, _)| *since <= at)?;
            Some((key.clone(), (*revision, value.clone()?)))
        };
        self.keys.iter().filter_map(latest).collect()
    }

    /// The revision after the entry at `index`.
    pub fn revision_at(&self, index: Index) -> u64 {
        let later = self.revisions.partition_point(|(at, _)| *at <= index);
        later.checked_sub(1).map_or(0, |at| self.revisions[at].1)
    }

    /// Records the highest commit index of any member.
    pub fn on_commit(&mut self, now: Time, index: Index) {
        if index > self.floor() {
            self.commits.push((now, index));
        }
    }
}
