//! Merges the results that a node's timers emit on several workers, so that they reach a topic in
//! time order.
//!
//! Each worker emits its own results in time order, but workers fire at their own pace. They send
//! the results to one key group, which keeps them in its state. It passes them on once the node's
//! watermark on every worker has reached their time.

use quorate_stream_processor_operators::{Change, Output, StateError, codec};

use super::Execution;
use super::graph::Role;
use super::rows::Held;
use crate::group_set::KEY_GROUPS;
use crate::message::{Results, Watermark};
use crate::planted::planted;

impl Execution {
    /// The key group that holds a node's results. Checkpoints depend on it.
    fn merging_group(&self, node: usize) -> usize {
        let Role::Stateful(slot) = self.vertices[node].role else {
            unreachable!("only stateful nodes have timers");
        };
        slot as usize % KEY_GROUPS
    }

    /// The time of the first results that this worker holds.
    fn first_result(&self, node: usize) -> Option<i64> {
        let group = self.merging_group(node);
        let first = self.vertices[node].timers[group].first_result();
        first.filter(|_| self.owned.contains(group))
    }

    /// Whether this worker holds results. That is unknown for a key group that has just moved here,
    /// until its timers are loaded.
    fn may_hold_results(&self, node: usize) -> bool {
        let group = self.merging_group(node);
        let timers = &self.vertices[node].timers[group];
        self.owned.contains(group) && (timers.first_result().is_some() || !timers.is_loaded())
    }

    /// A single worker's results are in order, unless they would overtake some that it still holds.
    pub(super) fn merges_results(&self, node: usize) -> bool {
        let vertex = &self.vertices[node];
        vertex.feeds_topic
            && vertex.operator.emits_in_time_order()
            && (self.active_peers().next().is_some() || self.may_hold_results(node))
            && !planted!(ResultsNotMerged)
    }

    pub(super) fn send_results(
        &mut self,
        node: usize,
        time_ms: i64,
        changes: &[Change],
    ) -> Result<(), StateError> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut results = Results {
            node: node as u32,
            time_ms,
            changes: Vec::new(),
        };
        for change in changes {
            codec::encode_change(change, &mut results.changes);
        }
        self.route_results(results)
    }

    pub(super) fn route_results(&mut self, results: Results) -> Result<(), StateError> {
        let node = results.node as usize;
        let group = self.merging_group(node);
        if let Some(peer) = self.routes[group] {
            self.peers[peer].batch.results.push(results);
        } else if self.waiting.contains(group) {
            self.held_bytes += size_of::<Held>() + results.changes.len();
            self.held.push(Held::Results(results));
        } else {
            let mut output = Output::default();
            let (operator, mut context) = self.operator(node, group, &mut output);
            operator.hold(results.time_ms, &results.changes, &mut context)?;
        }
        Ok(())
    }

    /// Passes on the results that no worker can precede any more. `own` is the watermark of this
    /// worker's timers. Returns its output watermark, which also covers the results still to come.
    pub(super) fn release_results(
        &mut self,
        node: usize,
        own: Watermark,
    ) -> Result<Watermark, StateError> {
        let group = self.merging_group(node);
        let is_in_use = self.merges_results(node) || self.first_result(node).is_some();
        if !self.owned.contains(group) || !is_in_use {
            return Ok(own);
        }
        let merged = self.across_workers(node, own, Watermark::min);
        while self
            .first_result(node)
            .is_some_and(|time| time <= merged.time_ms)
            && self.may_continue(node, 0)
        {
            let mut output = Output::default();
            let (operator, mut context) = self.operator(node, group, &mut output);
            operator.release(merged.time_ms, &mut context)?;
            self.forward(node, output.changes)?;
        }
        Ok(self.first_result(node).map_or(merged, |time| Watermark {
            time_ms: merged.time_ms.min(time.saturating_sub(1)),
            is_idle: false,
        }))
    }
}
