//! The lifecycle of a node's process: start, wake, pause and kill.

use std::time::Duration;

use super::world::{Event, Kind, ProcessEvent, World};
use crate::queue::{Time, ms};

impl<K: Kind> World<K> {
    /// The reading of a node's monotonic clock.
    pub fn clock(&self, at: usize) -> Duration {
        self.nodes[at].clock.monotonic(self.now())
    }

    /// The index of the node with this name.
    pub fn node_named(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| *node.name == *name)
    }

    /// Whether the process of this generation still runs.
    pub fn is_running(&self, at: usize, generation: u64) -> bool {
        self.nodes[at].generation == generation && self.nodes[at].process.is_some()
    }

    /// Starts a process after `delay`, unless one is running by then.
    pub fn start_after(&mut self, delay: Time, at: usize) {
        self.queue.after(delay, Event::Start { at });
    }

    pub(super) fn start_process(&mut self, at: usize) {
        let (now, node) = (self.queue.now(), &mut self.nodes[at]);
        if node.process.is_some() || !node.is_wanted || node.is_held_down {
            return;
        }
        node.generation += 1;
        node.clock.restart(now, self.max_wall_offset, &mut self.rng);
        self.trace
            .event(now, &[100, at as u64], || format!("{} starts", node.name));
        if let Err(why) = self.start_member(at) {
            let node = &self.nodes[at];
            assert!(
                node.disk.sync_fails,
                "recovery: {} does not start: {why}",
                node.name
            );
            return self.exit_on_disk_error(at);
        }
        self.nodes[at].process = Some(K::start(self, at));
        self.audit_soon(at);
        self.counters
            .add_if("restarts", self.nodes[at].generation > 1);
        self.wake_at(at, now);
    }

    /// Kills a process. It stays down until [`Self::start_after`] or the end of the faults.
    pub fn kill(&mut self, at: usize) {
        self.stop(at, false);
    }

    /// Like [`Self::kill`]. With `power_loss`, unsynced file data is lost or torn, even if no process runs.
    pub fn stop(&mut self, at: usize, power_loss: bool) {
        let (now, node) = (self.queue.now(), &mut self.nodes[at]);
        let process = node.process.take();
        (node.member, node.wake_at, node.paused_until) = (None, None, 0);
        node.backlog.clear();
        node.disk.crash(power_loss, &mut self.rng);
        self.counters.add_if("power losses", power_loss);
        self.trace
            .event(now, &[101, at as u64, power_loss.into()], || {
                let how = if power_loss { "loses power" } else { "dies" };
                format!("{} {how}", node.name)
            });
        if let Some(process) = process {
            K::on_exit(self, at, process);
        }
    }

    /// Ends a process after an injected I/O error, as the runtime does, and restarts it.
    pub(super) fn exit_on_disk_error(&mut self, at: usize) {
        self.kill(at);
        let disk = &mut self.nodes[at].disk;
        disk.errors += 1;
        disk.fail_next_sync(disk.keeps_failing);
        let delay = ms(self.rng.u64(1..100));
        self.start_after(delay, at);
    }

    /// Schedules [`Kind::wake`] for `time`, unless it is already due earlier.
    pub fn wake_at(&mut self, at: usize, time: Time) {
        let time = time.max(self.now());
        let node = &mut self.nodes[at];
        if node.process.is_some() && node.wake_at.is_none_or(|due| time < due) {
            node.wake_at = Some(time);
            let generation = node.generation;
            self.schedule(time, at, Some(generation), ProcessEvent::Wake(time));
        }
    }

    /// Like [`Self::wake_at`], for a deadline on the node's monotonic clock.
    pub fn wake_at_deadline(&mut self, at: usize, deadline: Duration) {
        self.wake_at(at, self.time_of_deadline(at, deadline));
    }

    /// When a deadline is due. One that stays in the past must not stop the simulated time.
    pub(super) fn time_of_deadline(&self, at: usize, deadline: Duration) -> Time {
        self.nodes[at].clock.time_of(deadline).max(self.now() + 100)
    }

    /// Pauses a process, which does not notice. Its clocks keep running.
    pub fn pause_for(&mut self, duration: Time, at: usize) {
        let (until, node) = (self.now() + duration, &mut self.nodes[at]);
        if node.process.is_some() && node.paused_until < until {
            node.paused_until = until;
            self.queue.at(until, Event::Resume { at });
        }
    }

    /// Ends a pause and handles the events that waited for it.
    pub(super) fn resume(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.paused_until = 0;
        for event in std::mem::take(&mut node.backlog) {
            self.dispatch_to_process(at, event);
        }
    }

    pub(super) fn dispatch_to_process(&mut self, at: usize, event: ProcessEvent<K>) {
        let (now, node) = (self.queue.now(), &mut self.nodes[at]);
        if node.process.is_none() {
            return;
        }
        if node.is_paused() {
            return node.backlog.push(event);
        }
        node.events += 1;
        match event {
            ProcessEvent::Call(handler, call) => handler(self, at, call),
            ProcessEvent::Wake(time) => {
                if node.wake_at.take_if(|due| *due == time).is_some() {
                    K::wake(self, at);
                }
            }
            ProcessEvent::Message { from, message } => {
                self.trace.event(now, &[102, at as u64, from as u64], || {
                    format!("{} <- n-{from}: {}", node.name, K::describe(&message))
                });
                self.maybe_replay_later(at, from, &message);
                K::receive(self, at, from, message);
            }
            ProcessEvent::Replay { from, message } => self.replay(at, from, message),
            ProcessEvent::Member(event) => self.on_member_event(at, event),
            ProcessEvent::Kind(event) => K::handle(self, event),
        }
    }
}
