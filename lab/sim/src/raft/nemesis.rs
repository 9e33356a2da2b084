//! Fault injection in the Raft simulation: torn writes, disk damage, clock jumps and partitions during membership changes. Faults
//! are limited to those that the group must survive.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_multi_raft_core::{Input, Reply, Request};
use quorate_store::{FileSystem, MapStore};

use super::counters::Reached;
use super::parameters::Slowness;
use super::state::{Event, Requester, Volume, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn begin_slowness(&mut self) {
        if let Some(slow) = self.kind.parameters.slow_snapshots {
            self.limit_transfer_rate(slow.bytes_per_second);
        }
        match self.kind.parameters.slowness {
            Some(Slowness::Everything(delay)) => self.slow_down(delay),
            Some(Slowness::Syncs(delay)) => {
                for node in &mut self.nodes {
                    node.disk.sync_latency = delay;
                }
            }
            None => {}
        }
    }

    /// Attracts faults to a member whose disk is between two consistent states.
    pub(super) fn aim_at(&mut self, operation: &'static str, slot: usize) {
        if self.aims_at(operation) && self.kind.parameters.power_losses && self.rng.u8(..3) == 0 {
            let delay = self.rng.u64(..ms(4));
            self.after(
                delay,
                Event::Crash {
                    slot,
                    power_loss: true,
                },
            );
        }
        self.in_progress(operation, [slot, slot]);
    }

    /// Isolates the leader until about when another is elected, which leaves diverged logs.
    pub(super) fn isolate_leader(&mut self, _: usize) {
        if let Some(leader) = self.group_leader() {
            self.network.restore_links();
            self.network.split(&[leader].into(), true);
            let duration = ms(self.rng.u64(150..400));
            self.restore_links_after(duration);
        }
    }

    /// Lets writes pile up behind a slow sync, then cuts the power.
    pub(super) fn tear_writes(&mut self, slot: usize) {
        self.nodes[slot].disk.slow_until = self.now() + ms(200);
        self.kind.volumes[slot].tears = true;
        for delay in 0..8 {
            self.after(ms(delay), Event::Write);
        }
    }

    pub(super) fn crash_member(&mut self, slot: usize) {
        // Half of the time, pick a member with a write in flight, so that it can be torn.
        let mut members = self.nodes.iter().map(|node| node.member.as_ref());
        let busy = members.position(|member| member.is_some_and(|it| it.io.is_syncing));
        let busy = busy.filter(|_| self.rng.bool());
        let slot = busy.unwrap_or(slot);
        let power_loss = self.kind.parameters.power_losses && self.rng.bool();
        self.stop(slot, power_loss);
        // Leftovers of a torn write only show if the member crashes again soon.
        let again = self.rng.u8(..3) == 0;
        let pause = ms(self.rng.u64(..if again { 20 } else { 300 }));
        self.start_after(pause, slot);
        if again {
            let crash_delay = ms(self.rng.u64(2..80));
            let power_loss = false;
            self.after(pause + crash_delay, Event::Crash { slot, power_loss });
        }
    }

    pub(super) fn crash_now(&mut self, slot: usize, power_loss: bool) {
        if self.phase != Phase::Faults {
            return;
        }
        self.stop(slot, power_loss);
        self.start_after(ms(1), slot);
        if power_loss {
            let (crash_delay, power_loss) = (ms(self.rng.u64(2..40)), false);
            self.after(crash_delay, Event::Crash { slot, power_loss });
        }
    }

    pub(super) fn partition_and_reconfigure(&mut self, slot: usize) {
        self.partition(slot);
        let parameters = &self.kind.parameters;
        if parameters.membership && parameters.overlapping_changes && self.rng.bool() {
            // Change the membership during the partition, so that the change reaches only part of the group.
            self.change_wanted();
        }
    }

    /// Jumps a clock forward, as after a pause of the whole machine.
    pub(super) fn jump_clock(&mut self, slot: usize) {
        let (now, by) = (self.now(), 1 << self.rng.u32(..22));
        if self.nodes[slot].process.is_some() {
            self.nodes[slot].clock.jump(Duration::from_millis(by));
            self.counters.hit(Reached::ClockJumped);
            self.kind.nemesis.jumps.push(now);
            self.push_input(slot, Input::Tick);
        }
    }

    /// Stalls a disk. Half of the time, WAL writes still complete.
    pub(super) fn freeze(&mut self, slot: usize) {
        self.stall_disk(slot);
        if self.rng.bool() {
            self.nodes[slot].disk.sync_stalled_until = 0;
        }
    }

    pub(super) fn fail_next_sync(&mut self, slot: usize) {
        self.nodes[slot].disk.fail_next_sync(true);
    }

    pub(super) fn transfer(&mut self, slot: usize) {
        if self.nodes[slot].process.is_none() {
            return;
        }
        let to = self.rng.usize(..self.nodes.len());
        let to = self.identity(to).filter(|_| self.rng.bool());
        self.send_request(slot, Requester::Nemesis, Request::Transfer { to });
    }

    pub(super) fn minor_fault(&mut self, slot: usize) {
        if self.nodes[slot].process.is_none() {
            return;
        }
        if self.kind.parameters.full_disks && self.rng.bool() {
            let full = self.kind.nemesis.read_only.insert(slot)
                || !self.kind.nemesis.read_only.remove(&slot);
            return self.push_input(slot, Input::ReadOnly(full));
        }
        self.send_request(slot, Requester::Nemesis, Request::Snapshot);
    }

    pub(super) fn on_nemesis_reply(&mut self, reply: Reply) {
        match reply {
            Reply::Transferred(true) => self.counters.hit(Reached::Transferred),
            Reply::Transferred(false) | Reply::Refused(_) => {
                self.counters.hit(Reached::TransferFailed)
            }
            Reply::Done | Reply::Unknown => {}
            reply => panic!("{reply:?} is not a valid reply to a transfer or a snapshot"),
        }
    }

    /// Damages or destroys one disk. The group survives this only while all other members are healthy, so the next loss
    /// waits until this member is replaced.
    pub(super) fn damage(&mut self, slot: usize) {
        if !self.may_lose(slot) {
            return;
        }
        let Some(id) = self.identity(slot) else {
            return;
        };
        let confirmed_durable = self.nodes[slot]
            .member
            .as_ref()
            .and_then(|member| Some(member.log.as_ref()?.log().confirmed_durable()));
        self.stop(slot, self.kind.parameters.power_losses);
        self.start_after(ms(10), slot);
        if self.rng.u8(..3) == 0 {
            self.kind.nemesis.lost = Some(id);
            self.counters.hit(Reached::DiskLost);
            if self.rng.bool() {
                return self.wipe(slot);
            }
            let forgotten = self.wipe_except_identity(slot);
            assert!(forgotten.is_ok(), "{forgotten:?}");
            return;
        }
        let Some(confirmed_durable) = confirmed_durable else {
            return;
        };
        if self.rng.u8(..4) == 0 {
            self.kind.nemesis.lost = Some(id);
            self.kind.volumes[slot].damaged = true;
            return self.nodes[slot].disk.raft.store.damage();
        }
        let disk = self.nodes[slot].disk.raft.fs.clone();
        let mut files = Vec::new();
        list(&disk, Path::new(""), &mut files);
        let Some(file) = (!files.is_empty()).then(|| files[self.rng.usize(..files.len())].clone())
        else {
            return;
        };
        let Ok(len) = disk.durable_len(&file) else {
            return;
        };
        // Beyond the position that the WAL records as synced, a bit flip is indistinguishable from a torn write.
        let last = is_segment(&file, confirmed_durable.segment);
        let end = if last { confirmed_durable.offset } else { len };
        if end > 0 && disk.flip(&file, self.rng.u64(..end), self.rng.u8(..8)) {
            self.kind.nemesis.lost = Some(id);
            self.kind.volumes[slot].damaged = true;
        }
    }

    /// Replaces a member's disk with an empty one, unless the group could not survive that.
    pub(super) fn lose_volume(&mut self, slot: usize) {
        if self.may_lose(slot) {
            self.kind.nemesis.lost = self.identity(slot);
            self.counters.hit(Reached::DiskLost);
            self.kill(slot);
            self.wipe(slot);
            self.restart_later(slot);
        }
    }

    /// Kills a member and flips a synced bit of its WAL, unless the group could not survive that.
    pub(super) fn corrupt_log(&mut self, slot: usize) {
        let log = self.nodes[slot]
            .member
            .as_ref()
            .and_then(|it| it.log.as_ref());
        let Some(log) = log.filter(|_| self.may_lose(slot)) else {
            return;
        };
        let (synced, id) = (log.log().confirmed_durable(), self.identity(slot));
        self.kill(slot);
        let (disk, mut files) = (&mut self.nodes[slot].disk, Vec::new());
        list(&disk.raft.fs, Path::new(""), &mut files);
        if let Some(file) = files.iter().find(|file| is_segment(file, synced.segment))
            && synced.offset > 0
            && disk
                .raft
                .fs
                .flip(file, self.rng.u64(..synced.offset), self.rng.u8(..8))
        {
            disk.corruptions += 1;
            self.kind.nemesis.lost = id;
            self.kind.volumes[slot].damaged = true;
        }
    }

    /// Replaces a disk with an empty one.
    pub(super) fn wipe(&mut self, slot: usize) {
        self.nodes[slot].disk.raft = Default::default();
        self.kind.volumes[slot] = Volume::default();
    }

    fn wipe_except_identity(&mut self, slot: usize) -> std::io::Result<()> {
        self.kind.volumes[slot].damaged = true;
        let data = &mut self.nodes[slot].disk.raft;
        data.store = MapStore::default();
        for name in data.fs.list(Path::new(""))? {
            if name != "identity" {
                data.fs.remove_dir_all(Path::new(&name))?;
            }
        }
        data.fs.sync_dir(Path::new(""))
    }

    /// Whether the group survives it if this member's disk is lost now.
    fn may_lose(&self, slot: usize) -> bool {
        let Some(raft) = self.group_leader().and_then(|leader| self.raft(leader)) else {
            return false;
        };
        let configuration = raft.configuration();
        let settled =
            raft.is_ready() && raft.configuration_committed() && !configuration.is_joint();
        let is_healthy =
            configuration.voters == self.wanted_ids() && configuration.voters.len() >= 3;
        // Every voter must be on the current configuration, or it might decide by an older one.
        let agreed = (0..self.nodes.len())
            .filter_map(|slot| self.raft(slot))
            .all(|other| {
                !configuration.is_voter(other.id())
                    || other.configuration_index() == raft.configuration_index()
            });
        let all_up = self.nodes.iter().all(|node| node.process.is_some());
        let member = self
            .identity(slot)
            .is_some_and(|id| configuration.is_voter(id));
        self.kind.nemesis.lost.is_none() && settled && is_healthy && agreed && all_up && member
    }

    /// Clears all temporary faults and restarts stopped members.
    pub(super) fn clear_member_faults(&mut self) {
        self.heal();
        for slot in 0..self.nodes.len() {
            self.kind.volumes[slot].tears = false;
            self.push_input(slot, Input::ReadOnly(false));
        }
        self.kind.nemesis.read_only.clear();
    }
}

fn is_segment(file: &Path, segment: u64) -> bool {
    file.extension().is_some_and(|extension| extension == "log")
        && file
            .file_stem()
            .and_then(|stem| stem.to_str()?.parse().ok())
            == Some(segment)
}

/// All files below a folder.
fn list(disk: &dyn FileSystem, folder: &Path, files: &mut Vec<PathBuf>) {
    for name in disk.list(folder).unwrap_or_default() {
        let path = folder.join(name);
        match disk.open(&path) {
            Ok(_) => files.push(path),
            Err(_) => list(disk, &path, files),
        }
    }
}
