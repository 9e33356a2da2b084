//! The Raft state machine trait that a workload implements, and its transaction.

use std::fmt::{Debug, Display};

use bytes::Bytes;
use quorate_store::StateError;

use crate::keys::{self, Space};
use crate::meta::Meta;
use crate::overlay::Overlay;
use crate::request::Refused;
use crate::types::GroupId;

/// A replicated state machine. It must be deterministic: no clock, no randomness and no state outside the transaction.
pub trait StateMachine: Debug + Send + Sync + 'static {
    /// Applies the command at log index `index` and returns its response. The response is cached in the client session
    /// for retries, so keep it small.
    ///
    /// A command or stored state that cannot be decoded completely is an [`undecodable`] error, which stops the member.
    /// Skipping it would make this member diverge from those that run a newer version.
    fn apply(&self, txn: &mut Txn<'_, '_>, index: u64, command: Bytes)
    -> Result<Bytes, StateError>;

    /// The feature level that a group must have reached before it accepts this command. Fails if [`Self::apply`] could
    /// not decode the command. A new command, and a new field of an existing one, need a new level.
    fn required_level(&self, command: &Bytes) -> Result<u32, StateError>;

    /// The lowest feature level that this build serves: the newest level of the previous release.
    ///
    /// A group below it, whether new, restored or upgraded, raises its level through the log. Until a
    /// member has applied the raise, it is not ready, refuses writes with [`Refused::TooNew`] and
    /// holds linearizable reads. A [`crate::metadata::Controller`] never sees a lower level, and
    /// learns of no leader until then.
    ///
    /// Code that proposes or serves therefore needs no check of a level up to the minimum.
    /// [`Self::apply`] keeps its checks of [`Txn::level`], because it replays older entries, and
    /// state that was stored at a lower level must stay readable. The minimum must not exceed
    /// [`crate::Config::feature_level`].
    fn min_level(&self) -> u32;

    /// Whether the command is refused while free space is below the reserve. Commands that free
    /// space, end accepted work, take a backup or keep leases alive must pass.
    fn needs_space(&self, command: &Bytes) -> bool;

    /// A batch of writes ends with the entry that takes it to this size, and an apply task ends with
    /// the entry that takes its responses to this size. Short entries can write or return much, and
    /// a member that catches up would otherwise hold that for thousands of them. The limit must be
    /// positive, and changes no result. The simulator lowers it.
    fn max_apply_bytes(&self) -> usize {
        4 << 20
    }

    /// The command's kind of operation, for diagnostics. It contains no user data.
    fn operation(&self, _command: &Bytes) -> &'static str {
        "write"
    }

    /// The value to store for a pair of a backup. `index` is the restored group's log index, far above any earlier one.
    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError>;

    /// Runs after the last restored pair. Counters must skip the values that clients may have seen since the backup.
    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError>;

    /// Runs on every member after a forced quorum or a cut of the log, which may have lost committed
    /// entries. As after a restore, counters must skip the values that those entries handed out.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        self.finish_restore(txn, index)
    }
}

/// The error for a command or stored state that this build cannot decode.
pub fn undecodable(what: &str, why: impl Display) -> StateError {
    StateError::Unsupported(format!("{what} cannot be decoded ({why})"))
}

/// Validates a command before it is proposed. Returns its required level, or refuses it if it is undecodable or above
/// `group_level`. Once committed, such a command would stop members.
pub fn check_command(
    machine: &dyn StateMachine,
    command: &Bytes,
    group_level: u32,
) -> Result<u32, Refused> {
    match machine.required_level(command) {
        Ok(needed) if needed <= group_level => Ok(needed),
        Ok(needed) => Err(Refused::TooNew {
            needed,
            level: group_level,
        }),
        Err(StateError::Unsupported(why)) => Err(Refused::OutOfService(why)),
        Err(error) => Err(Refused::OutOfService(error.to_string())),
    }
}

/// A read-your-writes transaction on the state machine's keys. Its writes go into one atomic batch with the sessions,
/// the configuration and the applied index. The group's [`machine_prefix`] is added to every key.
pub struct Txn<'a, 'b> {
    group: GroupId,
    meta: &'a Meta,
    overlay: &'a mut Overlay<'b>,
    /// The groups that this command has created on this member.
    pub(crate) created: Vec<GroupId>,
    pub(crate) notified: bool,
}

impl<'a, 'b> Txn<'a, 'b> {
    pub(crate) fn new(group: GroupId, meta: &'a Meta, overlay: &'a mut Overlay<'b>) -> Self {
        Self {
            group,
            meta,
            overlay,
            created: Vec::new(),
            notified: false,
        }
    }

    /// The group whose command is applied.
    pub fn group(&self) -> GroupId {
        self.group
    }

    /// The group's feature level; 0 if it was never raised.
    pub fn level(&self) -> u32 {
        self.meta.level
    }

    /// The term of the preceding entry. A term starts with an empty entry, so it is this command's.
    pub fn term(&self) -> u64 {
        self.meta.applied.term
    }

    /// For how long the group has had a leader when this command was proposed. A restore resets it.
    pub fn clock_ms(&self) -> u64 {
        self.meta.clock_ms
    }

    /// Reports a [`crate::ReplicaChange`] once this command is applied.
    pub fn notify(&mut self) {
        self.notified = true;
    }

    /// Creates a data group that holds `pairs`, atomically with this command. It inherits this group's
    /// configuration and feature level, and its log starts at this command's index. A group id must
    /// never be used twice.
    pub fn create_group(
        &mut self,
        group: GroupId,
        pairs: Vec<(Bytes, Bytes)>,
    ) -> Result<(), StateError> {
        assert_ne!(group, self.group, "a group cannot create itself");
        self.notify();
        // A lagging member may already have a later snapshot of the group, or its tombstone.
        let mut exists = false;
        let (start, end) = (
            keys::prefix(group, Space::Meta),
            keys::end(group, Space::Meta),
        );
        self.overlay.scan(&start, &end, &mut |_, _| {
            exists = true;
            false
        })?;
        if !exists {
            let pairs = pairs
                .into_iter()
                .map(|(key, value)| (keys::key(group, Space::Machine, &key), value));
            self.overlay.load(pairs);
            self.created.push(group);
        }
        Ok(())
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        // Most keys are short, and need no allocation.
        let (prefix, mut buffer) = (machine_prefix(self.group), [0; 128]);
        let Some(prefixed) = buffer.get_mut(..prefix.len() + key.len()) else {
            return self.overlay.get(&self.key(key));
        };
        prefixed[..prefix.len()].copy_from_slice(&prefix);
        prefixed[prefix.len()..].copy_from_slice(key);
        self.overlay.get(prefixed)
    }

    /// Sets a key.
    pub fn put(&mut self, key: &[u8], value: Bytes) {
        self.overlay.put(self.key(key), value);
    }

    /// Removes a key.
    pub fn delete(&mut self, key: &[u8]) {
        self.overlay.delete(self.key(key));
    }

    /// Removes the keys from `start` (inclusive) to `end` (exclusive). Use it only for rare, large
    /// deletions: each scans the row cache, and slows reads until it is compacted.
    pub fn delete_range(&mut self, start: &[u8], end: &[u8]) {
        self.overlay.delete_range(self.key(start)..self.key(end));
    }

    /// Visits pairs in key order from `start` (inclusive) to `end` (exclusive; `None` is unbounded) until `visit` returns
    /// false.
    pub fn scan(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        let prefix = machine_prefix(self.group);
        self.overlay
            .scan(&self.key(start), &self.end(end), &mut |key, value| {
                visit(&key[prefix.len()..], value)
            })
    }

    /// Like [`Self::scan`], in descending key order.
    pub fn scan_reverse(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        let prefix = machine_prefix(self.group);
        self.overlay
            .scan_reverse(&self.key(start), &self.end(end), &mut |key, value| {
                visit(&key[prefix.len()..], value)
            })
    }

    fn end(&self, end: Option<&[u8]>) -> Bytes {
        match end {
            Some(end) => self.key(end),
            None => Bytes::copy_from_slice(&keys::end(self.group, Space::Machine)),
        }
    }

    fn key(&self, key: &[u8]) -> Bytes {
        keys::key(self.group, Space::Machine, key)
    }
}

/// The prefix of a group's state machine keys. Workloads need it to read the state outside of apply.
pub fn machine_prefix(group: GroupId) -> [u8; 9] {
    keys::prefix(group, Space::Machine)
}
