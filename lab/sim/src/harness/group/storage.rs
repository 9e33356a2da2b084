//! A simulated Raft member's disk I/O: WAL writes with group commit, and apply and snapshot tasks. It stands in for the
//! production runtime's worker threads.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{Context, GroupId, Input, Record, Task, TaskQueue, TaskResult, run};
use quorate_raft::WriteId;
use quorate_store::{Batch, Disk, MapStore, Read, StateError, StateStore};

use super::event::{GroupEvent, MemberEvent};
use crate::harness::world::{Kind, Phase, World};
use crate::queue::{Time, ms};

/// How often a stalled disk is polled.
const STALL_POLL_INTERVAL: Time = ms(10);
/// A member's state is compared with a replay at every multiple of this index.
const STATE_SAMPLE_INTERVAL: u64 = 32;

impl<K: Kind> World<K> {
    pub(super) fn write_wal(&mut self, at: usize, id: WriteId, records: Vec<Record>) {
        if let Some(member) = &mut self.nodes[at].member {
            member.io.writes.push((id, records));
            self.append_queued(at);
        }
    }

    /// Appends all queued writes and starts one sync, unless one is in flight.
    fn append_queued(&mut self, at: usize) {
        let member = self.nodes[at].member.as_mut();
        let io = member.map(|member| &mut member.io);
        let Some(io) = io.filter(|io| !io.is_syncing && !io.writes.is_empty()) else {
            return;
        };
        io.is_syncing = true;
        let writes = std::mem::take(&mut io.writes);
        for (id, records) in &writes {
            K::on_group_event(self, at, GroupEvent::Appending(records));
            let member = self.nodes[at].member.as_mut();
            let Some(log) = member.and_then(|member| member.log.as_mut()) else {
                panic!("n-{at} is damaged and wants to write")
            };
            if log.append(*id, records).is_err() {
                return self.exit_on_disk_error(at);
            }
        }
        let delay = self.sync_delay(at);
        self.member_event_after(delay, at, MemberEvent::SyncDue);
        K::on_group_event(self, at, GroupEvent::SyncStarted(writes.len()));
    }

    /// Draws the duration of an fsync that begins now.
    pub fn sync_delay(&mut self, at: usize) -> Time {
        if self.now() >= self.nodes[at].disk.slow_until {
            return 100 + self.rng.u64(..2500) + self.nodes[at].disk.begin_sync();
        }
        if self.rng.u8(..6) > 0 {
            return ms(self.rng.u64(5..60));
        }
        self.counters
            .add("fsyncs that took longer than an election");
        ms(self.rng.u64(150..600))
    }

    pub(super) fn sync_wal(&mut self, at: usize) {
        if self.now() < self.nodes[at].disk.sync_stalled_until {
            return self.member_event_after(STALL_POLL_INTERVAL, at, MemberEvent::SyncDue);
        }
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        let Some(log) = &mut member.log else { return };
        member.io.is_syncing = false;
        let Ok(synced) = log.sync() else {
            self.counters.add("failed fsyncs that ended the process");
            return self.exit_on_disk_error(at);
        };
        K::on_group_event(self, at, GroupEvent::Synced);
        if let Some(Input::Written(durable)) = &synced
            && let Some((id, _)) = durable.writes.last()
        {
            self.release_messages(at, *id);
        }
        if let Some(input) = synced {
            self.push_input(at, input);
        }
        self.append_queued(at);
    }

    pub(super) fn drop_segments(&mut self, at: usize, below: u64) {
        let member = self.nodes[at].member.as_mut();
        let Some(log) = member.and_then(|member| member.log.as_mut()) else {
            return;
        };
        let first = log.log().first_segment();
        let result = log.drop_below(below);
        self.counters
            .add_if("WAL segments dropped", log.log().first_segment() > first);
        if result.is_err() {
            self.exit_on_disk_error(at);
        }
    }

    pub(super) fn enqueue_task(&mut self, at: usize, group: GroupId, task: Task) {
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        if task.queue() == TaskQueue::State {
            if let Some(waiting) = member.io.state_queues.get_mut(&group) {
                return waiting.push_back(task);
            }
            member.io.state_queues.insert(group, VecDeque::new());
        }
        member.io.running_tasks += 1;
        self.schedule_task(at, group, task);
    }

    fn schedule_task(&mut self, at: usize, group: GroupId, task: Task) {
        let max = match task {
            Task::Install { .. } if self.group().config.slow_installs => ms(400),
            _ if self.now() < self.nodes[at].disk.slow_until => ms(50),
            _ => 1500,
        };
        let delay = self.rng.u64(50..max);
        if let Task::Install { snapshot } = &task {
            self.schedule_progress(at, group, task.kind(), snapshot.size, delay);
        }
        self.member_event_after(delay, at, MemberEvent::TaskDue(group, Box::new(task)));
    }

    pub(super) fn run_task(&mut self, at: usize, group: GroupId, task: Box<Task>) {
        if self.now() < self.nodes[at].disk.state_stalled_until {
            return self.member_event_after(
                STALL_POLL_INTERVAL,
                at,
                MemberEvent::TaskDue(group, task),
            );
        }
        self.check_chunk(at, &task);
        let (queue, budget) = (task.queue(), self.crash_budget(&task));
        let shared = self.group();
        if let (Task::Apply(entries), GROUP) = (&*task, group) {
            shared.replay.record(entries);
        }
        let (machine, feature_level) = (shared.machine.clone(), shared.config.feature_level);
        let data = &self.nodes[at].disk.raft;
        let disk: Disk = Arc::new(data.fs.clone());
        data.fs.fail_after(budget.map(|budget| budget * 100));
        let store = InterruptedStore {
            store: &data.store,
            left: AtomicU64::new(budget.unwrap_or(u64::MAX)),
            writes: AtomicU64::new(0),
        };
        let context = Context {
            disk: &disk,
            store: &store,
            machine: &*machine,
            feature_level,
            group,
        };
        let result = run(*task, &context);
        data.fs.fail_after(None);
        if let TaskResult::Applied { remaining, .. } = &result {
            let writes = store.writes.into_inner();
            self.counters
                .add_if("applies written in several batches", writes > 1);
            self.counters
                .add_if("applies ended by their responses", !remaining.is_empty());
        }
        for applied in machine.take() {
            K::on_group_event(self, at, GroupEvent::Applied(&applied));
            let committed = self.group().committed.entry(group).or_default();
            if applied.index > *committed {
                *committed = applied.index;
                K::on_group_event(self, at, GroupEvent::Committed(&applied));
            }
        }
        if budget.is_some() {
            self.counters.add("crashes in the middle of a disk task");
            let power_loss = self.rng.bool();
            self.stop(at, power_loss);
            let delay = ms(self.rng.u64(1..200));
            return self.start_after(delay, at);
        }
        self.damage_snapshot_file(at, group, &result);
        // A sample reads the whole state, which a plan's load makes large.
        let sample_interval = STATE_SAMPLE_INTERVAL * if self.is_scripted() { 50 } else { 1 };
        match &result {
            TaskResult::Applied { index, .. } if index.is_multiple_of(sample_interval) => {
                self.sample_state(at, group, *index)
            }
            TaskResult::Installed { meta, .. } => {
                self.sample_state(at, group, meta.index);
                self.audit_soon(at);
            }
            TaskResult::SnapshotTaken(_) => self.audit_soon(at),
            _ => {}
        }
        if let TaskResult::SnapshotTaken(file) = &result
            && let Some(delay) = self.begin_snapshot_write(at, group, file.size)
        {
            let event = MemberEvent::TaskEnded(group, queue, Box::new(result));
            return self.member_event_after(delay, at, event);
        }
        self.end_task(at, group, queue, result);
    }

    /// Reports a task's result, and starts the next task of its queue, if one is waiting.
    pub(super) fn end_task(
        &mut self,
        at: usize,
        group: GroupId,
        queue: TaskQueue,
        result: TaskResult,
    ) {
        K::on_group_event(self, at, GroupEvent::TaskDone(&result));
        self.push_input(at, Input::Done { group, result });
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        if queue == TaskQueue::State {
            match member
                .io
                .state_queues
                .get_mut(&group)
                .and_then(VecDeque::pop_front)
            {
                Some(next) => return self.schedule_task(at, group, next),
                None => _ = member.io.state_queues.remove(&group),
            }
        }
        member.io.running_tasks -= 1;
    }

    /// If the process is to die during this task: the number of writes that still succeed.
    fn crash_budget(&mut self, task: &Task) -> Option<u64> {
        let one_in = match task {
            Task::Install { .. } => 4,
            _ => 400,
        };
        let may_crash = self.group().config.crashes_in_tasks && self.phase == Phase::Faults;
        (may_crash && self.rng.u64(..one_in) == 0).then(|| self.rng.u64(..4))
    }
}

/// A state store whose process dies after `left` writes or flushes.
struct InterruptedStore<'a> {
    store: &'a MapStore,
    left: AtomicU64,
    /// The number of batches written.
    writes: AtomicU64,
}

impl InterruptedStore<'_> {
    fn spend(&self) -> Result<(), StateError> {
        let spend = |left: u64| left.checked_sub(1);
        let spent = self
            .left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, spend);
        spent
            .map(drop)
            .map_err(|_| StateError::Io(std::io::Error::other("the process died")))
    }
}

impl Read for InterruptedStore<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.store.get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.store.scan(start, end, visit)
    }
}

impl StateStore for InterruptedStore<'_> {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        self.spend()?;
        self.writes.fetch_add(1, Ordering::Relaxed);
        self.store.write(batch)
    }

    fn flush(&self) -> Result<(), StateError> {
        self.spend()?;
        self.store.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.store.view()
    }
}
