//! The source side of a Cache slot migration. The importing primary replicates the slots like a replica. When it has almost
//! caught up, the source stops serving the slots and sends the rest. When it has everything, the source asks the Raft group to
//! commit. From then on neither side serves the slots until the map names the owner, so they never have two. Nothing more is sent
//! either: the commit may happen at any time, and must not find a restarted snapshot.
//!
//! After the commit request, the source serves the slots again only if the target gets a new primary. The request names the old
//! primary's epoch, so it can no longer succeed.

use std::time::Duration;

use super::replica_link::{ReplicaLink, SendContext};
use super::{Effect, EngineHandle};
use crate::cluster::map::{ClusterMap, ProcessId, Shard};
use crate::slot::Slots;

/// The state of an outgoing slot migration.
#[derive(Debug)]
pub(super) struct Migrating {
    migration: u64,
    to: ReplicaLink,
    to_epoch: u64,
    stopped_serving: bool,
    /// When the commit was last requested.
    commit_requested: Option<Duration>,
}

/// What the node has to do next for the migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Nothing but sending.
    None,
    /// The importing primary has almost caught up: make the storage engine stop serving the migrating slots.
    StopServing,
    /// Request the commit. The importing primary of this epoch has all the data.
    Commit { to_epoch: u64 },
}

impl Migrating {
    /// Starts or restarts the transfer, if the map names the sender as the importer. Stale requests are ignored.
    pub fn on_import_request(
        before: Option<Self>,
        state: &Shard,
        map: &ClusterMap,
        (from, stream_id, migration_id, to_epoch): (&ProcessId, u64, u64, u64),
        now: Duration,
    ) -> Option<Self> {
        let migration = state.migration.as_ref()?;
        let target = map.shard(migration.to);
        let is_importer =
            |target: &Shard| target.epoch == to_epoch && target.primary.as_ref() == Some(from);
        // A restart would serve the slots again, which is unsafe once a commit is requested.
        let must_continue =
            |migrating: &Self| migrating.to.stream_id >= stream_id || migrating.may_be_committed();
        let is_expected_importer = migration.id == migration_id && target.is_some_and(is_importer);
        if !is_expected_importer || before.as_ref().is_some_and(must_continue) {
            return before;
        }
        Some(Self {
            migration: migration_id,
            to: ReplicaLink::for_import(from.clone(), stream_id, migration.slots.clone(), now),
            to_epoch,
            stopped_serving: false,
            commit_requested: None,
        })
    }

    /// Whether this is the given migration, to the primary of the given epoch.
    pub fn is_for(&self, migration: u64, to_epoch: u64) -> bool {
        (self.migration, self.to_epoch) == (migration, to_epoch)
    }

    /// Whether the target may already own the slots.
    fn may_be_committed(&self) -> bool {
        self.commit_requested.is_some()
    }

    /// The link, if it carries this stream.
    pub fn stream(&mut self, id: &ProcessId, stream_id: u64) -> Option<&mut ReplicaLink> {
        (self.to.id == *id && self.to.stream_id == stream_id).then_some(&mut self.to)
    }

    /// The stream to the importing primary.
    pub fn link(&self) -> &ReplicaLink {
        &self.to
    }

    /// Whether the source has stopped serving the slots.
    pub fn has_stopped_serving(&self) -> bool {
        self.stopped_serving
    }

    pub fn advance(
        &mut self,
        context: &SendContext<'_>,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) -> Step {
        if !self.may_be_committed() {
            self.to.send_pending(context, data, false, out);
            let lag = self.to.lag(context.history.backlog.end());
            if !self.stopped_serving {
                // Under steady writes the window may never drain. What is in it takes one round trip.
                let has_snapshot = self.to.acked_offset().is_some();
                self.stopped_serving = lag <= 1 || has_snapshot && lag < usize::MAX;
                return if self.stopped_serving {
                    Step::StopServing
                } else {
                    Step::None
                };
            }
            // Writes up to the stop are in the backlog, and the target must acknowledge them all.
            if lag > 0 {
                return Step::None;
            }
        }
        if self
            .commit_requested
            .is_some_and(|at| context.now < at + context.heartbeat_interval)
        {
            return Step::None;
        }
        assert!(
            self.stopped_serving,
            "the source stops serving the slots before the target can own them"
        );
        self.commit_requested = Some(context.now);
        let to_epoch = self.to_epoch;
        Step::Commit { to_epoch }
    }
}

/// The slots that a primary serves: its shard's, except those in the last step of a migration.
pub(super) fn served_slots(state: &Shard, migrating: Option<&Migrating>) -> Slots {
    let mut slots = state.slots.clone();
    let migration = state.migration.as_ref();
    if let Some(migration) =
        migration.filter(|_| migrating.is_some_and(Migrating::has_stopped_serving))
    {
        slots.remove_all(&migration.slots);
    }
    slots
}
