//! Moves rows through the plan: from sources and peers, through the operators, to peers and sinks.

use bytes::Bytes;
use prost::Message;
use quorate_stream_processor_operators::{
    Change, ChangeKind, Context, Operator, Output, StateError, codec, key_group_of,
};
use quorate_stream_sql::{Row, Value};

use super::Execution;
use super::graph::Role;
use super::peer::Pressure;
use crate::group_set::KEY_GROUPS;
use crate::io::Effect;
use crate::message::{Batch, OutputChunk, Results, Rows};
use crate::planted::planted;

/// The batches of source rows in one poll.
const POLL_BATCHES: usize = 8;

/// Input for a key group that does not run yet.
pub enum Held {
    Change {
        node: usize,
        input: usize,
        group: usize,
        change: Change,
    },
    Output(usize, Bytes),
    Results(Results),
}

impl Execution {
    pub(super) fn read_sources(&mut self) -> Result<(), StateError> {
        let mut rows = 0;
        while self.barrier == 0 && !self.has_work && !self.are_sources_stopped() {
            let mut read = self.read_merged(self.config.batch_rows)?;
            if let Some(batch) = self
                .connectors
                .read(self.config.batch_rows, self.now.unix_ms)
            {
                read += batch.changes.len().max(1);
                self.forward(batch.node, batch.changes)?;
            }
            // Even an empty read may have skipped records, or found the end of a partition.
            self.advance_watermarks()?;
            if read == 0 {
                break;
            }
            rows += read;
            self.has_work |= rows >= POLL_BATCHES * self.config.batch_rows || self.is_budget_low();
        }
        Ok(())
    }

    pub(super) fn receive_batches(&mut self) -> Result<(), StateError> {
        let mut epoch = self.epoch;
        if planted!(NoBarrierAlignment) {
            epoch += u64::from(self.next_assignment.as_ref() == Some(&self.assignment));
        }
        for peer in 0..self.peers.len() {
            while let Some(batch) = self.peers[peer].channel.pop(epoch) {
                let batch = Batch::decode(batch).map_err(|error| StateError(error.to_string()))?;
                if let Some(handoff) = batch.handoff {
                    self.on_handoff(handoff);
                }
                for rows in &batch.rows {
                    self.receive_rows(self.peers[peer].id, rows)?;
                }
                for chunk in batch.output {
                    self.route_output(self.peers[peer].id, chunk.group as usize, chunk.records);
                }
                for results in batch.results {
                    self.route_results(results)?;
                }
                let peer = &mut self.peers[peer];
                peer.barrier = peer.barrier.max(batch.barrier);
                peer.progress = batch.progress.or(peer.progress.take());
                peer.pressure = Pressure {
                    is_congested: batch.is_congested,
                    has_backlog: batch.has_backlog,
                };
                if !batch.watermarks.is_empty() {
                    peer.watermarks = batch.watermarks;
                    self.advance_watermarks()?;
                }
            }
        }
        Ok(())
    }

    fn receive_rows(&mut self, worker: u64, rows: &Rows) -> Result<(), StateError> {
        let (node, mut encoded, mut output) =
            (rows.node as usize, &rows.changes[..], Output::default());
        let input = rows.input as usize;
        let mut times = rows.times_ms.iter();
        while let Some(&group) = encoded.split_off_first() {
            assert!(
                self.owned.contains(group.into()),
                "workers in one epoch have the same routes"
            );
            let change = codec::decode_change(&mut encoded)?;
            match times.next() {
                Some(time) => self.enqueue(worker, *time, (node, input), group.into(), change),
                None => self.process(node, input, group.into(), change, &mut output)?,
            }
        }
        self.emit(node, output)
    }

    /// Processes what was held for the key groups that run now, in its order of arrival.
    pub(super) fn release_held(&mut self) -> Result<(), StateError> {
        self.held_bytes = 0;
        // Later stages come first. Otherwise new rows could overtake the ones that wait there.
        let mut held = std::mem::take(&mut self.held);
        held.sort_by_key(|held| match held {
            Held::Change { node, .. } => usize::MAX - node,
            Held::Output(..) | Held::Results(_) => 0,
        });
        let (mut held, mut output) = (held.into_iter().peekable(), Output::default());
        while let Some(next) = held.next() {
            match next {
                Held::Output(group, records) => self.accept_output(group, records),
                Held::Results(results) => self.route_results(results)?,
                Held::Change {
                    node,
                    input,
                    group,
                    change,
                } => {
                    self.process(node, input, group, change, &mut output)?;
                    if !matches!(held.peek(), Some(Held::Change { node: next, .. }) if *next == node)
                    {
                        self.emit(node, std::mem::take(&mut output))?;
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) fn emit(&mut self, node: usize, output: Output) -> Result<(), StateError> {
        self.emit_at(node, self.vertices[node].horizon, output)
    }

    /// `time_ms` is the output's place among that of the other workers.
    pub(super) fn emit_at(
        &mut self,
        node: usize,
        time_ms: i64,
        output: Output,
    ) -> Result<(), StateError> {
        for rejected in &output.rejected {
            self.connectors.reject(node, rejected, self.now.unix_ms);
        }
        if self.merges_results(node) {
            return self.send_results(node, time_ms, &output.changes);
        }
        self.forward(node, output.changes)
    }

    /// Passes the output of `node` to each of its consumers.
    pub(super) fn forward(
        &mut self,
        node: usize,
        mut changes: Vec<Change>,
    ) -> Result<(), StateError> {
        if changes.is_empty() {
            return Ok(());
        }
        self.config.steps.add();
        self.vertices[node].status.rows += changes.len() as u64;
        let consumers = self.vertices[node].consumers.len();
        for index in 0..consumers {
            let (consumer, input) = self.vertices[node].consumers[index];
            let changes = if index + 1 == consumers {
                std::mem::take(&mut changes)
            } else {
                let operator = &self.vertices[consumer].operator;
                let accepted = changes.iter().filter(|it| operator.may_accept(&it.row));
                accepted.cloned().collect()
            };
            self.config.active_node.set(consumer);
            self.consume(consumer, input, changes)?;
            self.config.active_node.set(node);
        }
        Ok(())
    }

    fn consume(
        &mut self,
        node: usize,
        input: usize,
        mut changes: Vec<Change>,
    ) -> Result<(), StateError> {
        self.vertices[node]
            .operator
            .prepare_input(input, &mut changes);
        let (mut output, now) = (Output::default(), self.now.unix_ms);
        if self.vertices[node].role == Role::Sink {
            self.vertices[node].status.rows += changes.len() as u64;
        }
        match self.vertices[node].role {
            Role::Source => unreachable!("a source has no input"),
            Role::Sink if self.config.capture_sinks => {
                self.effects.push(Effect::Rows(node, changes))
            }
            Role::Sink => {
                for change in &changes {
                    self.connectors.write(node, change, now);
                }
            }
            Role::Stateless => {
                output.changes.reserve(changes.len());
                for change in changes {
                    let kind = change.kind;
                    self.vertices[node]
                        .operator
                        .transform(change, now, &mut output);
                    self.config.steps.add();
                    self.emit_if_full(node, kind, &mut output)?;
                }
            }
            Role::Stateful(_) => {
                for change in changes {
                    if change.kind == ChangeKind::Truncate {
                        for group in 0..KEY_GROUPS {
                            if planted!(TruncateNotBroadcast) && !self.owned.contains(group) {
                                continue;
                            }
                            self.route(node, input, group, change.clone(), &mut output)?;
                        }
                        continue;
                    }
                    let group = self.vertices[node].operator.key_group(
                        input,
                        &change.row,
                        KEY_GROUPS as u32,
                    );
                    self.route(node, input, group as usize, change, &mut output)?;
                }
            }
        }
        self.emit(node, output)
    }

    /// Keeps batches small behind a node that multiplies rows. The halves of an update stay together,
    /// so that an upsert sink writes no tombstone between them.
    pub(super) fn emit_if_full(
        &mut self,
        node: usize,
        last_input: ChangeKind,
        output: &mut Output,
    ) -> Result<(), StateError> {
        if output.changes.len() >= self.config.batch_rows && last_input != ChangeKind::UpdateBefore
        {
            self.emit(node, std::mem::take(output))?;
        }
        Ok(())
    }

    fn route(
        &mut self,
        node: usize,
        input: usize,
        group: usize,
        change: Change,
        output: &mut Output,
    ) -> Result<(), StateError> {
        let time =
            (self.vertices[node].is_merged && self.merges_workers()).then_some(self.row_time);
        match (self.routes[group], time) {
            (Some(peer), _) => self.peers[peer].push_change(node, input, group, &change, time),
            (None, Some(time)) => self.enqueue(self.id, time, (node, input), group, change),
            (None, None) => self.process(node, input, group, change, output)?,
        }
        Ok(())
    }

    /// Gives a change to one of this worker's key groups.
    pub(super) fn process(
        &mut self,
        node: usize,
        input: usize,
        group: usize,
        change: Change,
        output: &mut Output,
    ) -> Result<(), StateError> {
        let kind = change.kind;
        if self.waiting.contains(group) {
            self.held_bytes += size_of::<Held>() + size_of_val(&change.row[..]);
            self.held.push(Held::Change {
                node,
                input,
                group,
                change,
            });
        } else {
            let rejected = output.rejected.len();
            let (operator, mut context) = self.operator(node, group, output);
            operator.process(input, change, &mut context)?;
            self.vertices[node].note_arrival(input, &output.rejected[rejected..], self.now.unix_ms);
        }
        self.emit_if_full(node, kind, output)
    }

    pub(super) fn operator<'a>(
        &'a mut self,
        node: usize,
        group: usize,
        output: &'a mut Output,
    ) -> (&'a Operator, Context<'a>) {
        self.config.active_node.set(node);
        let vertex = &mut self.vertices[node];
        let Role::Stateful(slot) = vertex.role else {
            unreachable!("only stateful nodes have key groups");
        };
        let context = Context {
            state: self.state.select(group, slot),
            timers: &mut vertex.timers[group],
            watermark: vertex.watermark,
            now: self.now.unix_ms,
            horizon: vertex.horizon,
            budget: &mut vertex.budget,
            output,
        };
        (&vertex.operator, context)
    }

    /// Sends the encoded output to its sink shards.
    pub(super) fn shuffle_output(&mut self) {
        for (group, records) in self.connectors.take_output() {
            self.route_output(self.id, group as usize, records);
        }
    }

    fn route_output(&mut self, worker: u64, group: usize, records: Bytes) {
        if let Some(peer) = self.routes[group] {
            self.peers[peer].batch.output.push(OutputChunk {
                group: group as u32,
                records,
            });
        } else if self.merges_workers() {
            self.queued_output.push(worker, group as u32, &records);
        } else {
            self.accept_output(group, records);
        }
    }

    pub(super) fn accept_output(&mut self, group: usize, records: Bytes) {
        if self.waiting.contains(group) {
            self.held_bytes += records.len();
            self.held.push(Held::Output(group, records));
        } else {
            self.connectors.accept(group as u32, records);
        }
    }

    /// The result of [`Operator::lookup`], or `None` if the key group does not run here.
    pub fn lookup(
        &mut self,
        node: usize,
        key: &[Value],
        limit: usize,
    ) -> Result<Option<Option<Vec<Row>>>, quorate_store::StateError> {
        let group = key_group_of(key, KEY_GROUPS as u32) as usize;
        if !(self.owned - self.waiting).contains(group) {
            return Ok(None);
        }
        let mut output = Output::default();
        let (operator, context) = self.operator(node, group, &mut output);
        let rows = operator.lookup(key, context.state, limit);
        self.config.active_node.clear();
        rows.map(Some).map_err(|error| self.state.cause(error))
    }
}
