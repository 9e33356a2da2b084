//! Exports a Raft group's state as records, and creates a new single-member group from such records.
//!
//! The first record is the applied metadata, and the others are the state machine's pairs. Sessions and membership belong to
//! the old group, and are left out. An import is atomic: until its last write, recovery discards all of it.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_raft::{Configuration, Index, MemberAddress, MemberId, SnapshotMeta};
use quorate_store::{Batch, BatchWrite, Read, StateError, StateStore};

use crate::keys::{self, Space};
use crate::machine::{StateMachine, Txn, undecodable};
use crate::meta::{Meta, damaged};
use crate::overlay::Overlay;
use crate::types::GroupId;

/// The log index of a restored group is at least this far ahead of the exported one.
pub const MIN_INDEX_JUMP: u64 = 1_000_000_000;

/// Passes the records of a view from [`crate::read_state`] to `sink`.
pub fn export<E: From<StateError>>(
    view: &dyn Read,
    group: GroupId,
    mut sink: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    sink(keys::META, &Meta::read(view, group)?.encode())?;
    let (start, mut result) = (keys::prefix(group, Space::Machine), Ok(()));
    view.scan(
        &start,
        &keys::end(group, Space::Machine),
        &mut |key, value| {
            result = sink(&key[start.len()..], value);
            result.is_ok()
        },
    )?;
    result
}

/// An import into a member that does not have the group.
pub struct Import<'a> {
    store: &'a dyn StateStore,
    machine: &'a dyn StateMachine,
    group: GroupId,
    feature_level: u32,
    min_index: Index,
    /// The new group's metadata, once the first record has arrived.
    meta: Option<Meta>,
    data_groups: BTreeSet<GroupId>,
}

/// A group whose imported state is durable, for [`crate::Groups::add_imported`].
#[derive(Debug)]
pub struct Imported {
    pub(crate) group: GroupId,
    pub(crate) meta: Meta,
    /// They start with the same metadata.
    pub(crate) data_groups: BTreeSet<GroupId>,
}

impl<'a> Import<'a> {
    /// Begins an import. The new log starts at `min_index` or later. With the time in microseconds, two imports of the same
    /// records never share an index, and so no session ID or revision.
    pub fn begin(
        store: &'a dyn StateStore,
        machine: &'a dyn StateMachine,
        group: GroupId,
        feature_level: u32,
        min_index: Index,
    ) -> Result<Self, StateError> {
        mark_unfinished(store, group)?;
        Ok(Self {
            store,
            machine,
            group,
            feature_level,
            min_index,
            meta: None,
            data_groups: BTreeSet::new(),
        })
    }

    /// Writes the next records.
    pub fn write(&mut self, records: Vec<(Bytes, Bytes)>) -> Result<(), StateError> {
        let mut writes = Vec::with_capacity(records.len());
        for (key, value) in records {
            match &self.meta {
                None => self.meta = Some(self.new_meta(&value)?),
                Some(meta) => {
                    let value = self
                        .machine
                        .restore_value(&key, value, meta.applied.index)?;
                    writes.push(BatchWrite::Put(
                        keys::key(self.group, Space::Machine, &key),
                        value,
                    ));
                }
            }
        }
        self.store.write(Batch { writes })
    }

    /// Starts the groups at a feature level, in place of a metadata record.
    pub fn start_at_level(&mut self, level: u32) -> Result<(), StateError> {
        let meta = Meta {
            level,
            ..Meta::default()
        };
        self.meta = Some(self.new_meta(&meta.encode())?);
        Ok(())
    }

    /// Writes state machine pairs unchanged, into the imported group or into a data group that the
    /// commit also creates. Without a metadata record, the groups start at the first feature level.
    pub fn write_group(
        &mut self,
        group: GroupId,
        pairs: Vec<(Bytes, Bytes)>,
    ) -> Result<(), StateError> {
        if self.meta.is_none() {
            self.meta = Some(self.new_meta(&Meta::default().encode())?);
        }
        if group != self.group && !self.data_groups.contains(&group) {
            mark_unfinished(self.store, group)?;
            self.data_groups.insert(group);
        }
        let put = |(key, value): (Bytes, Bytes)| {
            BatchWrite::Put(keys::key(group, Space::Machine, &key), value)
        };
        self.store.write(Batch {
            writes: pairs.into_iter().map(put).collect(),
        })
    }

    fn groups(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.data_groups.iter().copied().chain([self.group])
    }

    fn new_meta(&self, exported: &[u8]) -> Result<Meta, StateError> {
        let Meta { applied, level, .. } =
            Meta::decode(exported).map_err(|error| undecodable("the group's metadata", error))?;
        if level > self.feature_level {
            let known = self.feature_level;
            return Err(StateError::Unsupported(format!(
                "the data has feature level {level}, but this build supports only {known}"
            )));
        }
        let index = applied
            .index
            .saturating_add(MIN_INDEX_JUMP)
            .max(self.min_index);
        let applied = SnapshotMeta {
            index,
            term: 1,
            configuration_index: index,
            ..SnapshotMeta::default()
        };
        Ok(Meta {
            applied,
            level,
            ..Meta::default()
        })
    }

    /// Durably makes the records the state of a group whose only voter is this member.
    pub fn commit(mut self, id: MemberId, address: MemberAddress) -> Result<Imported, StateError> {
        let group = self.group;
        let mut meta = self
            .meta
            .take()
            .ok_or_else(|| damaged(group, "the import has no records"))?;
        meta.applied.configuration = Configuration {
            voters: [id].into(),
            addresses: [(id, address)].into(),
            ..Configuration::default()
        };
        let mut overlay = Overlay::new(self.store);
        let mut txn = Txn::new(group, &meta, &mut overlay);
        self.machine.finish_restore(&mut txn, meta.applied.index)?;
        assert!(txn.created.is_empty(), "only a command can create a group");
        for group in self.groups() {
            overlay.put(keys::key(group, Space::Meta, keys::META), meta.encode());
            overlay.delete(marker(group));
        }
        self.store.write(overlay.into_batch())?;
        self.store.flush()?;
        Ok(Imported {
            group,
            meta,
            data_groups: std::mem::take(&mut self.data_groups),
        })
    }
}

impl Drop for Import<'_> {
    fn drop(&mut self) {
        // After an error here, the next import or start discards the records.
        for group in self.groups() {
            let _ = discard_unfinished(self.store, group);
        }
    }
}

fn mark_unfinished(store: &dyn StateStore, group: GroupId) -> Result<(), StateError> {
    if Meta::read(store, group)?.applied.index > 0 {
        return Err(std::io::Error::other("this member already has data").into());
    }
    discard_unfinished(store, group)?;
    store.write(Batch {
        writes: vec![BatchWrite::Put(marker(group), Bytes::new())],
    })
}

/// Deletes what an import wrote without committing it.
pub(crate) fn discard_unfinished(store: &dyn StateStore, group: GroupId) -> Result<(), StateError> {
    if store.get(&marker(group))?.is_none() {
        return Ok(());
    }
    store.write(Batch {
        writes: vec![keys::delete_group(group)],
    })
}

fn marker(group: GroupId) -> Bytes {
    keys::key(group, Space::Meta, b"importing")
}

#[cfg(test)]
mod tests {
    use quorate_store::MapStore;

    use super::*;

    #[derive(Debug)]
    struct Machine;

    impl StateMachine for Machine {
        fn required_level(&self, _: &Bytes) -> Result<u32, StateError> {
            Ok(0)
        }

        fn apply(&self, _: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
            Ok(command)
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

    fn records(level: u32, key: &'static str) -> Vec<(Bytes, Bytes)> {
        vec![
            (
                Bytes::new(),
                Meta {
                    level,
                    ..Meta::default()
                }
                .encode(),
            ),
            (key.into(), "value".into()),
        ]
    }

    #[test]
    fn an_import_is_all_or_nothing_and_overwrites_no_group() {
        let store = MapStore::default();
        let begin = || Import::begin(&store, &Machine, 1, 1, 0);
        assert!(
            begin()
                .unwrap()
                .write(records(2, "newer"))
                .unwrap_err()
                .to_string()
                .contains("feature level 2")
        );
        let mut crashed = begin().unwrap();
        crashed.write(records(1, "crashed")).unwrap();
        std::mem::forget(crashed);

        let mut import = begin().unwrap();
        import.write(records(1, "kept")).unwrap();
        let address = MemberAddress {
            name: "a".into(),
            address: "a:1".into(),
        };
        assert_eq!(
            import
                .commit(MemberId(5), address)
                .unwrap()
                .meta
                .applied
                .index,
            MIN_INDEX_JUMP
        );
        assert!(begin().is_err());

        let mut keys = Vec::new();
        let exported = export::<StateError>(&store, 1, |key, _| {
            keys.push(key.to_vec());
            Ok(())
        });
        exported.unwrap();
        assert_eq!(keys, [&b""[..], b"kept"]);
    }
}
