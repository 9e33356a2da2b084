//! The faults specific to the CommitLog simulation: full and damaged disks, and controlled shutdowns. Each is injected only in a
//! state in which the cluster must survive it.

use std::path::{Path, PathBuf};

use quorate_commit_log_core::cluster::{Command, Reassign};
use quorate_commit_log_core::{Broker, PartitionId};
use quorate_store::FileSystem;

use super::files::{active_segments, content, log_dir};
use super::state::{
    BACKUP, COMPACTION, Damaged, Event, REBALANCE, RECORD_DELETION, TRANSACTION_END, TRUNCATION,
    World,
};
use crate::harness::{ELECTION, Phase};
use crate::queue::{Time, ms};

/// After this long, no earlier fault has any effect in flight.
pub(super) const SETTLE_TIME: Time = ms(800);
/// Long enough for the scrubber to start another pass over every log.
const SCRUB_DURATION: Time = ms(250);

impl World {
    /// Aims half of the seeds at an operation that only some seeds have.
    pub(super) fn aim_at_workload(&mut self) {
        let parameters = &self.kind.parameters;
        let operations = [
            parameters.transactions.then_some(TRANSACTION_END),
            parameters.group.and(Some(REBALANCE)),
            parameters.bulk_client.then_some(RECORD_DELETION),
            parameters.backups.then_some(BACKUP),
            parameters.compacts.then_some(COMPACTION),
        ];
        let operations = Vec::from_iter(operations.into_iter().flatten());
        if !operations.is_empty() && self.rng.bool() {
            self.draw_aim_from(&operations);
        } else if self.rng.u8(..4) == 0 {
            // These occur only after another fault, so most seeds that aim at them miss.
            self.draw_aim_from(&[ELECTION, TRUNCATION]);
        }
    }

    pub(super) fn inject_fault(&mut self, at: usize) {
        let (parameters, faults) = (&self.kind.parameters, &self.kind.faults);
        if faults.replaced.is_some() || self.now() < faults.repaired_at {
            return;
        }
        let is_settled = (faults.last_exit_at == 0
            || self.now() > faults.last_exit_at + SETTLE_TIME)
            && self.is_fully_replicated();
        if parameters.new_disks && is_settled {
            // A bit flip combined with a power loss looks like a torn tail: see the core's `log` module.
            return match self.rng.bool() {
                true => self.replace_disk(at),
                false => self.damage(at),
            };
        }
        if parameters.stale_disks && is_settled {
            return self.make_disk_stale(at);
        }
        if parameters.damaged_tails && is_settled {
            // Without a stall, the damaged tail is usually an acknowledged one.
            let others = (0..self.nodes.len()).filter(|other| *other != at);
            let delay = match self.rng.u8(..4) {
                0 => self.stall_briefly(others),
                _ => self.stall_for(0, others),
            };
            return self.after(delay, Event::DamageTail { at });
        }
        if !(parameters.damaged_sole_replica && self.rng.bool() && self.damage_sole_replica_tail())
        {
            self.random_fault(at);
        }
    }

    /// Moves a partition to three random brokers, or cancels its move.
    pub(super) fn reassign(&mut self, _: usize) {
        let (Some(_), Some(topic)) = (
            self.group_leader(),
            self.rng.choice(self.kind.metadata.topics.values()),
        ) else {
            return;
        };
        let mut brokers: Vec<_> = (0..self.nodes.len() as i32).collect();
        self.rng.shuffle(&mut brokers);
        brokers.truncate(3);
        let reassign = Reassign {
            topic: topic.id,
            index: self.rng.i32(0..topic.partitions.len() as i32),
            target: (self.rng.u8(..4) > 0).then_some(brokers),
        };
        self.counters.add("reassignments");
        self.administer(Command::Reassign(reassign));
    }

    /// A volume fills up to the broker's reserve, or completely and in the middle of a write.
    pub(super) fn fill_volume(&mut self, at: usize) {
        let room = (self.rng.u8(..3) == 0).then(|| self.rng.u64(..500));
        self.limit_volume(at, room);
    }

    /// Sometimes leaves a replica of a new topic without room for its log or its manifest.
    pub(super) fn fail_log_creation(&mut self, replicas: &[i32]) {
        let parameters = &self.kind.parameters;
        // Without fsync, a topic survives a power loss only once its minimum ISR is in effect.
        if parameters.full_volumes
            && !parameters.is_unflushed
            && self.phase == Phase::Faults
            && !self.is_scripted()
            && self.rng.u8(..3) == 0
        {
            self.counters.add("volumes filled before a log is created");
            let at = replicas[self.rng.usize(..replicas.len())] as usize;
            let room = self.rng.u64(..60);
            self.limit_volume(at, Some(room));
        }
    }

    /// Writes fail after `room` bytes. With `None`, the broker keeps its reserve.
    fn limit_volume(&mut self, at: usize, room: Option<u64>) {
        self.counters.add("full volumes");
        let duration = self.rng.u64(..self.nemesis.max_pause);
        self.trace.event(self.now(), &[12, at as u64], || {
            format!("the volume of n-{at} is full for {} ms", duration / 1000)
        });
        if room.is_some() {
            self.kind.faults.lost_reserves.insert(at);
            self.nodes[at].disk.fs.fail_after(room);
        } else {
            self.nodes[at].disk.fs.set_available(0);
        }
        self.after(duration, Event::FreeSpace { at });
    }

    /// Whether a volume has no room for records.
    pub(super) fn is_full(&self, at: usize) -> bool {
        matches!(self.nodes[at].disk.fs.available(), Ok(0))
    }

    /// Fault: a broker restarts twice, and the administrator sends each new process a request. The
    /// metadata group stalls, so that the response to the first request reaches the second process.
    pub(super) fn restart_during_request(&mut self, at: usize) {
        self.counters.add("restarts during a controller request");
        self.restart_for_request(at);
        let others = (0..self.nodes.len()).filter(|other| *other != at);
        self.stall_for(ms(45), others);
        self.after(ms(20), Event::RestartForRequest { at });
    }

    pub(super) fn restart_for_request(&mut self, at: usize) {
        self.kill(at);
        self.start_after(0, at);
        // The broker needs metadata first.
        self.after(ms(10), Event::AdminRequest { at });
    }

    /// A controlled shutdown, cut short by a kill after a random grace period.
    pub(super) fn controlled_shutdown(&mut self, at: usize) {
        let (now, generation) = (self.broker_time(at), self.nodes[at].generation);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        process.broker.begin_controlled_shutdown(now);
        self.counters.add("controlled shutdowns");
        self.wake_at(at, self.now());
        let grace_period = ms(self.rng.u64(1..400));
        self.after(grace_period, Event::Crash { at, generation });
    }

    /// A controlled shutdown that ends by closing the logs.
    pub(super) fn clean_shutdown(&mut self, at: usize) {
        self.with_broker(at, Broker::begin_controlled_shutdown);
        self.wake_at(at, self.now());
        let delay = self.rng.u64(..ms(100));
        // The disk faults assume that no restart is under way.
        self.kind.faults.repaired_at = self.now() + delay + 1;
        self.after_on(delay, at, Event::Close { at });
    }

    /// The next start trusts closed logs, so they must survive a power loss, even without fsync.
    pub(super) fn close_broker(&mut self, at: usize) {
        let process = self.nodes[at].process.as_mut();
        let is_closed = process.is_some_and(|it| it.broker.close().is_ok());
        self.counters.add_if("clean shutdowns", is_closed);
        if is_closed {
            self.kind.faults.known_power_losses.insert(at, u64::MAX);
        }
        self.stop(at, is_closed);
        self.restart_later(at);
    }

    /// A power loss. In a topic without fsync it always hits broker 0, and only if `min.insync.replicas` is above 1.
    pub(super) fn lose_power(&mut self, at: usize) {
        let mut topics = self.kind.metadata.topics.values();
        if !self.kind.parameters.is_unflushed {
            let delay = match self.rng.bool() {
                true => self.stall_briefly([at]),
                false => self.stall_for(0, [at]),
            };
            self.after(delay, Event::PowerLoss { at });
        } else if topics.all(|topic| topic.min_isr > 1) {
            self.counters.add("power losses without fsync");
            self.mark_damaged(0, None);
            self.power_loss(0);
        }
    }

    /// Stalls these disks so that unsynced writes pile up before a power loss. Returns the time until it.
    pub(super) fn stall_briefly(&mut self, nodes: impl IntoIterator<Item = usize>) -> Time {
        let delay = self.rng.u64(ms(5)..ms(50));
        self.stall_for(delay, nodes)
    }

    /// Stalls these disks and holds back other faults until `delay` has passed. Returns `delay`.
    fn stall_for(&mut self, delay: Time, nodes: impl IntoIterator<Item = usize>) -> Time {
        let end = self.now() + delay + 1;
        for at in nodes {
            let until = &mut self.nodes[at].disk.sync_stalled_until;
            *until = end.max(*until);
        }
        self.kind.faults.repaired_at = end;
        delay
    }

    /// Whether all brokers are registered, and all partitions and the metadata are fully replicated.
    /// Only then is the loss of a disk tolerated.
    fn is_fully_replicated(&self) -> bool {
        let topics = self.kind.metadata.topics.values();
        let mut partitions = topics.flat_map(|topic| &topic.partitions);
        let have_all = partitions.all(|partition_state| {
            partition_state.isr.len() == partition_state.replicas.len()
                && partition_state.replicas.len() > 1
        });
        let raft = self.group_leader().and_then(|leader| self.raft(leader));
        let all_vote = raft.is_some_and(|raft| {
            let mut identities = self.nodes.iter().filter_map(|node| node.disk.raft.identity);
            let voters = &raft.configuration().voters;
            raft.configuration_committed()
                && !raft.is_joint()
                && identities.all(|id| voters.contains(&id))
        });
        have_all && all_vote && self.are_all_registered()
    }

    /// Finds the damage that no read has met, so that it is repaired before the final checks.
    pub(super) fn scrub_all(&mut self) {
        let until = self.now() + SCRUB_DURATION;
        for at in 0..self.nodes.len() {
            self.after_on(0, at, Event::Scrub { at, until });
        }
    }

    pub(super) fn are_all_registered(&self) -> bool {
        let mut processes = self.nodes.iter().map(|node| node.process.as_ref());
        processes.all(|process| {
            process.is_some_and(|process| process.broker.lifecycle().is_registered())
        })
    }

    /// Records damage to the log with this file, to the logs in this directory, or to all logs of a node.
    pub(super) fn mark_damaged(&mut self, at: usize, path: Option<&Path>) {
        for topic in self.kind.metadata.topics.values() {
            for index in 0..topic.partitions.len() as i32 {
                let id = PartitionId {
                    topic: topic.id,
                    index,
                };
                let log = log_dir(id);
                if path.is_none_or(|path| path.starts_with(&log) || log.starts_with(path)) {
                    self.kind.faults.damaged.insert((at, id));
                }
            }
        }
    }

    /// Picks the active segment of a log, with its durable length. It prefers logs that the broker leads, because a follower's
    /// log is repaired from its leader.
    fn pick_segment(&mut self, at: usize) -> Option<(PathBuf, u64)> {
        let mut led = Vec::new();
        for topic in self.kind.metadata.topics.values() {
            let partitions = topic.partitions.iter().enumerate();
            let partitions = partitions.filter(|(_, partition)| partition.leader == at as i32);
            led.extend(partitions.map(|(index, _)| {
                log_dir(PartitionId {
                    topic: topic.id,
                    index: index as i32,
                })
            }));
        }
        let is_led = |(file, _): &(PathBuf, u64)| led.iter().any(|dir| file.starts_with(dir));
        let mut files = active_segments(&self.nodes[at].disk.fs);
        if files.iter().any(is_led) && self.rng.u8(..4) > 0 {
            files.retain(is_led);
        }
        self.rng.choice(files)
    }

    /// Flips a bit in a record or makes its sector unreadable. The broker finds it during recovery, a read or a scrub.
    pub(super) fn damage(&mut self, at: usize) {
        let disk = self.nodes[at].disk.fs.clone();
        let Some((file, _)) = &self.pick_segment(at) else {
            return;
        };
        self.mark_damaged(at, Some(file.as_path()));
        let (byte, bit) = (self.rng.u64(62..70), self.rng.u8(..8));
        match self.rng.u8(..4) {
            0 => self.kill(at),
            1 => {}
            // At its usual pace, the scrubber rarely reaches an active segment before a read does.
            _ => {
                let until = self.now() + SCRUB_DURATION;
                self.after_on(0, at, Event::Scrub { at, until });
            }
        }
        let (what, is_done) = match bit < 3 {
            true => (
                "sectors that cannot be read",
                disk.mark_bad_sector(file, byte),
            ),
            false => ("bits flipped", disk.flip(file, byte, bit)),
        };
        self.counters.add_if(what, is_done);
        self.nodes[at].disk.corruptions += u64::from(is_done);
        let now = self.now();
        self.trace.event(now, &[9, at as u64, byte], || {
            let end = disk.durable_len(file);
            format!(
                "{what}: at byte {byte} (bit {bit}) in {} of {end:?}",
                file.display()
            )
        });
        // No other fault until the replica is repaired.
        self.kind.faults.repaired_at = self.now() + SETTLE_TIME;
        self.start_after(ms(1), at);
    }

    /// A power loss that also damages the synced tail of a log. Only one log at a time, because two could not be detected.
    pub(super) fn damage_tail(&mut self, at: usize) {
        let disk = self.nodes[at].disk.fs.clone();
        if !self.is_fully_replicated() {
            return;
        }
        let Some((file, length)) = &self.pick_segment(at) else {
            return;
        };
        self.power_loss(at);
        if self.rng.u8(..4) > 0 {
            self.outage(at);
        }
        self.mark_damaged(at, Some(file.as_path()));
        let lost = self.rng.u64(1..8);
        if self.rng.bool() {
            disk.flip(file, length - lost, self.rng.u8(..8));
        } else if let Ok(mut file) = disk.open(file) {
            // The in-memory disk fails only on request.
            let _ = file.set_len(length - lost).and_then(|()| file.sync());
        }
        self.counters.add("log tails damaged in a power loss");
        let now = self.now();
        self.trace.event(now, &[10, at as u64, *length], || {
            format!("{} is damaged before byte {length}", file.display())
        });
    }

    /// The same for a partition's only leader candidate, if there is one. The log must stay offline and untouched.
    fn damage_sole_replica_tail(&mut self) -> bool {
        let mut ends = Vec::new();
        for topic in self.kind.metadata.topics.values() {
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                let replicas = partition_state.replicas.iter();
                let counted: Vec<_> = replicas
                    .filter(|one| partition_state.is_leader_candidate(**one))
                    .collect();
                let [&at] = counted[..] else { continue };
                let folder = log_dir(PartitionId {
                    topic: topic.id,
                    index: index as i32,
                });
                let mut files = active_segments(&self.nodes[at as usize].disk.fs).into_iter();
                let end = files.find(|(file, _)| file.starts_with(&folder));
                ends.extend(end.map(|end| (at as usize, end, partition_state.replicas.len())));
            }
        }
        let Some((at, (file, length), replicas)) = self.rng.choice(ends) else {
            return false;
        };
        self.power_loss(at);
        self.mark_damaged(at, Some(file.as_path()));
        let (now, disk, byte) = (self.now(), &self.nodes[at].disk.fs, length - 1);
        disk.flip(&file, byte, 0);
        self.counters.add(match replicas {
            1 => "damaged tails of an only replica",
            _ => "damaged tails of a sole ISR member",
        });
        self.trace.event(now, &[11, at as u64, byte], || {
            format!("{} is damaged at byte {byte}", file.display())
        });
        let mut content = content(disk, &file).expect("it was durable");
        content.truncate(length as usize);
        let damaged = Damaged {
            content,
            at,
            file,
            byte,
        };
        let delay = ms(self.rng.u64(200..800));
        self.kind.faults.repaired_at = now + delay;
        self.after(delay, Event::Restore(damaged));
        true
    }

    /// Repairs the file unless the broker has truncated it. The broker may have appended to it,
    /// because recovery does not scan what a summary covers.
    pub(super) fn restore(&mut self, damaged: &Damaged) {
        let disk = self.nodes[damaged.at].disk.fs.clone();
        let now = content(&disk, &damaged.file).unwrap_or_default();
        if now.starts_with(&damaged.content) {
            self.crash(damaged.at);
            disk.flip(&damaged.file, damaged.byte, 0);
        }
    }
}
