//! Fault injection, limited to the faults that the swarm enables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_commit_log_core::cluster::{Command, Envelope, Message};
use quorate_store::{FileSystem, MemFs};

use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

/// After this long, no earlier fault has any effect in flight.
const SETTLE_TIME: Time = ms(1500);
/// How long a controller counts as newly elected.
const NEW_CONTROLLER_PERIOD: Time = ms(200);

/// A file with a corrupted tail, and its contents after the corruption.
pub(super) struct Damaged {
    at: usize,
    file: PathBuf,
    byte: u64,
    content: Option<Vec<u8>>,
}

impl World {
    pub(super) fn fault(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        let waited = self.replaced.is_some();
        if self.waits_for_disk() {
            return self.queue.after(ms(1), Event::Fault);
        }
        if self.now() < self.repaired_at {
            return self.queue.at(self.repaired_at, Event::Fault);
        }
        let pause = self.rng.u64(..2 * self.swarm.fault_interval);
        self.queue.after(pause, Event::Fault);
        let at = self.victim();
        if waited && self.rng.bool() {
            // From now on nothing may depend on the old disk.
            return self.crash(at);
        }
        if self.swarm.new_disks
            && self.now() > self.last_crash_at + SETTLE_TIME
            && self.is_fully_replicated()
        {
            // A bit flip combined with a power loss looks like a torn tail: see the core's `log` module.
            return match self.rng.bool() {
                true => self.replace_disk(at),
                false => self.damage(at),
            };
        }
        if self.swarm.damaged_tails
            && self.now() > self.last_crash_at + SETTLE_TIME
            && self.is_fully_replicated()
        {
            return self.damage_tail(at);
        }
        if self.swarm.damaged_sole_replica && self.rng.bool() && self.damage_sole_replica_tail() {
            return;
        }
        match self.rng.u8(..13) {
            0 | 1 if self.swarm.is_unflushed => self.lose_unflushed(),
            0 | 1 if self.swarm.crashes => self.crash(at),
            2 | 3 if self.swarm.kills => self.kill_and_restart(at),
            4 | 5 if self.swarm.partitioned => self.partition(at),
            6 if self.swarm.one_way => self.cut_one_way(at),
            7 | 8 if self.swarm.pauses => self.pause(at),
            9 if self.swarm.leader_changes => self.elect(),
            10 if self.swarm.outages => self.outage(),
            11 if self.swarm.slow_disks => self.stall_disk(at),
            12 if self.swarm.kills => self.controlled_shutdown(at),
            _ => {}
        }
    }

    /// Picks a broker. Half of the time it is a partition leader or the raft leader.
    fn victim(&mut self) -> usize {
        let topics = self.group.state.topics.values();
        let partitions = topics.flat_map(|topic| &topic.partitions);
        let leaders =
            partitions.filter_map(|partition_state| usize::try_from(partition_state.leader).ok());
        let mut known: Vec<usize> = leaders.collect();
        known.extend(self.group.leader);
        match known.is_empty() || self.rng.bool() {
            true => self.rng.usize(..self.nodes.len()),
            false => known[self.rng.usize(..known.len())],
        }
    }

    fn schedule_restart(&mut self, at: usize) {
        self.last_crash_at = self.now();
        // Often it restarts before it is fenced.
        let max = if self.rng.bool() { 100 } else { 1500 };
        let pause = ms(self.rng.u64(1..max));
        self.queue.after(pause, Event::Start { at });
    }

    /// A controlled shutdown, cut short by a kill after a random grace period.
    fn controlled_shutdown(&mut self, at: usize) {
        let (now, generation) = (self.now(), self.nodes[at].generation);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        process
            .broker
            .begin_controlled_shutdown(process.clock.at(now));
        self.counters.add("controlled shutdowns");
        self.schedule_wake(at, now);
        let grace_period = ms(self.rng.u64(1..400));
        self.queue
            .after(grace_period, Event::Kill { at, generation });
    }

    pub(super) fn kill_and_restart(&mut self, at: usize) {
        self.counters.add("processes killed");
        self.kill(at);
        self.nodes[at].disk.kill();
        self.schedule_restart(at);
    }

    fn crash(&mut self, at: usize) {
        self.counters.add("machines that lost their power");
        self.lose_power(at);
        self.schedule_restart(at);
    }

    /// A power loss in a topic without fsync: always on broker 0, and only if `min.insync.replicas` is above 1.
    fn lose_unflushed(&mut self) {
        let mut topics = self.group.state.topics.values();
        if topics.all(|topic| topic.min_isr > 1) {
            self.counters.add("power losses without fsync");
            self.crash(0);
        }
    }

    fn lose_power(&mut self, at: usize) {
        self.kill(at);
        self.nodes[at].boot_id += 1;
        self.nodes[at].disk.crash(&mut self.rng);
    }

    fn outage(&mut self) {
        self.counters.add("power losses of all at once");
        self.last_crash_at = self.now();
        for at in 0..self.nodes.len() {
            self.lose_power(at);
            let pause = ms(self.rng.u64(1..300));
            self.queue.after(pause, Event::Start { at });
        }
    }

    fn partition(&mut self, at: usize) {
        self.counters.add("partitions of the network");
        let all = 0..self.nodes.len();
        let mut side: BTreeSet<usize> = all.filter(|_| self.rng.u8(..3) == 0).collect();
        side.insert(at);
        self.network.split(&side, true);
        self.schedule_heal();
    }

    fn cut_one_way(&mut self, at: usize) {
        self.counters.add("links cut in one direction only");
        let others = (0..self.nodes.len()).filter(|other| *other != at);
        let side = match self.rng.bool() {
            true => BTreeSet::from([at]),
            false => others.collect(),
        };
        self.network.split(&side, false);
        self.schedule_heal();
    }

    fn schedule_heal(&mut self) {
        let pause = ms(self.rng.u64(20..1500));
        self.queue.after(pause, Event::Heal);
    }

    fn pause(&mut self, at: usize) {
        self.counters.add("processes stopped for a while");
        let until = self.now() + ms(self.rng.u64(20..900));
        // Extending a pause would reorder the events that wait for its end.
        if self.nodes[at].paused_until <= self.now() {
            self.nodes[at].paused_until = until;
        }
    }

    fn stall_disk(&mut self, at: usize) {
        self.counters.add("disk stalls");
        self.nodes[at].slow_until = self.now() + ms(self.rng.u64(20..900));
    }

    /// Whether all brokers run and all partitions are fully replicated. Only then is the loss of a disk tolerated.
    fn is_fully_replicated(&self) -> bool {
        let topics = self.group.state.topics.values();
        let mut partitions = topics.flat_map(|topic| &topic.partitions);
        let have_all = partitions.all(|partition_state| {
            partition_state.isr.len() == partition_state.replicas.len()
                && partition_state.replicas.len() > 1
        });
        have_all && self.nodes.iter().all(|node| node.process.is_some())
    }

    fn replace_disk(&mut self, at: usize) {
        let member = self.group.state.brokers.get(&(at as i32));
        self.replaced = member.map(|member| (at as i32, member.incarnation));
        self.counters.add("disks replaced");
        self.kill(at);
        self.nodes[at].disk = MemFs::default();
        self.queue.after(ms(1), Event::Start { at });
    }

    /// Flips a bit in a record or makes its sector unreadable. The broker finds it during recovery or a scrub.
    fn damage(&mut self, at: usize) {
        let disk = self.nodes[at].disk.clone();
        let files = active_segments(&disk);
        if files.is_empty() {
            return;
        }
        let (file, _) = &files[self.rng.usize(..files.len())];
        let (byte, bit) = (self.rng.u64(62..70), self.rng.u8(..8));
        if self.rng.bool() {
            self.kill(at);
            disk.kill();
        }
        let (what, is_done) = match bit < 3 {
            true => (
                "sectors that cannot be read",
                disk.mark_bad_sector(file, byte),
            ),
            false => ("bits flipped", disk.flip(file, byte, bit)),
        };
        self.counters.add_if(what, is_done);
        let now = self.now();
        self.trace.event(now, &[9, at as u64, byte], || {
            let end = disk.durable_len(file);
            format!(
                "{what}: at byte {byte} (bit {bit}) in {} of {end:?}",
                file.display()
            )
        });
        // No other fault until the replica is repaired.
        self.repaired_at = self.now() + SETTLE_TIME;
        self.queue.after(ms(1), Event::Start { at });
    }

    /// A power loss that also damages the synced tail of a log. Only one log at a time, because two could not be detected.
    fn damage_tail(&mut self, at: usize) {
        let disk = self.nodes[at].disk.clone();
        let files = active_segments(&disk);
        if files.is_empty() {
            return;
        }
        let (file, length) = &files[self.rng.usize(..files.len())];
        match self.rng.bool() {
            true => self.outage(),
            false => self.crash(at),
        }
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
        for topic in self.group.state.topics.values() {
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                let replicas = partition_state.replicas.iter();
                let counted: Vec<_> = replicas
                    .filter(|one| partition_state.is_leader_candidate(**one))
                    .collect();
                let [&at] = counted[..] else { continue };
                let folder = format!("topics/{:032x}/{index}", topic.id);
                let mut files = active_segments(&self.nodes[at as usize].disk).into_iter();
                let end = files.find(|(file, _)| file.starts_with(&folder));
                ends.extend(end.map(|end| (at as usize, end, partition_state.replicas.len())));
            }
        }
        let Some((at, (file, length), replicas)) = self.rng.choice(ends) else {
            return false;
        };
        self.crash(at);
        let (now, disk, byte) = (self.now(), &self.nodes[at].disk, length - 1);
        disk.flip(&file, byte, 0);
        self.counters.add(match replicas {
            1 => "damaged tails of an only replica",
            _ => "damaged tails of a sole ISR member",
        });
        self.trace.event(now, &[11, at as u64, byte], || {
            format!("{} is damaged at byte {byte}", file.display())
        });
        let damaged = Damaged {
            content: content(disk, &file),
            at,
            file,
            byte,
        };
        self.repaired_at = now + ms(self.rng.u64(200..1500));
        self.queue.at(self.repaired_at, Event::Restore(damaged));
        true
    }

    /// Repairs the file if the broker has left it untouched.
    pub(super) fn restore(&mut self, damaged: &Damaged) {
        let disk = self.nodes[damaged.at].disk.clone();
        if content(&disk, &damaged.file) == damaged.content {
            self.kill_and_restart(damaged.at);
            disk.flip(&damaged.file, damaged.byte, 0);
        }
    }

    /// Kills and restarts a leader while its ISR expansion is in flight. The joining replica is partitioned from it and misses
    /// the next writes. Soon after the delayed request arrives, the leader is killed again. Returns true if this message was
    /// intercepted: it is delayed, or lost in a controller change.
    pub(super) fn delay_isr_expansion(
        &mut self,
        at: usize,
        to: usize,
        envelope: &Envelope,
    ) -> bool {
        let now = self.now();
        let may_be = self.swarm.delayed_isr_expansions && self.phase == Phase::Faults && at != to;
        if !may_be || self.group.leader != Some(to) || now < self.repaired_at {
            return false;
        }
        let Some(joins) = self.joining_replica(&envelope.message) else {
            return false;
        };
        if now > self.group.led_since + NEW_CONTROLLER_PERIOD {
            // A controller that knew the old process would fence it as soon as the new one sends a heartbeat.
            self.elect();
            return true;
        }
        self.counters.add("leader crashes during an ISR expansion");
        let (generation, late) = (self.nodes[at].generation, ms(self.rng.u64(150..400)));
        self.network.cut_link(at, joins);
        self.network.cut_link(joins, at);
        self.queue.after(1, Event::Kill { at, generation });
        let envelope = envelope.clone();
        self.queue.after(late, Event::Deliver { at: to, envelope });
        let generation = generation + 1;
        self.queue
            .after(late + ms(20), Event::Kill { at, generation });
        self.queue.after(late + ms(30), Event::Heal);
        self.repaired_at = now + late + ms(600);
        true
    }

    /// The replica that this message proposes to add to an ISR.
    fn joining_replica(&self, message: &Message) -> Option<usize> {
        let Message::Request(request) = message else {
            return None;
        };
        let mut new = request.commands.iter().filter_map(|command| {
            let Command::AlterIsr(sync) = command else {
                return None;
            };
            let mut topics = self.group.state.topics.values();
            let topic = topics.find(|topic| topic.id == sync.topic)?;
            let known = &topic.partitions.get(sync.index as usize)?.isr;
            sync.isr.keys().find(|one| !known.contains(one))
        });
        new.next().map(|one| *one as usize)
    }

    /// Whether a replaced disk has not been registered yet.
    fn waits_for_disk(&mut self) -> bool {
        let brokers = &self.group.state.brokers;
        self.replaced = self.replaced.filter(|(broker, incarnation)| {
            let member = brokers.get(broker);
            member.is_some_and(|member| member.incarnation == *incarnation)
        });
        self.replaced.is_some()
    }

    /// Ends all faults. A paused process still resumes at its scheduled time, which keeps its events in order.
    pub(super) fn heal_all(&mut self) {
        self.network.heal();
        for at in 0..self.nodes.len() {
            self.nodes[at].slow_until = 0;
            self.queue.after(ms(1), Event::Start { at });
        }
    }
}

fn content(disk: &MemFs, file: &Path) -> Option<Vec<u8>> {
    let file = disk.open(file).ok()?;
    let mut bytes = vec![0; file.len().ok()? as usize];
    file.read_at(0, &mut bytes).ok().map(|_| bytes)
}

/// The last segment of every log, if it has a record, with its durable length.
fn active_segments(disk: &MemFs) -> Vec<(PathBuf, u64)> {
    let below = |folder: &Path| {
        let names = disk.list(folder).unwrap_or_default().into_iter();
        names.map(|name| folder.join(name)).collect::<Vec<_>>()
    };
    let topics = below(Path::new("topics")).into_iter();
    let partitions = topics.flat_map(|topic| below(&topic));
    let newest = partitions.filter_map(|partition| {
        let mut files = below(&partition).into_iter();
        let file = files.rfind(|file| file.extension().is_some_and(|end| end == "log"))?;
        let length = disk.durable_len(&file).ok()?;
        (length > 80).then_some((file, length))
    });
    newest.collect()
}
