//! Processes a backlog in time order over all partitions and workers, as if it had arrived live.
//!
//! This concerns the nodes whose rows reach a topic without waiting for a timer. Each row carries
//! the time of the record that caused it. Behind a shuffle it waits in memory until no worker can
//! send an earlier one.
//!
//! # Invariants
//! - Rows from one worker to one input keep their order, whatever their times.
//! - No worker reads past the time up to which all have decoded their backlog. So all can stop at
//!   one time for a checkpoint, after bounded work and without the brokers.
//! - Nothing waits here once the barrier has passed, so checkpoints do not store these queues.

use quorate_stream_processor_operators::{Change, Output, StateError};

use super::Execution;
use super::graph::Queued;
use crate::connectors::CHUNKS_PER_CHECKPOINT;
use crate::message::MergePosition;

impl Execution {
    /// A single worker reads in order, and needs no queues.
    pub(super) fn merges_workers(&self) -> bool {
        self.connectors.is_merging() && self.active_peers().next().is_some()
    }

    /// Sets the time of the rows that are produced next. Those with `i64::MIN` do not wait.
    pub(super) fn set_row_time(&mut self, time: i64) {
        self.row_time = time;
        self.connectors
            .set_record_time(self.merges_workers().then_some(time));
    }

    /// The lowest value among the other workers. One that has not reported holds everything back.
    fn lowest_of_peers(&self, value: impl Fn(&MergePosition) -> i64) -> i64 {
        let progress = self.active_peers().map(|peer| peer.progress.as_ref());
        let values = progress.map(|it| it.map_or(i64::MIN, &value));
        values.min().unwrap_or(i64::MAX)
    }

    pub(super) fn progress(&mut self) -> MergePosition {
        let mut sources = self.connectors.merge_progress();
        if !self.waiting.is_empty() {
            // Nothing is known of their partitions yet.
            (sources.next, sources.decoded) = (i64::MIN, i64::MIN);
        }
        let mut next = vec![sources.next];
        for stage in 1..self.last_stage {
            let mut time = self.complete_until(stage, &next);
            for node in self.merged_nodes(stage) {
                let vertex = &self.vertices[node];
                time = time.min(vertex.queue.next_time().unwrap_or(i64::MAX));
                if self.node_has_backlog(node) {
                    time = time.min(vertex.row_time);
                }
            }
            next.push(time);
        }
        if self.connectors.has_unpartitioned_output() {
            next[self.last_stage as usize - 1] = i64::MIN;
        }
        MergePosition {
            decoded_ms: self.final_decoded.unwrap_or(sources.decoded),
            is_final: self.final_decoded.is_some(),
            next_ms: next,
        }
    }

    /// The time up to which a stage has all its input, given this worker's [`MergePosition::next_ms`].
    fn complete_until(&self, stage: u32, own: &[i64]) -> i64 {
        let before = stage as usize - 1;
        own[before].min(self.lowest_of_peers(|it| it.next_ms[before]))
    }

    fn has_barrier_reached(&self, stage: u32) -> bool {
        self.barrier >= stage && self.active_peers().all(|peer| peer.barrier >= stage)
    }

    fn release_limit(&mut self, stage: u32) -> i64 {
        if self.has_barrier_reached(stage) {
            return i64::MAX;
        }
        let own = self.progress();
        self.complete_until(stage, &own.next_ms)
    }

    fn merged_nodes(&self, stage: u32) -> Vec<usize> {
        let nodes = self.vertices.iter().enumerate();
        let merged = nodes.filter(|(_, it)| it.is_merged && it.stage == stage);
        merged.map(|(node, _)| node).collect()
    }

    /// Processes decoded records of the merged sources, and returns their number.
    pub(super) fn read_merged(&mut self, max_rows: usize) -> Result<usize, StateError> {
        if !self.connectors.is_merging() || !self.waiting.is_empty() {
            return Ok(0);
        }
        let own = self.final_decoded.unwrap_or_else(|| {
            self.connectors.read_ahead(self.config.file_bytes / 4);
            self.connectors.merge_progress().decoded
        });
        let until = own.min(self.lowest_of_peers(|it| it.decoded_ms));
        let mut rows = 0;
        for (time, batch) in self.connectors.read_merged(until, max_rows) {
            rows += batch.changes.len().max(1);
            self.set_row_time(time);
            self.forward(batch.node, batch.changes)?;
        }
        self.set_row_time(i64::MIN);
        Ok(rows)
    }

    /// Brings the sources to the time at which all workers end the epoch. Returns false while that
    /// is unknown.
    pub(super) fn finish_reading(&mut self) -> Result<bool, StateError> {
        if !self.merges_workers() {
            return Ok(true);
        }
        self.final_decoded = Some(self.progress().decoded_ms);
        let is_final = |progress: Option<&MergePosition>| progress.is_some_and(|it| it.is_final);
        if !self.active_peers().all(|it| is_final(it.progress.as_ref())) {
            return Ok(false);
        }
        // Also under backpressure, which may end only with this checkpoint.
        while self.read_merged(usize::MAX)? > 0 {
            self.advance_watermarks()?;
        }
        Ok(!self.is_halted())
    }

    pub(super) fn enqueue(
        &mut self,
        worker: u64,
        time: i64,
        (node, input): (usize, usize),
        group: usize,
        change: Change,
    ) {
        let vertex = &mut self.vertices[node];
        let queued = Queued {
            input,
            group,
            change,
            watermark: vertex.arrival_watermark,
        };
        self.queued_bytes += queued.bytes();
        vertex.queue.push((worker, input), time, queued);
    }

    /// Processes the queued rows that no other can precede any more.
    pub(super) fn release_rows(&mut self) -> Result<(), StateError> {
        self.has_due_rows = false;
        for stage in 1..self.last_stage {
            if self.queued_bytes == 0 {
                break;
            }
            let until = self.release_limit(stage);
            for node in self.merged_nodes(stage) {
                self.release_node(node, until, self.has_barrier_reached(stage))?;
            }
        }
        self.set_row_time(i64::MIN);
        Ok(())
    }

    fn release_node(
        &mut self,
        node: usize,
        until: i64,
        at_barrier: bool,
    ) -> Result<(), StateError> {
        let budget = self.vertices[node].budget;
        if at_barrier {
            // Without a budget the rows would go to the key groups' backlogs, and lose their order.
            self.vertices[node].budget = 4 * self.config.file_bytes;
        }
        let has_backlog = self.node_has_backlog(node);
        while (self.vertices[node].queue.next_time()).is_some_and(|time| time <= until) {
            if !at_barrier && (has_backlog || !self.may_continue(node, self.config.file_bytes / 2))
            {
                self.has_due_rows = true;
                break;
            }
            let vertex = &mut self.vertices[node];
            let (time, row) = vertex.queue.pop(until).expect("it is due");
            vertex.row_time = time;
            self.queued_bytes -= row.bytes();
            self.set_row_time(time);
            let mut output = Output::default();
            self.process(node, row.input, row.group, row.change, &mut output)?;
            self.emit(node, output)?;
        }
        self.vertices[node].budget = self.vertices[node].budget.min(budget);
        Ok(())
    }

    /// Does the same for the sink shards. This worker's own output must have been shuffled.
    pub(super) fn release_output(&mut self) {
        if self.queued_output.bytes() > 0 {
            let until = self.release_limit(self.last_stage);
            let chunk_bytes = self.config.output_bytes / CHUNKS_PER_CHECKPOINT;
            for (group, chunk) in self.queued_output.release(until, chunk_bytes) {
                self.accept_output(group as usize, chunk);
            }
        }
    }

    pub(super) fn are_queues_empty(&self) -> bool {
        self.queued_bytes + self.queued_output.bytes() == 0
    }

    /// Full queues stop the sources that they may be waiting for, so they need a checkpoint.
    pub(super) fn are_queues_full(&self) -> bool {
        self.queued_bytes + self.queued_output.bytes() > 4 * self.config.file_bytes
    }
}
