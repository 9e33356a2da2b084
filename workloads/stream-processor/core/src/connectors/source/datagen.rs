//! The `datagen` connector: one partition whose random values depend only on the row's index.

use quorate_stream_processor_operators::{Change, ChangeKind};
use quorate_stream_sql::{Datagen, Generator, Source, Value};

use super::batch::ReadBatch;
use super::reader::{PartitionTime, Reader};
use crate::connectors::config::stable_hash;
use crate::connectors::dead_letter::BadRecord;
use crate::connectors::registry::Registry;
use crate::connectors::snapshot::{PartitionSnapshot, TopicSnapshot};

const NANOS_PER_MILLI: i128 = 1_000_000;
/// How far a generator catches up after backpressure, and how far it waits after a clock step.
const SECOND: i128 = 1000 * NANOS_PER_MILLI;

pub(super) struct DatagenReader {
    table: String,
    options: Datagen,
    group: u32,
    is_owned: bool,
    next: u64,
    watermark: i64,
    /// When the next row is due, in nanoseconds since the epoch.
    due: Option<i128>,
}

impl DatagenReader {
    pub fn new(table: &str, options: &Datagen, key_groups: u32) -> Self {
        Self {
            table: table.into(),
            options: options.clone(),
            group: stable_hash(table) % key_groups,
            is_owned: false,
            next: 0,
            watermark: i64::MIN,
            due: None,
        }
    }

    fn is_active(&self) -> bool {
        self.is_owned && self.options.rows.is_none_or(|rows| self.next < rows)
    }

    fn row(&self, now: i64) -> Vec<Value> {
        let mut random =
            fastrand::Rng::with_seed((u64::from(stable_hash(&self.table)) << 33) ^ self.next)
                .fork();
        let values = self
            .options
            .generators
            .iter()
            .map(|generator| match *generator {
                Generator::Sequence(start) => Value::Int(start.wrapping_add_unsigned(self.next)),
                Generator::Int(min, max) => Value::Int(random.i64(min..=max)),
                Generator::Double(min, max) => {
                    // The difference of the bounds may overflow.
                    let share = random.f64();
                    Value::Double((min * (1.0 - share) + max * share).max(min).min(max))
                }
                Generator::String(length) => Value::String(
                    (0..length)
                        .map(|_| random.digit(16))
                        .collect::<String>()
                        .into(),
                ),
                Generator::Timestamp(max_past) => {
                    Value::from_millis(now - random.i64(0..=max_past))
                }
            });
        values.collect()
    }
}

impl Reader for DatagenReader {
    fn name(&self) -> &str {
        &self.table
    }

    fn add_group(&mut self, group: u32, snapshot: Option<&TopicSnapshot>) {
        self.is_owned |= group == self.group;
        if let Some(stored) = snapshot.and_then(|it| it.partitions.first()) {
            (self.next, self.watermark, self.due) = (stored.next as u64, stored.watermark, None);
        }
    }

    fn snapshot(&mut self, group: u32, _: u64) -> Option<TopicSnapshot> {
        let partition = PartitionSnapshot {
            index: 0,
            next: self.next as i64,
            stop: i64::MAX,
            watermark: self.watermark,
            ..PartitionSnapshot::default()
        };
        (group == self.group).then(|| TopicSnapshot {
            partitions: vec![partition],
            ..TopicSnapshot::default()
        })
    }

    fn remove_group(&mut self, group: u32) {
        self.is_owned &= group != self.group;
    }

    fn visit_partitions(&self, visit: &mut dyn FnMut(PartitionTime)) {
        if self.is_active() {
            visit(PartitionTime {
                index: Some(0),
                watermark: self.watermark,
                watermark_offset: None,
                quiet_ms: None,
            });
        }
    }

    fn lower_watermarks(&mut self, after: i64) {
        if self.watermark > after {
            self.watermark = i64::MIN;
        }
    }

    fn read(&mut self, source: &Source, _: &mut Registry, batch: &mut ReadBatch) -> bool {
        let (now, room) = (i128::from(batch.now) * NANOS_PER_MILLI, batch.room);
        let mut due = self.due.unwrap_or(now).clamp(now - SECOND, now + SECOND);
        while self.is_active() && batch.room > 0 && due <= now {
            let change = Change {
                kind: ChangeKind::Insert,
                row: self.row(batch.now),
            };
            if let Err(error) =
                batch.push(source, &mut vec![change], batch.now, &mut self.watermark)
                && !batch.reject(BadRecord::new(&self.table, 0, self.next as i64, error))
            {
                break;
            }
            self.next += 1;
            due += SECOND / i128::from(self.options.rows_per_second);
        }
        self.due = Some(due);
        batch.room < room
    }

    fn deadline(&self) -> Option<i64> {
        self.due
            .filter(|_| self.is_active())
            .map(|due| (due / NANOS_PER_MILLI) as i64 + 1)
    }

    fn is_start_durable(&self) -> bool {
        true
    }

    fn wants_checkpoint(&self) -> bool {
        false
    }

    fn checkpoint_completed(&mut self, _: u64) {}
}
