//! The random configuration of a run, and its script.

use std::time::Duration;

use fastrand::Rng;
use quorate_stream_processor_core::{Config, FEATURE_LEVEL};

use crate::harness::DataShape;

pub const NODES: usize = 5;
pub const VOTERS: usize = 3;
pub const WINDOW_MS: i64 = 200;
/// The watermark delay. Events of one partition are out of order by less.
pub const DISORDER_MS: i64 = 50;
/// The events that the script joins with all events of their key.
pub const JOINED_IDS: [i64; 3] = [40, 80, 120];

/// A projection, a window, a join, and two aggregates in a row, which retract rows and delete keys.
pub const SCRIPT: &str = "
CREATE TABLE events (id BIGINT, k BIGINT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
    WATERMARK FOR ts AS ts - INTERVAL '0.05' SECOND)
  WITH ('connector' = 'kafka', 'topic' = 'events', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE copies (id BIGINT) WITH ('connector' = 'kafka', 'topic' = 'copies', 'format' = 'json');
CREATE TABLE windows (k BIGINT, ms BIGINT, total BIGINT)
  WITH ('connector' = 'kafka', 'topic' = 'windows', 'format' = 'json', 'key.format' = 'json', 'key.fields' = 'k');
CREATE TABLE pairs (a BIGINT, b BIGINT) WITH ('connector' = 'kafka', 'topic' = 'pairs', 'format' = 'json');
CREATE TABLE histogram (n BIGINT, total BIGINT, PRIMARY KEY (n) NOT ENFORCED)
  WITH ('connector' = 'upsert-kafka', 'topic' = 'histogram', 'key.format' = 'json', 'value.format' = 'json');
INSERT INTO copies SELECT id FROM events;
INSERT INTO windows SELECT k, MIN(ms), SUM(id)
  FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '0.2' SECOND)) GROUP BY k, window_start, window_end;
INSERT INTO pairs SELECT a.id, b.id FROM events a JOIN events b ON a.k = b.k WHERE b.id IN (40, 80, 120);
INSERT INTO histogram SELECT n, COUNT(*) FROM (SELECT k, COUNT(*) AS n FROM events GROUP BY k) GROUP BY n;
";

/// What compatible edits add to the script, and remove again.
pub const EXTRA_INSERT: &str = "
CREATE TABLE latest (k BIGINT, id BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO latest SELECT k, MAX(id) FROM events GROUP BY k;
";

#[derive(Clone, Debug)]
pub struct Parameters {
    /// Without failures there are only planned changes, which must not start a new attempt.
    pub has_failures: bool,
    pub is_exactly_once: bool,
    /// When the feature level rises, in milliseconds, unless the job starts at the highest.
    pub upgrade_at_ms: Option<u64>,
    pub shared_checkpoints: bool,
    /// The only node whose files are damaged, so that another copy of each remains.
    pub faulty_volume: Option<usize>,
    pub partitions: usize,
    /// The events that are in the topic before the job starts, one per millisecond.
    pub backlog: i64,
    pub keys: usize,
    pub file_bytes: usize,
    pub state_buffer_bytes: usize,
    pub min_chain_length: usize,
}

impl Parameters {
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        let (has_failures, shared_checkpoints) = (rng.u8(..6) > 0, rng.u8(..4) == 0);
        Self {
            has_failures,
            is_exactly_once: rng.u8(..5) > 0,
            upgrade_at_ms: (rng.u8(..4) == 0).then(|| rng.u64(500..3000)),
            shared_checkpoints,
            faulty_volume: (has_failures && !shared_checkpoints && rng.bool())
                .then(|| rng.usize(..VOTERS)),
            partitions: rng.usize(1..=5),
            backlog: if rng.bool() { rng.i64(1..300) } else { 0 },
            keys: if shape.is_large {
                500
            } else {
                rng.usize(2..30)
            },
            file_bytes: 1024 << rng.u32(..6),
            state_buffer_bytes: 4096 << rng.u32(..8),
            min_chain_length: 2 << rng.u32(..5),
        }
    }

    pub fn draw_replicas(&self, rng: &mut Rng) -> u32 {
        rng.u32(1 + u32::from(self.faulty_volume.is_some())..=NODES as u32)
    }

    pub fn member_config(&self, name: &str, incarnation: u64) -> Config {
        Config {
            shared_checkpoints: self.shared_checkpoints,
            state_buffer_bytes: self.state_buffer_bytes,
            heartbeat_interval: Duration::from_millis(40),
            file_bytes: self.file_bytes,
            min_chain_length: self.min_chain_length,
            initial_level: FEATURE_LEVEL - u32::from(self.upgrade_at_ms.is_some()),
            ..Config::new(name.into(), "sim.job".into(), incarnation)
        }
    }
}
