//! The recent past of the job on this member: the row rate of each node, and the latest checkpoints.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_stream_processor_core::WorkerStatus;
use quorate_wire::stream_processor::CheckpointStatus;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Rates are averages over about five seconds.
const MAX_SAMPLES: usize = 6;
const MAX_CHECKPOINTS: usize = 20;

/// Samples of the worker's status.
#[derive(Clone, Default)]
pub struct JobHistory {
    /// The time and each node's row count, oldest first.
    samples: VecDeque<(Duration, Vec<u64>)>,
    /// Oldest first. Of several that complete between two updates, only the last is seen.
    pub checkpoints: VecDeque<CheckpointStatus>,
}

impl JobHistory {
    /// Records the status at a monotonic time.
    pub fn update(&mut self, status: &WorkerStatus, now: Duration) {
        if let Some(checkpoint) = status.job.as_ref().and_then(|job| job.last_checkpoint)
            && self.checkpoints.back() != Some(&checkpoint)
        {
            push(&mut self.checkpoints, checkpoint, MAX_CHECKPOINTS);
        }
        let rows: Vec<_> = status.nodes.iter().map(|node| node.rows).collect();
        if let Some((sampled_at, last)) = self.samples.back() {
            // Counts start at zero in each attempt, which may also have another plan.
            if last.len() != rows.len() || last.iter().zip(&rows).any(|(old, new)| old > new) {
                self.samples.clear();
            } else if now < *sampled_at + SAMPLE_INTERVAL {
                return;
            }
        }
        push(&mut self.samples, (now, rows), MAX_SAMPLES);
    }

    /// The recent rate of a node. It is 0 until there are two samples.
    pub fn rows_per_second(&self, node: usize) -> f64 {
        let rate = || {
            let ((start, first), (end, last)) = (self.samples.front()?, self.samples.back()?);
            let rows = last.get(node)? - first.get(node)?;
            (end > start).then(|| rows as f64 / (*end - *start).as_secs_f64())
        };
        rate().unwrap_or(0.0)
    }
}

fn push<T>(items: &mut VecDeque<T>, item: T, limit: usize) {
    if items.len() == limit {
        items.pop_front();
    }
    items.push_back(item);
}

#[cfg(test)]
mod tests {
    use quorate_stream_processor_core::NodeStatus;
    use quorate_wire::stream_processor::JobStatus;

    use super::*;

    fn status(rows: u64, epoch: u64) -> WorkerStatus {
        let checkpoint = CheckpointStatus {
            epoch,
            ..CheckpointStatus::default()
        };
        WorkerStatus {
            nodes: vec![NodeStatus {
                rows,
                ..NodeStatus::default()
            }],
            job: Some(JobStatus {
                last_checkpoint: Some(checkpoint),
                ..JobStatus::default()
            }),
            ..WorkerStatus::default()
        }
    }

    #[test]
    fn rates_follow_the_recent_rows_and_restart_with_an_attempt() {
        let mut history = JobHistory::default();
        for tick in 0..=300_u64 {
            let rows = tick * 10 + tick.saturating_sub(200) * 40;
            history.update(&status(rows, tick / 10), Duration::from_millis(tick * 100));
        }
        assert_eq!(history.rows_per_second(0), 500.0);
        let epochs = history.checkpoints.iter().map(|it| it.epoch);
        assert!(epochs.eq(11..=30));

        history.update(&status(0, 30), Duration::from_secs(31));
        assert_eq!(history.rows_per_second(0), 0.0);
        history.update(&status(7, 30), Duration::from_secs(32));
        assert_eq!(history.rows_per_second(0), 7.0);
    }
}
