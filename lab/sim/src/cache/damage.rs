//! Lost volumes and damaged logs. A damaged node waits, as the server does, until an intact copy
//! serves its shard. The simulated user repairs it only if the node asks for that.

use std::path::Path;

use quorate_cache_core::aof::{AppendFsync, Checkpoint, DamagedLog, Provenance};
use quorate_cache_core::cluster::member::{Damage, Input};
use quorate_cache_core::cluster::{Acknowledge, Position, Shard};
use quorate_store::FileSystem;

use super::persistence::LOG_DIR;
use super::state::{Event, Volume, World};
use super::store::keys_in;
use crate::queue::{Time, ms};

/// So many bytes at the start of a segment are part of its header.
const HEADER_BYTES: usize = 24;
const POLL_INTERVAL: Time = ms(20);

fn position_of(end: Checkpoint) -> Position {
    match end.provenance {
        Provenance::Shard { epoch, offset, .. } => Position { epoch, offset },
        Provenance::Incomplete | Provenance::Standalone => Position::default(),
    }
}

impl World {
    /// Fault: a node restarts with an empty volume. A voter keeps its Raft data if the group could
    /// not replace it.
    pub(super) fn lose_volume(&mut self, at: usize) {
        if !self.lose_member_volume(at) {
            self.crash(at);
        }
        if self.kind.parameters.fsync.is_none() {
            return;
        }
        self.counters.add("volumes lost");
        self.record_lost_volume(at);
        self.nodes[at].disk.fs = Default::default();
        self.kind.volumes.remove(&at);
    }

    /// Fault: a node crashes, and finds its log damaged.
    pub(super) fn damage_log(&mut self, at: usize) {
        self.kind.volumes.entry(at).or_default().will_be_damaged = true;
        self.crash(at);
    }

    /// Fault: all nodes shut down one after the other. One finds its log damaged, and others may.
    pub(super) fn damage_logs_in_full_stop(&mut self, last: usize) {
        for at in 0..self.nodes.len() {
            let volume = self.kind.volumes.entry(at).or_default();
            volume.will_be_damaged |= at == last || self.rng.u8(..3) == 0;
            let delay = ms(if at == last { 60 } else { self.rng.u64(..60) });
            self.after_on(delay, at, Event::Restart { at });
        }
    }

    pub(super) fn flip_bit_if_due(&mut self, at: usize) {
        let volume = self.kind.volumes.entry(at).or_default();
        if !std::mem::take(&mut volume.will_be_damaged) {
            return;
        }
        let fs = &self.nodes[at].disk.fs;
        let mut names = fs.list(LOG_DIR.as_ref()).expect("the disk works");
        names.retain(|name| name.ends_with(".log"));
        let Some(name) = self.rng.choice(&names) else {
            return;
        };
        let path = Path::new(LOG_DIR).join(name);
        let file = fs.open(&path).expect("it was listed");
        let length = file.len().expect("the disk works") as usize;
        let bytes = file.read_vec(0, length).expect("the disk works");
        // After a crash, damage to the latest frames may look like a torn write.
        let end = if volume.is_closed || names.last() != Some(name) {
            bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0)
        } else {
            HEADER_BYTES
        };
        volume.is_damaged |= fs.flip(&path, self.rng.u64(..=end as u64), self.rng.u8(..8));
    }

    pub(super) fn on_damaged_log(&mut self, at: usize, log: DamagedLog) {
        let now = self.now();
        let volume = &self.kind.volumes[&at];
        assert!(
            volume.is_damaged,
            "recovery: n-{at} cannot start: {}",
            log.cause
        );
        let previous_stop = volume.final_position;
        self.counters.add("damaged logs found");
        self.trace.event(now, &[12, at as u64], || {
            format!(
                "n-{at} has a damaged log, after {previous_stop:?}: {}",
                log.cause
            )
        });
        self.nodes[at]
            .process
            .as_mut()
            .expect("the node runs")
            .damaged_log = Some((log, now));
        self.record_lost_volume(at);
        if let Some(record) = previous_stop {
            self.step_node(at, Input::PreviousStop(record));
        }
        self.step_node(at, Input::Damaged);
        self.after_on(POLL_INTERVAL, at, Event::PollRepair { at });
    }

    pub(super) fn poll_repair(&mut self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("the node runs");
        match (process.node.damage(), self.rng.u8(..8)) {
            (Some(Damage::Dispensable), _) => self.replace_log(at),
            (Some(Damage::NeedsRepair), 0) => self.lose_volume(at),
            (Some(Damage::NeedsRepair), 1 | 2) => self.cut_log(at),
            _ => self.after_on(POLL_INTERVAL, at, Event::PollRepair { at }),
        }
    }

    fn take_damaged_log(&mut self, at: usize) -> (DamagedLog, Time) {
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        process
            .damaged_log
            .take()
            .expect("the node waits for a repair")
    }

    /// Deletes the damaged files. The engine keeps the keys from before the damage, until the node discards them.
    fn replace_log(&mut self, at: usize) {
        let (_, found_at) = self.take_damaged_log(at);
        let name = &self.nodes[at].name;
        for (number, state) in (0..).zip(&self.kind.map.shards) {
            let mut epochs = self.kind.oracle.epochs.range((number, 0)..(number + 1, 0));
            let was_served = epochs.any(|(_, it)| it.lease_end > found_at)
                && state.primary.as_ref().is_some_and(|it| it.name != *name);
            assert!(
                was_served || !state.in_sync.contains_key(name),
                "data loss: n-{at} deletes its damaged log, although no other node has served shard {number}"
            );
        }
        self.counters.add("damaged logs replaced");
        self.nodes[at].disk.fs = Default::default();
        let volume = self.kind.volumes.entry(at).or_default();
        *volume = Volume {
            final_position: volume.final_position,
            ..Volume::default()
        };
        self.load(at);
    }

    /// The user accepts the loss of the writes after the damage.
    fn cut_log(&mut self, at: usize) {
        let (log, _) = self.take_damaged_log(at);
        let aside = format!("damaged-log-{:08x}", log.checksum());
        let file = log.cut(aside.as_ref());
        let file =
            file.unwrap_or_else(|error| panic!("recovery: n-{at} cannot cut its log: {error}"));
        self.counters.add("damaged logs cut");
        let end = file.end();
        self.trace.event(self.now(), &[13, at as u64], || {
            format!("n-{at} cuts its log at {end:?}")
        });
        let volume = self.kind.volumes.entry(at).or_default();
        volume.end = end;
        volume.synced = end.sequence;
        self.kind.oracle.lost_volumes.insert(at, position_of(end));
        let name = self.nodes[at].name.clone();
        self.forget_durable_writes(|shard| shard.in_sync.contains_key(&name));
        self.finish_load(at, file);
    }

    /// Stops requiring the writes that were synced only on a node's volume.
    fn record_lost_volume(&mut self, at: usize) {
        let end = position_of(self.kind.volumes.entry(at).or_default().end);
        let oracle = &mut self.kind.oracle;
        oracle.unsynced.retain(|(node, _), _| *node != at);
        oracle.lost_volumes.entry(at).or_insert(end);
        let parameters = &self.kind.parameters;
        // With other settings, only a primary has certainly synced its own and its imported keys.
        if (parameters.fsync, parameters.settings.acknowledge)
            != (Some(AppendFsync::Always), Acknowledge::Replica)
        {
            let name = self.nodes[at].name.clone();
            self.forget_durable_writes(|shard| {
                shard.primary.as_ref().is_some_and(|it| it.name == name)
            });
        }
    }

    /// Lets a recovery lose the keys that some shards own or import.
    fn forget_durable_writes(&mut self, is_affected: impl Fn(&Shard) -> bool) {
        let shards = &self.kind.map.shards;
        let own = shards
            .iter()
            .filter(|it| is_affected(it))
            .map(|it| &it.slots);
        let migrations = shards.iter().flat_map(|it| &it.migration);
        let imports = migrations.filter(|it| is_affected(&shards[it.to as usize]));
        for key in own.chain(imports.map(|it| &it.slots)).flat_map(keys_in) {
            self.kind.oracle.durable[usize::from(key)] = 0;
        }
    }
}
