//! The producer of the input.

use quorate_kafka::NewRecord;

use super::changes;
use super::input::{CHANGES, Class, DISORDER_MS, EVENTS, InputPartition, Record, VERSIONS};
use super::parameters::Slow;
use super::script::Start;
use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

/// Event times are multiples of this, so that many fall on the bounds of windows and intervals.
const STEP_MS: i64 = 5;
/// The event time at the start of a run. The backlog is earlier.
const LIVE_MS: i64 = 2000;
/// Each partition lags this far behind the one before, so a watermark that skips one is wrong.
const LAG_MS: i64 = 150;
/// How often a consumer looks for new partitions.
const METADATA_INTERVAL_MS: i64 = 5000;
const MAX_PARTITIONS: usize = 6;

impl World {
    /// Creates the topics, and what they hold before the job starts.
    pub(super) fn prepare_topics(&mut self) {
        let now = self.broker_time();
        let kind = &mut self.kind;
        let script = kind.parameters.script.clone();
        for query in &script.queries {
            kind.brokers.create_topic(
                &kind.parameters.topic(*query),
                kind.parameters.output_partitions,
                now,
            );
        }
        let input = &mut kind.oracle.input;
        input.extend((0..kind.parameters.partitions).map(|it| InputPartition::new(EVENTS, it)));
        for topic in script.queries.iter().filter_map(|it| it.second_topic()) {
            kind.brokers.create_topic(topic, 1, now);
            input.push(InputPartition::new(topic, 0));
        }
        if script.start != Start::BeforeTopic {
            let partitions = kind.parameters.partitions + i32::from(script.has_idle_partition);
            kind.brokers.create_topic(EVENTS, partitions, now);
        }
        kind.is_producing = script.start == Start::Earliest;
        let class = if kind.is_producing {
            Class::OnTime
        } else {
            Class::Skipped
        };
        let backlog = (0..self.kind.parameters.backlog).map(|step| {
            let at = self.rng.usize(..self.kind.parameters.partitions as usize);
            (at, self.draw_key(), step * STEP_MS, class)
        });
        let backlog = backlog.collect();
        self.append_input(backlog);
    }

    /// A job that starts at the latest offset must read all that follows its report that it runs.
    pub(super) fn on_job_running(&mut self) {
        if std::mem::replace(&mut self.kind.is_producing, true) {
            return;
        }
        if self.kind.parameters.script.start == Start::BeforeTopic {
            self.counters.add("topics created after the job");
            let now = self.broker_time();
            self.kind
                .brokers
                .create_topic(EVENTS, self.kind.parameters.partitions, now);
        }
        self.append_events((0..self.kind.oracle.input.len()).collect());
    }

    /// Fault: the input gains a partition, and the clocks advance until consumers look for it.
    pub(super) fn add_partition(&mut self, _: usize) {
        let input = &self.kind.oracle.input;
        let at = input.len();
        let count = input.iter().filter(|it| it.topic == EVENTS).count();
        if self.kind.is_producing && count < MAX_PARTITIONS {
            self.counters.add("partitions added");
            let now = self.broker_time();
            self.kind
                .brokers
                .create_topic(EVENTS, count as i32 + 1, now);
            self.kind
                .oracle
                .input
                .push(InputPartition::new(EVENTS, count as i32));
            self.append_events(vec![at]);
            self.kind.skipped_ms += METADATA_INTERVAL_MS;
        }
    }

    pub(super) fn produce_events(&mut self) {
        // Slow transfers need a state that takes long to load.
        let is_slow = !matches!(self.kind.parameters.slow, None | Some(Slow::Transfers(_)))
            || self.is_in_long_pause();
        let delay = self.rng.u64(..ms(80));
        self.after(delay, Event::Produce);
        if self.kind.is_producing && self.phase < Phase::Draining {
            let partitions = self.kind.oracle.input.len();
            let max = match self.phase {
                Phase::Faults if !is_slow && self.shape.is_large => 20,
                Phase::Faults if !is_slow => 5,
                _ => 1,
            };
            let count = self.rng.usize(..=max);
            let targets = if self.kind.parameters.script.has_idle_partition {
                // No other partition may fall idle, or its events could be late.
                (0..partitions).collect()
            } else {
                (0..count).map(|_| self.rng.usize(..partitions)).collect()
            };
            self.append_events(targets);
            if self.rng.bool() {
                self.append_change();
            }
        }
        self.poll_brokers();
    }

    /// Advances every partition's watermark past all earlier events.
    pub(super) fn close_windows(&mut self) {
        let time = self.event_time() + 10_000;
        let partitions = 0..self.kind.oracle.input.len();
        self.append_input(partitions.map(|at| (at, 0, time, Class::OnTime)).collect());
        self.poll_brokers();
    }

    fn event_time(&self) -> i64 {
        LIVE_MS + (self.now() / ms(1)) as i64 / STEP_MS * STEP_MS
    }

    fn draw_key(&mut self) -> i64 {
        self.shape.pick(self.kind.parameters.keys, &mut self.rng) as i64
    }

    /// Appends one of Debezium's events, if the script reads them.
    fn append_change(&mut self) {
        let input = &self.kind.oracle.input;
        let Some(at) = input.iter().position(|it| it.topic == CHANGES) else {
            return;
        };
        let key = self.draw_key();
        let class = changes::draw_class(&self.kind.oracle.input[at].records, key, &mut self.rng);
        let is_truncate = class == Class::Truncate;
        self.counters.add_if("truncates", is_truncate);
        self.counters
            .add_if("placeholders", class == Class::Placeholder);
        self.append_input(vec![(at, key, self.event_time(), class)]);
    }

    /// Appends a random event to each of these partitions, except that of Debezium's events.
    fn append_events(&mut self, partitions: Vec<usize>) {
        let mut events = Vec::new();
        for at in partitions {
            let key = self.draw_key();
            let partition = &self.kind.oracle.input[at];
            if partition.topic == CHANGES {
                continue;
            }
            let newest = self.event_time() - at as i64 * LAG_MS;
            let time = newest - self.rng.i64(0..DISORDER_MS / STEP_MS) * STEP_MS;
            events.push(match (self.rng.u8(..30), self.kind.oracle.closed_window) {
                _ if partition.topic == VERSIONS => (at, key, newest, Class::OnTime),
                (0, _) if self.kind.parameters.has_dead_letter_topic => {
                    self.counters.add("undecodable records");
                    (at, key, time, Class::Undecodable)
                }
                (1..7, Some([key, time, _])) if self.kind.parameters.has_late_events => {
                    self.counters.add("late events");
                    (at, key, time, Class::Late)
                }
                _ => (at, key, time, Class::OnTime),
            });
        }
        self.append_input(events);
    }

    /// Appends events in batches. An event is its partition, key, time and class.
    fn append_input(&mut self, events: Vec<(usize, i64, i64, Class)>) {
        let now = self.broker_time();
        let starts = self.kind.oracle.end_offsets();
        let first_id = 1 + starts.iter().sum::<usize>() as i64;
        let input = &mut self.kind.oracle.input;
        for (id, (at, key, ms, class)) in (first_id..).zip(events) {
            let partition = input[at].index;
            let offset = input[at].records.len() as i64;
            input[at].records.push(Record {
                id,
                key,
                ms,
                class,
                partition,
                offset,
            });
        }
        for (partition, start) in input.iter().zip(starts) {
            let encoded: Vec<_> = partition.records[start..]
                .iter()
                .map(|it| encode(partition.topic, it))
                .collect();
            let records = Vec::from_iter(encoded.iter().map(|[key, value]| NewRecord {
                timestamp: now,
                key: Some(key.as_bytes()),
                value: Some(value.as_bytes()),
            }));
            for batch in records.chunks(8) {
                self.kind
                    .brokers
                    .append(partition.topic, partition.index, batch, now);
            }
        }
    }
}

/// The key and the value.
fn encode(topic: &str, record: &Record) -> [String; 2] {
    let Record { id, key, ms, .. } = record;
    let value = match record.class {
        _ if topic == CHANGES => changes::encode(record),
        Class::Undecodable => "not JSON".into(),
        _ => format!(r#"{{"id":{id},"k":{key},"ms":{ms}}}"#),
    };
    [format!(r#"{{"k":{key}}}"#), value]
}
