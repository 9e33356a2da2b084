//! Applies committed Raft entries. All changes of an entry (state machine keys, sessions,
//! configuration, removed members and applied index) go into one atomic batch, so a crash keeps all
//! of them or none. Consecutive entries share a batch until it reaches
//! [`StateMachine::max_apply_bytes`].

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_raft::{Configuration, Entry, Index, MemberId, Payload, SnapshotMeta, Term};
use quorate_store::{Batch, BatchWrite, StateError, StateStore};

use crate::command::{Body, Command};
use crate::keys::{self, Space};
use crate::machine::{StateMachine, Txn, undecodable};
use crate::meta::{Meta, damaged};
use crate::overlay::Overlay;
use crate::planted::planted;
use crate::sessions::{Sessions, Verdict};
use crate::types::GroupId;
use crate::types::Outcome;
use crate::work::CreatedGroup;

/// The term of a created group's initial position. Its entries all have later terms.
pub(crate) const INITIAL_TERM: Term = 1;

/// The result of applying a batch of entries.
pub(crate) struct Applied {
    pub index: Index,
    pub level: u32,
    pub outcomes: Vec<(Index, Term, Outcome)>,
    pub created: Vec<CreatedGroup>,
    pub notified: bool,
    pub remaining: Vec<Entry>,
}

/// Applies `entries` in order and skips those already applied. An entry that fails writes nothing.
/// Stops early once the responses reach [`StateMachine::max_apply_bytes`].
pub(crate) fn apply(
    store: &dyn StateStore,
    machine: &dyn StateMachine,
    feature_level: u32,
    group: GroupId,
    entries: Vec<Entry>,
) -> Result<Applied, StateError> {
    let mut meta = Meta::read(store, group)?;
    let mut overlay = Overlay::new(store);
    let mut outcomes = Vec::with_capacity(entries.len());
    let mut swept_at_ms = None;
    let (mut created, mut notified) = (Vec::new(), false);
    let max_bytes = machine.max_apply_bytes();
    let mut response_bytes = 0;
    let mut entries = entries.into_iter();
    while response_bytes < max_bytes
        && let Some(entry) = entries.next()
    {
        if entry.index <= meta.applied.index {
            continue;
        }
        if entry.index != meta.applied.index + 1 {
            let why = format!(
                "cannot apply entry {}: the applied index is {}",
                entry.index, meta.applied.index
            );
            return Err(damaged(group, why));
        }
        // A created group must not become visible without the flush below.
        if overlay.bytes() >= max_bytes && created.is_empty() {
            let full = std::mem::replace(&mut overlay, Overlay::new(store));
            write_batch(store, group, full, &meta)?;
        }
        let (index, term) = (entry.index, entry.term);
        if term != meta.applied.term {
            meta.term_began_ms = meta.clock_ms;
        }
        let mut applier = EntryApplier {
            group,
            machine,
            feature_level,
            meta: &mut meta,
            overlay: &mut overlay,
            swept_at_ms: &mut swept_at_ms,
            created: &mut created,
            notified: &mut notified,
        };
        let outcome = applier.apply(entry).map_err(|error| match error {
            StateError::Unsupported(why) => StateError::Unsupported(format!(
                "cannot apply the entry at log index {index} of group {group}: {why}"
            )),
            other => other,
        })?;
        if let Some(outcome) = outcome {
            if let Outcome::Response(response) = &outcome {
                response_bytes += response.len();
            }
            outcomes.push((index, term, outcome));
        }
        meta.applied.index = index;
        meta.applied.term = term;
    }
    write_batch(store, group, overlay, &meta)?;
    if !created.is_empty() {
        // The new group's log will start after its initial state, which a crash must not lose.
        store.flush()?;
    }
    Ok(Applied {
        index: meta.applied.index,
        level: meta.level,
        outcomes,
        created,
        notified,
        remaining: entries.collect(),
    })
}

/// Writes the buffered changes together with the applied index.
fn write_batch(
    store: &dyn StateStore,
    group: GroupId,
    overlay: Overlay<'_>,
    meta: &Meta,
) -> Result<(), StateError> {
    let mut batch = overlay.into_batch();
    let meta_write = BatchWrite::Put(keys::key(group, Space::Meta, keys::META), meta.encode());
    if planted!(AppliedIndexNotAtomic) {
        store.write(batch)?;
        batch = Batch::default();
    }
    batch.writes.push(meta_write);
    store.write(batch)
}

/// The members of `old` that are not in `new`.
pub(crate) fn removed_members(old: &Configuration, new: &Configuration) -> BTreeSet<MemberId> {
    let members = |configuration: &Configuration| -> BTreeSet<MemberId> {
        let Configuration {
            voters,
            outgoing,
            learners,
            ..
        } = configuration;
        voters
            .iter()
            .chain(outgoing)
            .chain(learners)
            .copied()
            .collect()
    };
    &members(old) - &members(new)
}

struct EntryApplier<'t, 'b> {
    group: GroupId,
    machine: &'t dyn StateMachine,
    /// The highest feature level that this build knows.
    feature_level: u32,
    meta: &'t mut Meta,
    overlay: &'t mut Overlay<'b>,
    /// See [`Sessions::advance`].
    swept_at_ms: &'t mut Option<u64>,
    created: &'t mut Vec<CreatedGroup>,
    notified: &'t mut bool,
}

impl EntryApplier<'_, '_> {
    fn apply(&mut self, entry: Entry) -> Result<Option<Outcome>, StateError> {
        match entry.payload {
            Payload::Empty => Ok(None),
            Payload::Configuration(configuration) => {
                self.apply_configuration(entry.index, configuration);
                Ok(None)
            }
            Payload::Command(bytes) => {
                // Only an older version can fail to decode an entry. It must stop, because skipping would diverge.
                let command =
                    Command::decode(bytes).map_err(|why| undecodable("the entry", why))?;
                // A newer command may decode and still mean something else to this build.
                if let Body::Write { level, .. } = command.body
                    && level > self.feature_level
                {
                    return Err(StateError::Unsupported(format!(
                        "the command requires feature level {level}, but this build supports only {}",
                        self.feature_level
                    )));
                }
                Ok(Some(self.apply_command(entry.index, command)?))
            }
        }
    }

    fn apply_configuration(&mut self, index: Index, configuration: Configuration) {
        for id in removed_members(&self.meta.applied.configuration, &configuration) {
            let key = keys::number(self.group, Space::Removed, id.0);
            self.overlay.put(key, index.to_be_bytes().to_vec().into());
        }
        let SnapshotMeta {
            configuration: current,
            configuration_index,
            ..
        } = &mut self.meta.applied;
        *current = configuration;
        *configuration_index = index;
    }

    fn apply_command(&mut self, index: Index, command: Command) -> Result<Outcome, StateError> {
        let mut sessions = Sessions {
            group: self.group,
            meta: self.meta,
            overlay: self.overlay,
        };
        sessions.advance(command.leader_time_ms, self.swept_at_ms)?;
        match command.body {
            Body::Open {
                lifetime_ms,
                max_sessions,
            } => Ok(sessions.open(index, lifetime_ms, max_sessions)),
            Body::Close { session } => sessions.close(session),
            Body::Rebuilt => {
                let mut txn = Txn::new(self.group, self.meta, self.overlay);
                self.machine.finish_rebuild(&mut txn, index)?;
                *self.notified = true;
                Ok(Outcome::Response(Bytes::new()))
            }
            Body::RaiseLevel(level) => {
                self.meta.level = self.meta.level.max(level);
                Ok(Outcome::Response(Bytes::new()))
            }
            Body::Write {
                session: None,
                command,
                ..
            } => self.apply_to_machine(index, command),
            Body::Write {
                session: Some(write),
                command,
                ..
            } => {
                let session = match sessions.check(&write)? {
                    Verdict::Skip(outcome) => return Ok(outcome),
                    Verdict::Apply(session) => session,
                };
                let outcome = self.apply_to_machine(index, command)?;
                let mut sessions = Sessions {
                    group: self.group,
                    meta: self.meta,
                    overlay: self.overlay,
                };
                sessions.cache_outcome(&write, session, &outcome);
                Ok(outcome)
            }
        }
    }

    fn apply_to_machine(&mut self, index: Index, command: Bytes) -> Result<Outcome, StateError> {
        let mut txn = Txn::new(self.group, self.meta, self.overlay);
        let response = self.machine.apply(&mut txn, index, command)?;
        *self.notified |= txn.notified;
        for group in txn.created {
            let applied = SnapshotMeta {
                index,
                term: INITIAL_TERM,
                configuration: self.meta.applied.configuration.clone(),
                configuration_index: index,
            };
            let level = self.meta.level;
            let meta = Meta {
                applied: applied.clone(),
                level,
                ..Meta::default()
            };
            self.overlay
                .put(keys::key(group, Space::Meta, keys::META), meta.encode());
            self.created.push(CreatedGroup {
                group,
                applied,
                level,
            });
        }
        Ok(Outcome::Response(response))
    }
}

#[cfg(test)]
mod tests {
    use quorate_store::MapStore;

    use super::*;

    const GROUP: GroupId = 1;

    /// Writes half a batch for each command, and checks how far the store lags behind.
    #[derive(Debug)]
    struct LargeWrites(MapStore);

    impl StateMachine for LargeWrites {
        fn apply(&self, txn: &mut Txn<'_, '_>, index: u64, _: Bytes) -> Result<Bytes, StateError> {
            let written = Meta::read(&self.0, GROUP)?.applied.index;
            assert!(index - written <= 2, "entry {index} follows {written}");
            let value = vec![0; self.max_apply_bytes() / 2];
            txn.put(&index.to_be_bytes(), value.into());
            Ok(Bytes::new())
        }

        fn required_level(&self, _: &Bytes) -> Result<u32, StateError> {
            Ok(0)
        }

        fn min_level(&self) -> u32 {
            crate::FIRST_LEVEL
        }

        fn needs_space(&self, _: &Bytes) -> bool {
            true
        }

        fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
            Ok(value)
        }

        fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
            Ok(())
        }
    }

    #[test]
    fn entries_that_write_much_go_into_several_batches() {
        let machine = LargeWrites(MapStore::default());
        let write = crate::Write {
            session: None,
            command: Bytes::from_static(b"c"),
        };
        let command = Command {
            leader_time_ms: 0,
            body: Body::write(write, 0),
        }
        .encode();
        let entries = (1..=7).map(|index| Entry {
            index,
            term: 1,
            payload: Payload::Command(command.clone()),
        });
        let applied = apply(&machine.0, &machine, 1, GROUP, entries.collect()).expect("it applies");
        assert_eq!((applied.index, applied.outcomes.len()), (7, 7));
    }
}
