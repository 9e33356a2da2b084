//! The queries of which a script consists, in SQL and as batch computations over a prefix of the
//! input. Each writes rows of three numbers to its own topic.

use std::collections::BTreeMap;

use super::changes;
use super::input::{CHANGES, Class, Prefix, Record, VERSIONS};

/// The columns `k`, `a` and `b`.
pub type Row = [i64; 3];

/// Where a row belongs in its output partition. Within one `stream`, `position` never falls.
#[derive(Clone, Copy, Default)]
pub struct Order {
    pub stream: i32,
    pub position: i64,
}

pub type Results = BTreeMap<Row, Order>;

/// The right input of a join has every so many events. A regular join takes only the first few.
const JOINED_EVERY: i64 = 4;
const MAX_JOINED_ID: i64 = 24;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Query {
    Projection,
    /// A running count, of which every update is checked.
    Count,
    Tumble,
    /// A window over the results of another.
    Rollup,
    Session,
    RegularJoin,
    IntervalJoin,
    OuterIntervalJoin,
    WindowJoin,
    TemporalJoin,
    /// Two aggregates in a row, which retract rows and delete keys.
    Histogram,
    /// An aggregate over an outer join, which retracts its unmatched rows.
    OuterJoin,
    /// An aggregate over a table of Debezium's events.
    Changes,
    /// Not a part of the script: `[0, id, 0]` if late, `[1, partition, offset]` if undecodable.
    DeadLetters,
}

impl Query {
    pub const JOINS: [Self; 6] = [
        Self::RegularJoin,
        Self::IntervalJoin,
        Self::OuterIntervalJoin,
        Self::WindowJoin,
        Self::TemporalJoin,
        Self::OuterJoin,
    ];
    pub const AGGREGATES: [Self; 4] = [Self::Tumble, Self::Rollup, Self::Session, Self::Histogram];

    pub fn topic(self) -> String {
        format!("out_{self:?}").to_lowercase()
    }

    /// Whether it writes upserts by `k`.
    pub fn has_primary_key(self) -> bool {
        self.is_table() || self == Self::Count
    }

    /// Whether only its final table is known, because its updates depend on the order of arrival.
    pub fn is_table(self) -> bool {
        matches!(self, Self::Histogram | Self::OuterJoin | Self::Changes)
    }

    /// The topic that it reads besides the events, if it reads one.
    pub fn second_topic(self) -> Option<&'static str> {
        match self {
            Self::TemporalJoin => Some(VERSIONS),
            Self::Changes => Some(CHANGES),
            _ => None,
        }
    }

    pub fn uses_event_time(self) -> bool {
        !self.has_primary_key()
            && !matches!(
                self,
                Self::Projection | Self::RegularJoin | Self::DeadLetters
            )
    }

    /// The `SELECT`. `size_ms` is the size of windows, gaps and intervals.
    pub fn sql(self, size_ms: i64) -> Option<String> {
        let size = format!("INTERVAL '0.{size_ms:03}' SECOND");
        let tumble = format!("TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), {size}))");
        // IDs are unique, so this changes only what a window stores, and makes closing it pause.
        let distinct = if size_ms > 40 { "DISTINCT" } else { "" };
        let sums = format!("k, MIN(ms) AS ms, SUM({distinct} id) AS total");
        let by_window = "GROUP BY k, window_start, window_end";
        let pairs = "SELECT l.k, l.id, COALESCE(r.id, 0) FROM";
        let is_joined = format!("MOD(id, {JOINED_EVERY}) = 0");
        let regular = format!(
            "JOIN (SELECT * FROM events WHERE {is_joined} AND id <= {MAX_JOINED_ID}) r ON l.k = r.k"
        );
        let interval = format!(
            "JOIN (SELECT * FROM events WHERE {is_joined}) r
             ON l.k = r.k AND r.ts BETWEEN l.ts - {size} AND l.ts + {size}"
        );
        Some(match self {
            Self::Projection => "SELECT k, id, ms FROM events".into(),
            Self::Count => "SELECT k, COUNT(*), k FROM events GROUP BY k".into(),
            Self::Tumble => format!("SELECT {sums} FROM {tumble} {by_window}"),
            Self::Rollup => format!(
                "SELECT COUNT(*), MIN(ms), SUM(total)
                 FROM (SELECT {sums}, window_time AS ts FROM {tumble} {by_window}, window_time)
                 GROUP BY TUMBLE(ts, {size})"
            ),
            Self::Session => format!("SELECT {sums} FROM events GROUP BY k, SESSION(ts, {size})"),
            Self::RegularJoin => format!("{pairs} events l {regular}"),
            Self::IntervalJoin => format!("{pairs} events l {interval}"),
            Self::OuterIntervalJoin => format!("{pairs} events l LEFT {interval}"),
            Self::WindowJoin => format!(
                "{pairs} (SELECT * FROM {tumble}) l
                 LEFT JOIN (SELECT * FROM {tumble} WHERE {is_joined}) r
                 ON l.k = r.k AND l.window_start = r.window_start AND l.window_end = r.window_end"
            ),
            Self::TemporalJoin => format!(
                "{pairs} events l LEFT JOIN versions FOR SYSTEM_TIME AS OF l.ts AS r ON l.k = r.k"
            ),
            Self::Histogram => "SELECT n, COUNT(*), SUM(total)
                 FROM (SELECT COUNT(*) AS n, SUM(id) AS total FROM events GROUP BY k) GROUP BY n"
                .into(),
            Self::OuterJoin => {
                format!(
                    "SELECT l.k, COUNT(*), COUNT(r.id) FROM events l LEFT {regular} GROUP BY l.k"
                )
            }
            Self::Changes => {
                "SELECT CAST(tag AS BIGINT), COUNT(*), SUM(id) FROM changes GROUP BY tag".into()
            }
            Self::DeadLetters => return None,
        })
    }

    /// The rows that follow from this input, whatever comes after it, or else the table.
    pub fn results(self, events: &Prefix, second: &Prefix, size_ms: i64) -> Results {
        let rows = events.records.iter().filter(|it| it.is_row());
        match self {
            Self::Projection => rows
                .map(|it| {
                    (
                        [it.key, it.id, it.ms],
                        Order {
                            stream: it.partition,
                            position: it.id,
                        },
                    )
                })
                .collect(),
            Self::Count => {
                let mut results = Results::new();
                for [key, count, _] in count_and_sum(rows.map(|it| (it.key, 0))).into_keys() {
                    let stream = key as i32;
                    results.extend(
                        (1..=count)
                            .map(|position| ([key, position, key], Order { stream, position })),
                    );
                }
                results
            }
            Self::Tumble | Self::Session => self.windows(events, size_ms),
            Self::Rollup => {
                let mut windows = BTreeMap::new();
                for ([_, ms, total], order) in Self::Tumble.windows(events, size_ms) {
                    let row = windows.entry(order.position).or_insert([0, ms, 0]);
                    *row = [row[0] + 1, row[1].min(ms), row[2] + total];
                }
                windows
                    .into_iter()
                    .map(|(time, row)| (row, at(time)))
                    .collect()
            }
            Self::RegularJoin | Self::IntervalJoin | Self::OuterIntervalJoin | Self::WindowJoin => {
                self.join(events, size_ms)
            }
            Self::TemporalJoin => rows
                .filter(|it| it.ms <= events.watermark.min(second.watermark))
                .map(|left| {
                    let mut newest_first = second.records.iter().rev();
                    let version = newest_first.find(|it| it.key == left.key && it.ms <= left.ms);
                    (
                        [left.key, left.id, version.map_or(0, |it| it.id)],
                        at(left.ms),
                    )
                })
                .collect(),
            Self::Histogram => {
                let by_key = count_and_sum(rows.map(|it| (it.key, it.id)));
                count_and_sum(by_key.into_keys().map(|[_, count, total]| (count, total)))
            }
            Self::OuterJoin => {
                let pairs = self.join(events, size_ms).into_keys();
                count_and_sum(pairs.map(|[key, _, right]| (key, i64::from(right > 0))))
            }
            Self::Changes => count_and_sum(changes::table(&second.records).into_values()),
            Self::DeadLetters => {
                let letters = events.records.iter().filter_map(|it| match it.class {
                    Class::Late => Some([0, it.id, 0]),
                    Class::Undecodable => Some([1, it.partition.into(), it.offset]),
                    _ => None,
                });
                letters.map(|row| (row, Order::default())).collect()
            }
        }
    }

    fn windows(self, events: &Prefix, size_ms: i64) -> Results {
        let mut by_key = BTreeMap::<i64, Vec<(Row, Order)>>::new();
        for event in events.records.iter().filter(|it| it.class == Class::OnTime) {
            let windows = by_key.entry(event.key).or_default();
            let is_session = self == Self::Session;
            // Sessions that touch are merged.
            let open =
                windows.pop_if(|(_, last)| event.ms <= last.position + i64::from(is_session));
            let [key, first, total] = open.map_or([event.key, event.ms, 0], |(row, _)| row);
            let last = if is_session {
                event.ms + size_ms - 1
            } else {
                last_of_window(event, size_ms)
            };
            windows.push(([key, first, total + event.id], at(last)));
        }
        let windows = by_key.into_values().flatten();
        windows
            .filter(|(_, last)| last.position <= events.watermark)
            .collect()
    }

    fn join(self, events: &Prefix, size_ms: i64) -> Results {
        let rows = || events.records.iter().filter(|it| it.is_row());
        let joined: Vec<_> = rows().filter(|it| it.id % JOINED_EVERY == 0).collect();
        let mut results = Results::new();
        for left in rows() {
            let last = last_of_window(left, size_ms);
            // The other joins leave their order while their work is paused.
            let (order, emits_unmatched) = match self {
                Self::WindowJoin if last > events.watermark => continue,
                Self::WindowJoin => (at(last), true),
                Self::OuterIntervalJoin => (Order::default(), left.ms + size_ms < events.watermark),
                _ => (Order::default(), self == Self::OuterJoin),
            };
            let of_key = joined.iter().filter(|right| right.key == left.key);
            let matches = of_key.filter(|right| match self {
                Self::RegularJoin | Self::OuterJoin => right.id <= MAX_JOINED_ID,
                Self::WindowJoin => last_of_window(right, size_ms) == last,
                _ => (left.ms - right.ms).abs() <= size_ms,
            });
            let before = results.len();
            results.extend(matches.map(|right| ([left.key, left.id, right.id], order)));
            if emits_unmatched && results.len() == before {
                results.insert([left.key, left.id, 0], order);
            }
        }
        results
    }
}

fn at(position: i64) -> Order {
    Order {
        stream: 0,
        position,
    }
}

fn last_of_window(event: &Record, size_ms: i64) -> i64 {
    (event.ms / size_ms + 1) * size_ms - 1
}

/// Groups values by their keys.
fn count_and_sum(pairs: impl Iterator<Item = (i64, i64)>) -> Results {
    let mut groups = BTreeMap::new();
    for (key, value) in pairs {
        let row = groups.entry(key).or_insert([key, 0, 0]);
        *row = [key, row[1] + 1, row[2] + value];
    }
    groups
        .into_values()
        .map(|row| (row, Order::default()))
        .collect()
}
