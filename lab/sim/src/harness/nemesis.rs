//! The cluster simulator's fault injector (a nemesis, in Jepsen's terms): its schedule, and the crashes, partitions, pauses and
//! disk faults that apply to every workload.

use std::collections::BTreeSet;

use super::world::{Event, Kind, World};
use crate::queue::{Time, ms};

impl<K: Kind> World<K> {
    pub(super) fn next_fault(&mut self) {
        let delay = self.rng.u64(..2 * self.nemesis.interval);
        self.queue.after(delay, Event::Fault);
        let mut leaders = K::leaders(self);
        leaders.extend(self.group_leader());
        let leader = self.rng.choice(leaders).filter(|_| self.rng.bool());
        let victim = leader.unwrap_or_else(|| self.rng.usize(..self.nodes.len()));
        K::fault(self, victim);
    }

    /// Injects one of the enabled `Nemesis::faults`.
    pub fn random_fault(&mut self, victim: usize) {
        let enabled = self.nemesis.faults.iter().filter(|fault| fault.1);
        let weighted = enabled.flat_map(|fault| std::iter::repeat_n(fault.2, fault.0 as usize));
        if let Some(fault) = self.rng.choice(weighted.collect::<Vec<_>>()) {
            fault(self, victim);
        }
    }

    /// Adds about `delay` to every message and every sync. It outlasts the faults, so the liveness
    /// checks require progress from a cluster that is still slow. A delay of 0 ends it.
    pub fn slow_down(&mut self, delay: Time) {
        self.counters.add_if("slow clusters", delay > 0);
        for link in self.network.links.iter_mut().flatten() {
            link.latency = self.rng.u64(delay / 2..=delay);
        }
        for node in &mut self.nodes {
            node.disk.sync_latency = self.rng.u64(delay / 2..=delay);
        }
    }

    /// Limits the bulk transfers on each link. Like [`Self::slow_down`], it outlasts the faults, so
    /// a recovery has to finish at this rate while the clients write.
    pub fn limit_transfer_rate(&mut self, bytes_per_second: u64) {
        self.counters.add("clusters with slow transfers");
        self.network.transfer_rate = Some(bytes_per_second);
    }

    /// Ends all faults: repairs the network and the disks, and resumes or restarts every process.
    pub fn heal(&mut self) {
        self.network.restore_links();
        self.network.has_message_faults = false;
        for at in 0..self.nodes.len() {
            self.nodes[at].disk.heal();
            self.resume(at);
            self.start_after(ms(1), at);
        }
    }

    /// Restarts a process after a random downtime. Half of the time it is back before a failure detector fires.
    pub fn restart_later(&mut self, at: usize) {
        let max = match self.rng.bool() {
            true => ms(100),
            false => self.nemesis.max_downtime,
        };
        let delay = self.rng.u64(ms(1)..max);
        self.start_after(delay, at);
    }

    /// Restores all links after `delay`.
    pub fn restore_links_after(&mut self, delay: Time) {
        self.queue.after(delay, Event::RestoreLinks);
    }

    /// Fault: a process is killed and restarts later.
    pub fn crash(&mut self, at: usize) {
        self.counters.add("crashes");
        self.kill(at);
        self.restart_later(at);
    }

    /// Fault: a node loses power and restarts later.
    pub fn power_loss(&mut self, at: usize) {
        self.stop(at, true);
        self.restart_later(at);
    }

    /// Fault: all or most nodes lose power at once.
    pub fn outage(&mut self, _: usize) {
        self.counters.add("outages");
        let is_total = self.rng.bool();
        for at in 0..self.nodes.len() {
            if is_total || self.rng.u8(..4) > 0 {
                self.stop(at, true);
                let delay = ms(self.rng.u64(1..200));
                self.start_after(delay, at);
            }
        }
    }

    /// Fault: a node and some others are partitioned from the rest.
    pub fn partition(&mut self, at: usize) {
        self.counters.add("partitions");
        let one_in = self.rng.u8(2..=6);
        let others = (0..self.nodes.len()).filter(|_| self.rng.u8(..one_in) == 0);
        let side = others.chain([at]).collect();
        self.network.split(&side, true);
        self.restore_links_later();
    }

    /// Fault: a node cannot send, or cannot receive, or random links are cut in one direction.
    pub fn cut_one_way(&mut self, at: usize) {
        self.counters.add("links cut in one direction only");
        let all = 0..self.nodes.len();
        match self.rng.u8(..3) {
            0 => self.network.split(&BTreeSet::from([at]), false),
            1 => {
                let others = all.filter(|other| *other != at).collect();
                self.network.split(&others, false);
            }
            _ => {
                for _ in 0..self.rng.usize(1..6) {
                    let (from, to) = (self.rng.usize(all.clone()), self.rng.usize(all.clone()));
                    self.network.cut_link(from, to);
                }
            }
        }
        self.restore_links_later();
    }

    /// Fault: a node's messages to one peer, or to all, are held back for long. The opposite direction works.
    pub fn delay_one_way(&mut self, at: usize) {
        self.counters.add("links delayed in one direction");
        let until = (self.now() + self.pause_duration()).min(self.end_of_faults());
        let peer = self
            .aim
            .peer
            .unwrap_or_else(|| self.rng.usize(..self.nodes.len()));
        self.trace
            .event(self.queue.now(), &[105, at as u64, until], || {
                format!(
                    "-- messages of n-{at} (peer n-{peer}) wait until {} ms",
                    until / 1000
                )
            });
        for to in (0..self.nodes.len()).filter(|to| *to == peer || peer == at) {
            self.network.delay_link(at, to, until);
        }
    }

    /// Fault: a process is paused.
    pub fn pause(&mut self, at: usize) {
        self.counters.add("process pauses");
        let duration = self.pause_duration();
        self.pause_for(duration, at);
    }

    /// Fault: a process is paused for longer than every timeout. The end of the faults would cut the
    /// pause short, so it is postponed, once in a run.
    pub fn long_pause(&mut self, at: usize) {
        let timeout = self.nemesis.longest_timeout;
        let duration = self.rng.u64(timeout * 11 / 10..=timeout * 3 / 2);
        let excess = (self.now() + duration).saturating_sub(self.end_of_faults());
        if self.nodes[at].process.is_none() || (excess > 0 && self.are_faults_extended) {
            return;
        }
        self.counters.add("pauses longer than every timeout");
        self.nemesis.duration += excess;
        self.are_faults_extended |= excess > 0;
        self.pause_for(duration, at);
    }

    pub(super) fn end_of_faults(&self) -> Time {
        self.nemesis.start + self.nemesis.duration
    }

    /// Fault: a disk is slow.
    pub fn slow_disk(&mut self, at: usize) {
        self.counters.add("slow disks");
        self.nodes[at].disk.slow_until = self.now() + self.pause_duration();
    }

    /// Fault: no I/O completes on a disk.
    pub fn stall_disk(&mut self, at: usize) {
        self.counters.add("disk stalls");
        let until = self.now() + self.pause_duration();
        let disk = &mut self.nodes[at].disk;
        (disk.sync_stalled_until, disk.state_stalled_until) = (until, until);
    }

    pub(super) fn pause_duration(&mut self) -> Time {
        self.rng.u64(ms(20)..self.nemesis.max_pause)
    }

    fn restore_links_later(&mut self) {
        let delay = self.rng.u64(ms(20)..self.nemesis.max_partition);
        self.restore_links_after(delay);
    }
}
