//! A simulated machine's disk: in-memory files that lose or tear unsynced writes in a power loss, and its latency faults.

use fastrand::Rng;
use quorate_raft::MemberId;
use quorate_store::{MapStore, MemFs};

use crate::queue::Time;

/// A disk. It outlives the processes on its node.
#[derive(Default)]
pub struct Disk {
    /// The kind's files.
    pub fs: MemFs,
    /// The data of the node's Raft member. It is separate, so that a kind can damage its own files alone.
    pub raft: RaftData,
    /// The number of power losses so far.
    pub power_losses: u64,
    /// I/O is slow until this time.
    pub slow_until: Time,
    /// No sync completes until this time.
    pub sync_stalled_until: Time,
    /// No I/O on the Raft member's state store and snapshots completes until this time.
    pub state_stalled_until: Time,
    /// Added to the duration of every sync.
    pub sync_latency: Time,
    /// The number of syncs so far.
    pub(super) syncs: u64,
    /// The next sync of the Raft member fails.
    pub(super) sync_fails: bool,
    /// So does the first sync after each restart.
    pub(super) keeps_failing: bool,
    /// The number of failed syncs so far.
    pub(super) errors: u64,
    /// The number of files damaged so far.
    pub corruptions: u64,
}

/// What a Raft member stores.
#[derive(Default)]
pub struct RaftData {
    /// The identity file, the WAL and the snapshots.
    pub fs: MemFs,
    /// The state machine's store.
    pub store: MapStore,
    /// The identity in `fs`, once a member has started on it.
    pub identity: Option<MemberId>,
}

impl Disk {
    /// Drops what an exit loses. Memtables are always lost, and unsynced file data only in a power loss.
    pub(super) fn crash(&mut self, power_loss: bool, rng: &mut Rng) {
        self.power_losses += u64::from(power_loss);
        for fs in [&self.fs, &self.raft.fs] {
            match power_loss {
                true => fs.crash(rng),
                false => fs.kill(),
            }
        }
        self.raft.store.crash(rng);
        (self.sync_stalled_until, self.state_stalled_until) = (0, 0);
    }

    /// Counts a sync, and returns the delay that a plan's fault adds to it.
    pub fn begin_sync(&mut self) -> Time {
        self.syncs += 1;
        self.sync_latency
    }

    /// Sets whether the Raft member's next sync fails.
    pub fn fail_next_sync(&mut self, fails: bool) {
        self.sync_fails = fails;
        self.raft.fs.fail_syncs(fails.into());
    }

    /// Makes room on a full volume.
    pub fn free_space(&self) {
        self.fs.fail_after(None);
        self.fs.set_available(1 << 40);
    }

    /// Ends all temporary faults.
    pub fn heal(&mut self) {
        (self.sync_stalled_until, self.state_stalled_until) = (0, 0);
        (self.slow_until, self.keeps_failing) = (0, false);
        self.free_space();
        self.fail_next_sync(false);
    }
}
