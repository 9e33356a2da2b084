//! Runs a node's timers and paused work in time order across key groups, within a budget per poll.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use quorate_stream_processor_operators::{ChangeKind, Output, StateError};

use super::Execution;

impl Execution {
    /// Under backpressure there is no budget, so that shuffled rows add nothing to a join's output.
    pub(super) fn renew_budgets(&mut self) {
        let budget = if self.is_backpressured() {
            0
        } else {
            self.config.file_bytes
        };
        for vertex in &mut self.vertices {
            vertex.budget = budget;
        }
    }

    /// Whether further source rows should wait for the next poll, rather than in a backlog.
    pub(super) fn is_budget_low(&self) -> bool {
        let low = self.config.file_bytes / 2;
        self.vertices.iter().any(|vertex| vertex.budget < low)
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.has_due_rows || (0..self.vertices.len()).any(|node| self.node_has_backlog(node))
    }

    pub(super) fn node_has_backlog(&self, node: usize) -> bool {
        let running = self.owned - self.waiting;
        let timers = &self.vertices[node].timers;
        !timers.is_empty() && running.iter().any(|group| timers[group].has_backlog())
    }

    /// Whether the node may do more work in this poll, and leave `reserve` of its budget. If only
    /// the budget is lacking, asks for another poll.
    pub(super) fn may_continue(&mut self, node: usize, reserve: usize) -> bool {
        if self.is_backpressured() {
            return false;
        }
        let has_budget = self.vertices[node].budget > reserve;
        self.has_work |= !has_budget;
        has_budget
    }

    fn next_due(&self, node: usize, group: usize) -> Option<Reverse<(i64, usize)>> {
        let vertex = &self.vertices[node];
        let time = vertex.timers[group].next_due(vertex.watermark, self.now.unix_ms)?;
        Some(Reverse((time, group)))
    }

    /// Does due work, the earliest first. Returns the time of the first that is left.
    pub(super) fn fire_timers(&mut self, node: usize) -> Result<Option<i64>, StateError> {
        let vertex = &self.vertices[node];
        let limit = vertex
            .operator
            .timer_limit(vertex.watermark, self.now.unix_ms);
        let groups = self.owned.iter();
        let mut due: BinaryHeap<_> = groups.filter_map(|it| self.next_due(node, it)).collect();
        let mut output = Output::default();
        // Merged results must leave as fast as they arrive, or they pile up in the state.
        let merges = self.merges_results(node);
        let reserve = if merges {
            self.config.file_bytes / 2
        } else {
            0
        };
        while let Some(&Reverse((time, group))) = due.peek()
            && self.may_continue(node, reserve)
        {
            self.raise_horizon(node, time.min(limit));
            let (operator, mut context) = self.operator(node, group, &mut output);
            match operator.advance(&mut context)? {
                Some(fired) if merges => {
                    self.emit_at(node, fired, std::mem::take(&mut output))?;
                }
                _ => self.emit_if_full(node, ChangeKind::Insert, &mut output)?,
            }
            due.pop();
            due.extend(self.next_due(node, group));
        }
        self.emit(node, output)?;
        let left = due.peek().map(|Reverse((time, _))| *time);
        // A horizon at a timer that is left would send that key group's rows to its backlog.
        self.raise_horizon(
            node,
            left.map_or(limit, |it| limit.min(it.saturating_sub(1))),
        );
        Ok(left)
    }

    fn raise_horizon(&mut self, node: usize, time: i64) {
        let horizon = &mut self.vertices[node].horizon;
        *horizon = time.max(*horizon);
    }
}
