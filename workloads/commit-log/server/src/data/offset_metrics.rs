//! Per-partition offset gauges, from which Prometheus computes consumer lag.
//!
//! No single broker knows a group's lag: the coordinator has the committed offset, and the partition leader has the high
//! watermark. Each exports its half, and the query joins them on `topic` and `partition`.

use std::collections::BTreeSet;

use prometheus::{IntGauge, IntGaugeVec, Opts};
use quorate_commit_log_core::{Broker, Millis};
use quorate_server_base::metrics::{Registry, register};

const REFRESH_INTERVAL: Millis = 2_000;
/// Limit on one label value. Every valid topic name fits.
const MAX_LABEL_BYTES: usize = 255;

/// The high watermarks and committed offsets of one broker.
#[derive(Clone)]
pub struct OffsetMetrics {
    high_watermarks: BoundedGauges,
    committed: BoundedGauges,
    omitted: IntGauge,
    refresh_at: Millis,
}

impl OffsetMetrics {
    /// Registers the gauges. Clients choose the label values, so `max_series` bounds each gauge.
    pub fn new(registry: &Registry, max_series: usize) -> Result<Self, prometheus::Error> {
        let high_watermarks = IntGaugeVec::new(
            Opts::new(
                "quorate_commit_log_high_watermark",
                "High watermark of each partition that this broker leads",
            ),
            &["topic", "partition"],
        );
        let committed = IntGaugeVec::new(
            Opts::new(
                "quorate_commit_log_committed_offset",
                "Committed offset of each consumer group that this broker coordinates",
            ),
            &["group", "topic", "partition"],
        );
        let omitted = IntGauge::new(
            "quorate_commit_log_omitted_offset_series",
            "High watermarks and committed offsets that are not exported because of the series limit",
        );
        Ok(Self {
            high_watermarks: BoundedGauges::new(register(registry, high_watermarks)?, max_series),
            committed: BoundedGauges::new(register(registry, committed)?, max_series),
            omitted: register(registry, omitted)?,
            refresh_at: 0,
        })
    }

    /// Updates the gauges, at most once per [`REFRESH_INTERVAL`].
    pub fn refresh(&mut self, broker: &Broker, now: Millis) {
        if now < self.refresh_at {
            return;
        }
        self.refresh_at = now + REFRESH_INTERVAL;
        let ends = broker.high_watermarks();
        let ends = ends.map(|(topic, index, offset)| ([topic], index, offset));
        let commits = broker.committed_offsets();
        let commits = commits.map(|(group, topic, index, offset)| ([group, topic], index, offset));
        let omitted = self.high_watermarks.replace(ends) + self.committed.replace(commits);
        self.omitted.set(omitted as i64);
    }
}

/// A gauge vector with a limited number of series, whose last label is the partition.
#[derive(Clone)]
struct BoundedGauges {
    gauges: IntGaugeVec,
    max_series: usize,
    exported: BTreeSet<Vec<String>>,
}

impl BoundedGauges {
    fn new(gauges: IntGaugeVec, max_series: usize) -> Self {
        Self {
            gauges,
            max_series,
            exported: BTreeSet::new(),
        }
    }

    /// Replaces all series and returns how many were omitted. It avoids `reset`, which a concurrent scrape would see as a gap.
    fn replace<'a, const N: usize>(
        &mut self,
        offsets: impl Iterator<Item = ([&'a str; N], i32, i64)>,
    ) -> usize {
        let (mut exported, mut omitted) = (BTreeSet::new(), 0);
        for (names, partition, offset) in offsets {
            let is_too_long = names.iter().any(|name| name.len() > MAX_LABEL_BYTES);
            if is_too_long || exported.len() == self.max_series {
                omitted += 1;
                continue;
            }
            let mut labels = Vec::from(names.map(str::to_owned));
            labels.push(partition.to_string());
            self.gauges.with_label_values(&labels).set(offset);
            exported.insert(labels);
        }
        for stale in self.exported.difference(&exported) {
            // The previous call created this series, so the removal cannot fail.
            let _ = self.gauges.remove_label_values(stale);
        }
        self.exported = exported;
        omitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_SERIES: usize = 20;

    #[test]
    fn offset_series_are_bounded_and_stale_ones_are_removed() {
        let registry = Registry::new();
        let mut gauges = OffsetMetrics::new(&registry, MAX_SERIES)
            .unwrap()
            .high_watermarks;
        let series = || {
            let text = quorate_server_base::metrics::text(&registry).unwrap();
            let lines = text.lines();
            let lines =
                lines.filter_map(|line| line.strip_prefix("quorate_commit_log_high_watermark"));
            lines.map(str::to_owned).collect::<Vec<_>>()
        };
        let too_many = (0..MAX_SERIES as i32 + 5).map(|index| (["a"], index, 1));
        assert_eq!(gauges.replace(too_many), 5);
        assert_eq!(series().len(), MAX_SERIES);

        let long = "x".repeat(MAX_LABEL_BYTES + 1);
        let next = [(["b"], 2, 7), ([long.as_str()], 0, 1)];
        assert_eq!(gauges.replace(next.into_iter()), 1);
        assert_eq!(series(), [r#"{partition="2",topic="b"} 7"#]);
    }
}
