//! Drives a node as the server does: it groups inputs, fsyncs their batch, and then carries out their effects.

use bytes::Bytes;
use quorate_geo_store_core::causal::VersionVector;
use quorate_geo_store_core::node::{
    Effect, Input, MemberId, Node, Now, Status, TICK_INTERVAL, summarize_message,
};
use quorate_store::{Batch, StateStore as _};

use super::kind::{HANDOFF, MIGRATION, RECOVERY};
use super::machine::{self, CrashPoint, NO_IO_ERRORS};
use super::state::{Event, Message, Process, World};
use crate::harness::metered;
use crate::queue::{Time, ms};

impl World {
    /// The true time in Unix milliseconds.
    pub(super) fn unix_ms(&self) -> u64 {
        self.nodes[0].clock.wall(self.now()).as_millis() as u64
    }

    fn wall_clock_ms(&self, at: usize) -> u64 {
        let offset = self.kind.machines[at].clock_offset_ms;
        self.unix_ms().saturating_add_signed(offset)
    }

    /// The lowest current reading of the wall clocks.
    pub(super) fn min_clock_ms(&self) -> u64 {
        let readings = (0..self.nodes.len()).map(|at| self.wall_clock_ms(at));
        readings.min().expect("a store has nodes")
    }

    /// The highest reading that a wall clock has ever had. `None` if all have always been right.
    pub(super) fn max_skewed_ms(&self) -> Option<u64> {
        let readings = (0..self.nodes.len()).map(|at| self.wall_clock_ms(at));
        Some(readings.fold(self.kind.max_stepped_ms?, u64::max))
    }

    /// Steps a wall clock, and notes its readings for the checks of expiry.
    pub(super) fn set_clock_offset(&mut self, at: usize, offset_ms: i64) {
        if self.kind.machines[at].clock_offset_ms == offset_ms {
            return;
        }
        let old_ms = self.wall_clock_ms(at);
        self.kind.max_stepped_ms = self.kind.max_stepped_ms.max(Some(old_ms));
        self.kind.machines[at].clock_offset_ms = offset_ms;
        let new_ms = self.wall_clock_ms(at);
        for pending in self.kind.pending.values_mut() {
            pending.min_clock_ms = pending.min_clock_ms.min(new_ms);
        }
    }

    /// The readings of a node's clocks.
    pub(super) fn now_on(&self, at: usize) -> Now {
        Now {
            monotonic: self.clock(at),
            unix_ms: self.wall_clock_ms(at),
        }
    }

    /// The status of a process that runs and is not paused.
    pub(super) fn status(&self, at: usize) -> Option<Status> {
        let process = self.nodes[at]
            .process
            .as_ref()
            .filter(|_| !self.nodes[at].is_paused());
        process.map(|process| process.node.status(self.now_on(at)))
    }

    pub(super) fn new_process(&mut self, at: usize) -> Process {
        let store = self.open_store(at);
        self.invalidate_indexes(at, &store);
        let (machine, now) = (&self.kind.machines[at], self.now_on(at));
        let actor = self.rng.u64(..);
        let config = self.kind.parameters.node_config(at, actor);
        let topology = self.kind.topology(at, machine.revision);
        let opened = Node::open(store.clone(), config, &topology, now).and_then(|mut node| {
            if self
                .kind
                .repair
                .as_ref()
                .is_some_and(|it| it.at == at && !it.is_done)
            {
                node.require_repair();
            }
            node.step(Input::DiskFull(machine.is_disk_full), now)?;
            Ok(node)
        });
        let mut process = Process {
            actor,
            node: opened.unwrap_or_else(|error| panic!("recovery: n-{at} does not start: {error}")),
            store,
            revision: machine.revision,
            is_commit_scheduled: false,
            has_ticked: false,
            ticks: 0,
            full_transfers: vec![Default::default(); self.kind.updates.len()],
            repair_bytes: 0,
            recovered_alone: Default::default(),
        };
        let is_unindexed = process.node.replica().unindexed_partitions() > 0;
        self.counters
            .add_if("starts that backfill indexes", is_unindexed);
        for partition in 0..self.kind.updates.len() {
            let all = self.kind.updates[partition].all.clone();
            self.kind.record_missed(
                at,
                Some(&process),
                partition,
                &VersionVector::default(),
                &all,
            );
        }
        self.kind.note_changes(at, |_| true);
        process
    }

    pub(super) fn tick(&mut self, at: usize) {
        self.wake_at_deadline(at, self.clock(at) + TICK_INTERVAL);
        self.check_response_times(at);
        self.record_recovery(at);
        self.step_migration(at);
        self.step(at, Input::Tick);
    }

    pub(super) fn step(&mut self, at: usize, input: Input) {
        self.step_within(at, input, self.kind.parameters.max_commit_delay);
    }

    /// Handles an input, and commits it at once if `max_commit_delay` is 0.
    pub(super) fn step_within(&mut self, at: usize, input: Input, max_commit_delay: Time) {
        let now = self.now_on(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let is_tick = matches!(input, Input::Tick);
        // The cost of a request depends on its size. Ticks and messages do the background work.
        let result = match input {
            Input::Tick | Input::Message(_) => metered(|| process.node.step(input, now)),
            _ => process.node.step(input, now),
        };
        if let Err(error) = result {
            panic!("n-{at} stops: {error}");
        }
        let was_scheduled = std::mem::replace(&mut process.is_commit_scheduled, true);
        process.has_ticked |= is_tick;
        process.ticks += u32::from(is_tick);
        if is_tick {
            self.check_round(at);
        }
        self.count_full_transfers(at);
        match max_commit_delay {
            0 => self.commit(at),
            _ if was_scheduled => {}
            max => {
                let delay = self.rng.u64(..max);
                self.after_on(delay, at, Event::Commit { at });
            }
        }
    }

    pub(super) fn commit(&mut self, at: usize) {
        self.observe_migration(at);
        let now = self.now_on(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        process.is_commit_scheduled = false;
        let ready = process.node.ready(now);
        let mut ready = ready.unwrap_or_else(|error| panic!("n-{at} stops: {error}"));
        let has_writes = !ready.batch.writes.is_empty();
        let machine = &mut self.kind.machines[at];
        let is_due = |point: &mut CrashPoint| has_writes && *point != CrashPoint::AfterWriteBack;
        let crash_point = machine.crash_point.take_if(is_due);
        let has_ticked = std::mem::take(&mut process.has_ticked);
        if has_writes {
            let store = process.store.clone();
            self.write_batch(at, ready.batch.clone());
            if crash_point == Some(CrashPoint::BeforeFsync) {
                return self.crash_before_fsync(at, ready.batch);
            }
            store.flush().expect(NO_IO_ERRORS);
            self.record_batch(at, ready.batch);
        }
        if crash_point.is_some() {
            ready
                .effects
                .truncate(self.rng.usize(..=ready.effects.len()));
        }
        for effect in ready.effects {
            match effect {
                Effect::Respond(id, result) if self.is_scripted() => {
                    self.on_plan_response(id, result)
                }
                Effect::Respond(id, result) if self.kind.repair.is_some() => {
                    self.check_repair_read(id, result)
                }
                Effect::Respond(id, result) => self.on_response(at, id, result),
                Effect::Send(to, message) => self.send_to(at, &to, message),
                Effect::Conflict(conflict) => self.counters.add(conflict.kind.into()),
            }
        }
        if crash_point.is_some() {
            self.counters.add("crashes after an fsync");
            self.crash(at);
        } else if has_ticked {
            self.shorten_log(at);
        }
    }

    fn crash_before_fsync(&mut self, at: usize, batch: Batch) {
        self.counters.add("crashes before an fsync");
        // The batch is the last unsynced one, so it survives only if all do.
        if !self.lose_unsynced_writes(at) {
            self.counters
                .add("batches that survived a crash without an fsync");
            self.record_batch(at, batch);
        }
        self.power_loss(at);
    }

    /// Notes a durable batch, and checks the rows that it changes or that its version vectors now cover.
    fn record_batch(&mut self, at: usize, batch: Batch) {
        let kind = &mut self.kind;
        let layout = kind.parameters.layout;
        let replica = self.nodes[at]
            .process
            .as_mut()
            .expect("it runs")
            .node
            .replica();
        kind.max_stored_bytes = kind.max_stored_bytes.max(replica.stats().stored_bytes);
        let mut rows = kind.entries.record(&batch, layout, |partition, dot| {
            !kind.updates[usize::from(partition)].all.covers(dot)
        });
        kind.note_changes(at, |name| {
            rows.iter()
                .any(|row| row.windows(name.len()).any(|it| it == name))
        });
        for (partition, old) in (0..).zip(&kind.machines[at].disk.versions) {
            rows.extend(
                kind.entries
                    .gained(partition, old, replica.version(partition)),
            );
        }
        // A move takes a key with a hash tag out of its version vector, and renames its updates.
        rows.retain(|row| !kind.migration.has_started || !row.contains(&b'{'));
        machine::commit(&kind.machines[at].disk.rows, batch);
        kind.record_moves(at, replica.moved());
        self.record_versions(at);
        for row in &rows {
            self.kind
                .entries
                .check_row(at, &self.kind.machines[at].disk, layout, row);
        }
    }

    fn send_to(&mut self, from: usize, member: &MemberId, bytes: Bytes) {
        let parameters = &self.kind.parameters;
        let to = parameters.node_of(member);
        let revision = self.nodes[from].process.as_ref().map(|it| it.revision);
        if !revision.is_some_and(|revision| self.kind.has_address(from, revision, to)) {
            return;
        }
        let message = Message {
            summary: summarize_message(&bytes).expect("members send valid messages"),
            bytes,
            first_delivery: Default::default(),
        };
        let is_remote = parameters.region_of(from) != parameters.region_of(to);
        let wan_delay = parameters.wan_delay;
        self.record_page(to, message.summary.kind);
        if is_remote && wan_delay > 0 {
            return self.after(wan_delay, Event::Transmit { from, to, message });
        }
        self.transmit_message(from, to, message);
    }

    /// Sends a message. The sender notices only some failures.
    pub(super) fn transmit_message(&mut self, from: usize, to: usize, message: Message) {
        if !self.send(from, to, message) && self.rng.u8(..8) == 0 {
            let input = Input::Disconnected(self.kind.parameters.member(to));
            self.after_on(ms(1), from, Event::Input { at: from, input });
        }
    }

    /// Reports a message to a member that hands off, recovers or migrates partitions.
    pub(super) fn report_progress(&mut self, at: usize, from: usize) {
        if self.kind.migration.has_started && !self.kind.migration.is_complete {
            self.in_progress(MIGRATION, [at, from]);
        }
        if (self.aims_at(HANDOFF) || self.aims_at(RECOVERY))
            && let Some(status) = self.status(at)
        {
            if status.handoff_partitions > 0 {
                self.in_progress(HANDOFF, [at, from]);
            }
            if status.recovering_partitions > 0 {
                self.in_progress(RECOVERY, [at, from]);
            }
        }
    }

    /// Adds a process's totals to the coverage counters.
    pub(super) fn count_totals(&mut self, at: usize, process: &mut Process) {
        let limits = process.node.replica().limit_counts();
        let totals = process.node.status(self.now_on(at)).counters;
        assert_eq!(
            totals.malformed_messages, 0,
            "n-{at} could not decode a message"
        );
        for (what, count) in [
            ("requests forwarded", totals.forwarded_requests),
            ("hints dropped", totals.hints_dropped),
            ("read repairs", totals.read_repairs),
            ("anti-entropy exchanges", totals.anti_entropy_exchanges),
            (
                "interrupted exchanges continued",
                totals.anti_entropy_continuations,
            ),
            ("deletions that hid their key", limits.hidden_deletions),
            (
                "deletions that deferred the tombstones of counters",
                limits.deferred_resets,
            ),
            ("hidden counters reset in a merge", limits.resets_in_merges),
            (
                "writes to an expired key at its limit of masks",
                limits.expiries_at_max_masks,
            ),
            (
                "collections ordered without an index",
                limits.unindexed_orders,
            ),
            ("indexes that a request waited for", limits.awaited_indexes),
        ] {
            if count > 0 {
                self.counters.add_many(what, count as u32);
            }
        }
    }

    /// Adds a line to the trace.
    pub(super) fn log(&mut self, numbers: &[u64], describe: impl FnOnce() -> String) {
        self.trace.event(self.now(), numbers, describe);
    }
}
