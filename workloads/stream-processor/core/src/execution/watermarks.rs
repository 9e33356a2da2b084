//! Merges the workers' watermarks along the plan.

use quorate_stream_processor_operators::StateError;

use super::Execution;
use super::graph::Role;
use crate::connectors::SourceWatermark;
use crate::message::Watermark;
use crate::planted::planted;

impl Watermark {
    /// Holds back everything downstream.
    pub(super) const UNKNOWN: Self = Self {
        time_ms: i64::MIN,
        is_idle: false,
    };
    const END: Self = Self {
        time_ms: i64::MAX,
        is_idle: true,
    };

    /// The watermark of two streams: the lower of the active ones, or else the higher of the idle.
    fn merge(self, other: Self) -> Self {
        let (low, high) = if self.time_ms <= other.time_ms {
            (self, other)
        } else {
            (other, self)
        };
        if low.is_idle && high.time_ms != i64::MAX {
            high
        } else {
            low
        }
    }

    /// The watermark of one node on two workers. An idle worker counts too: it may only be the last
    /// to learn that the input has resumed, and still has windows to emit.
    pub(super) fn min(self, other: Self) -> Self {
        Self {
            time_ms: self.time_ms.min(other.time_ms),
            is_idle: self.is_idle && other.is_idle,
        }
    }
}

impl Execution {
    pub(super) fn advance_watermarks(&mut self) -> Result<(), StateError> {
        // Held rows, and the partitions of the waiting key groups, would otherwise become late.
        if !self.waiting.is_empty() || self.owned.is_empty() {
            return Ok(());
        }
        self.lower_watermarks()?;
        let mut merged: Vec<Watermark> = Vec::with_capacity(self.vertices.len());
        for node in 0..self.vertices.len() {
            let inputs = self.vertices[node]
                .inputs
                .iter()
                .map(|input| merged[*input]);
            let input = inputs.fold(Watermark::END, Watermark::merge);
            merged.push(match self.vertices[node].role {
                Role::Stateless | Role::Sink => {
                    self.vertices[node].operator.set_watermark(input.time_ms);
                    input
                }
                Role::Source => {
                    self.advance_source(node);
                    self.across_workers(node, self.watermarks[node], Watermark::merge)
                }
                Role::Stateful(_) => {
                    self.advance_stateful(node, input)?;
                    self.across_workers(node, self.watermarks[node], Watermark::min)
                }
            });
        }
        for (vertex, watermark) in self.vertices.iter_mut().zip(&merged) {
            vertex.status.watermark_ms =
                Some(watermark.time_ms).filter(|time| ![i64::MIN, i64::MAX].contains(time));
        }
        self.has_ended = merged.iter().all(|watermark| *watermark == Watermark::END);
        Ok(())
    }

    pub(super) fn across_workers(
        &self,
        node: usize,
        own: Watermark,
        combine: fn(Watermark, Watermark) -> Watermark,
    ) -> Watermark {
        let mut unknown = Watermark::UNKNOWN;
        if planted!(UnknownWatermarkIsIdle) {
            unknown.is_idle = true;
        }
        let peers = self
            .active_peers()
            .map(|peer| peer.watermarks.get(node).copied().unwrap_or(unknown));
        peers.fold(own, combine)
    }

    fn advance_source(&mut self, node: usize) {
        if self.barrier == 0 {
            self.watermarks[node] = match self.connectors.watermark(node) {
                _ if self.connectors.is_finished(node) => Watermark::END,
                SourceWatermark::At(time_ms) => Watermark {
                    time_ms,
                    is_idle: false,
                },
                SourceWatermark::Idle(time_ms) => Watermark {
                    time_ms,
                    is_idle: true,
                },
            };
        }
    }

    /// Fires the timers that are due. The output watermark stays behind those that are left.
    fn advance_stateful(&mut self, node: usize, mut input: Watermark) -> Result<(), StateError> {
        let vertex = &mut self.vertices[node];
        if vertex.stage < self.barrier {
            // The barrier has passed this node, so it must not emit until the next epoch.
            return Ok(());
        }
        vertex.arrival_watermark = input.time_ms;
        for (_, row) in vertex.queue.heads() {
            input = input.min(Watermark {
                time_ms: row.watermark,
                is_idle: false,
            });
        }
        vertex.watermark = vertex.watermark.max(input.time_ms);
        self.set_row_time(self.vertices[node].row_time);
        let next_due = self.fire_timers(node)?;
        self.set_row_time(i64::MIN);
        let vertex = &self.vertices[node];
        let fired = next_due.map_or(vertex.watermark, |time| {
            vertex.watermark.min(time.saturating_sub(1))
        });
        let own = Watermark {
            time_ms: vertex.operator.output_watermark(fired),
            is_idle: input.is_idle && next_due.is_none(),
        };
        let own = self.release_results(node, own)?;
        self.watermarks[node] = Watermark {
            time_ms: own.time_ms.max(self.watermarks[node].time_ms),
            ..own
        };
        Ok(())
    }

    /// Forgets all output watermarks, because each described another set of key groups.
    pub(super) fn reset_watermarks(&mut self) {
        if planted!(WatermarkSurvivesMove) {
            return;
        }
        self.has_ended = false;
        for vertex in &mut self.vertices {
            vertex.arrival_watermark = i64::MIN;
        }
        self.watermarks.fill(Watermark::UNKNOWN);
        for peer in &mut self.peers {
            peer.watermarks.clear();
            peer.sent_watermarks.clear();
        }
    }
}
