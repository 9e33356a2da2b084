//! The plan of a script: a DAG of operations.
//!
//! - A stream is either insert-only or a retract stream, where each `-U` and `-D` repeats an earlier
//!   row. The exceptions are the input of `Normalize` and the output of `Materialize`.
//! - Keys, aggregate arguments and sort keys are plain columns. The keys of a join's two inputs
//!   have the same representation.
//! - Durations are milliseconds.

use serde::{Deserialize, Serialize};

use crate::connector::{KafkaSink, KafkaTable, Sink, SinkConnector, Source, SourceConnector};
use crate::error::Position;
use crate::expr::Expr;
use crate::function::AggregateFunction;
use crate::row_pattern::RowPattern;
use crate::time::Zone;
use crate::types::Field;

/// A checked script.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Every node comes after its inputs. A node can feed several nodes, or both inputs of one.
    pub nodes: Vec<Node>,
    /// The options, settings, hints and statements that have no effect.
    pub ignored: Vec<(Position, String)>,
}

/// One operation and its place in the plan.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// A unique name, such as `orders.source`, `totals.aggregate` or `totals.sink`. Compatible edits
    /// preserve it for sources, sinks and keyed nodes.
    pub id: String,
    /// A hash of `id` and of the layout and meaning of the state. [`compare`](crate::compare)
    /// decides which node of an edited script continues with that state.
    pub fingerprint: u64,
    /// What the node does.
    pub operation: Operation,
    /// The inputs: left, then right for a join.
    pub inputs: Vec<Input>,
    /// The output columns. For a sink, the columns that it receives.
    pub columns: Vec<Field>,
    /// Whether the output can contain changes other than inserts.
    pub updating: bool,
    /// Present if the node's windows and time columns are local times of a zone other than UTC.
    /// Watermarks and the clock are always instants.
    pub window_zone: Option<Zone>,
    /// The widths before each edit that added columns, oldest first. Stored rows may still have
    /// them. Added input columns and aggregate calls follow the earlier ones.
    pub earlier_widths: Vec<Widths>,
}

/// The numbers of columns of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Widths {
    /// Of each input.
    pub inputs: Vec<usize>,
    /// Of the output.
    pub output: usize,
}

/// An edge of the plan.
#[derive(Clone, Debug, PartialEq)]
pub struct Input {
    /// The index of the producer in [`Plan::nodes`].
    pub node: usize,
    /// The producer's columns by which rows are shuffled. Present for stateful operations and for
    /// sinks with a key. An empty key sends all rows to one key group.
    pub key: Option<Vec<usize>>,
    /// The state TTL from a `STATE_TTL` hint or `table.exec.state.ttl`, which overrides the
    /// resource's. Zero keeps state forever.
    pub state_ttl_ms: Option<i64>,
}

/// What a [`Node`] does.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Reads a table. A script has one such node per table.
    Source(Box<Source>),
    /// Writes a table. A script has one such node per table.
    Sink(Box<Sink>),
    /// Filters, then projects. Stateless.
    Calc(Calc),
    /// Forwards the rows of all inputs. Stateless.
    Union,
    /// Repeats a row for each element of an array, and appends the element. Stateless.
    Unnest {
        /// The array.
        column: usize,
        /// Whether a null or empty array gives one row with a null.
        outer: bool,
    },
    /// Repeats a row for each of its windows, and appends `window_start`, `window_end` and
    /// `window_time`. Stateless, except that sessions are keyed and emit their rows as they close.
    AssignWindows(Time, Window),
    /// Removes the last column, which is `+I`, `-U`, `+U` or `-D`, and makes it the change kind.
    /// Stateless.
    FromChangelog,
    /// The inverse of `FromChangelog`: emits only inserts. Stateless.
    ToChangelog,
    /// Turns upserts, and deletes that carry only the key, into a retract stream.
    Normalize,
    /// Turns a retract stream into upserts: the newest row of each key that was not retracted, or a
    /// `-D` once there is none.
    Materialize,
    /// `GROUP BY` with updates. Emits the key, then the calls.
    Aggregate(Vec<AggregateCall>),
    /// Emits the key, the calls, `window_start`, `window_end` and `window_time` when a window
    /// closes. The input may be updating.
    WindowAggregate(Windowing, Vec<AggregateCall>),
    /// Emits the left columns, then the right ones.
    Join(Join),
    /// Keeps one row per key of an insert-only input.
    Deduplicate {
        /// The order of the rows. Ties are in arrival order.
        time: Time,
        /// Whether the last row is kept instead of the first.
        keep_last: bool,
    },
    /// Keeps the first rows of each key.
    TopN(TopN),
    /// Emits the rows of an insert-only input in time order.
    Sort(RowOrder),
    /// Appends the result of each call over the row's frame.
    Over(RowOrder, Frame, Vec<AggregateCall>),
    /// Emits the key, the pattern's values and the time of each match in an insert-only input.
    Match(RowOrder, RowPattern),
}

/// The order of the rows of a key. Ties are in arrival order.
#[derive(Clone, Debug, PartialEq)]
pub struct RowOrder {
    /// The first criterion. Without it a row can arrive anywhere, which only `Over` supports.
    pub time: Option<Time>,
    /// The further criteria.
    pub keys: Vec<SortKey>,
}

/// The rows that an `OVER` aggregate covers. An absent length is `UNBOUNDED PRECEDING`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The current row, and this many before it.
    Rows(Option<i64>),
    /// The rows that tie with the current one, and those up to this many milliseconds earlier.
    Range(Option<i64>),
}

/// A filter and a projection, both over the input row.
#[derive(Clone, Debug, PartialEq)]
pub struct Calc {
    /// Rows pass if this is true.
    pub filter: Option<Expr>,
    /// The output columns.
    pub projection: Vec<Expr>,
}

/// The time of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Time {
    /// The timestamp in this input column. The watermark fires timers.
    Event(usize),
    /// The worker's clock when the row arrives. The clock fires timers.
    Processing,
}

/// The shape of windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Window {
    /// Hopping windows, or tumbling ones if `slide` equals `size`.
    Hop {
        /// The length, which need not be a multiple of `slide`.
        size: i64,
        /// The distance between two starts.
        slide: i64,
        /// Shifts the starts from the epoch. May be negative.
        offset: i64,
    },
    /// Windows that share a start and grow by `step`.
    Cumulate {
        /// The largest length, a multiple of `step`.
        size: i64,
        /// The distance between two ends.
        step: i64,
        /// Shifts the starts from the epoch. May be negative.
        offset: i64,
    },
    /// Sessions per key.
    Session {
        /// The inactivity that ends a session.
        gap: i64,
    },
}

/// How a window aggregate finds the windows of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Windowing {
    /// From the row's time.
    Assign(Time, Window),
    /// The row already carries one event-time window.
    Attached(WindowColumns),
}

/// The input columns that hold a row's event-time window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowColumns {
    /// `window_start`.
    pub start: usize,
    /// `window_end`.
    pub end: usize,
}

/// One aggregate of a `GROUP BY`. The node's column has the result type.
#[derive(Clone, Debug, PartialEq)]
pub struct AggregateCall {
    pub function: AggregateFunction,
    /// The input column. Absent for `COUNT(*)`.
    pub argument: Option<usize>,
    /// Whether equal values count once.
    pub distinct: bool,
    /// A boolean input column. Rows count only if it is true.
    pub filter: Option<usize>,
}

impl AggregateCall {
    /// Whether overlapping windows can combine its partial results.
    pub fn is_mergeable(&self, updating_input: bool) -> bool {
        use AggregateFunction::{Avg, Count, Max, Min, Sum};
        match self.function {
            Count | Sum | Avg => !self.distinct,
            Min | Max => !updating_input,
            _ => false,
        }
    }

    /// Whether this is a plain `COUNT(*)`, which the state of every group has.
    pub fn counts_rows(&self) -> bool {
        self.function == AggregateFunction::Count
            && self.argument.is_none()
            && self.filter.is_none()
    }

    /// Whether the state of `other`, a sum and a count, also gives the result of this call.
    pub fn follows_from(&self, other: &Self) -> bool {
        use AggregateFunction::{Avg, Count, Sum};
        matches!(
            (&self.function, &other.function),
            (Count | Sum | Avg, Sum | Avg)
        ) && (self.argument, self.distinct, self.filter)
            == (other.argument, other.distinct, other.filter)
    }
}

/// A join of two inputs on their keys.
#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    /// Which rows are emitted.
    pub kind: JoinKind,
    /// Which rows can meet, and how long they are kept.
    pub strategy: JoinStrategy,
    /// For each key column, whether null matches null.
    pub null_safe: Vec<bool>,
    /// A further condition over the left columns followed by the right ones.
    pub condition: Option<Expr>,
}

/// The SQL join types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// Matching pairs.
    Inner,
    /// Also left rows without a match.
    Left,
    /// Also right rows without a match.
    Right,
    /// Also rows of either input without a match.
    Full,
    /// Left rows with a match, without right columns. Only in regular and window joins.
    Semi,
    /// Left rows without a match, without right columns. Only in regular and window joins.
    Anti,
}

/// The streaming join algorithms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinStrategy {
    /// Keeps both inputs, which may be updating.
    Regular,
    /// Joins insert-only rows with `lower <= left time - right time <= upper`. The range may be
    /// empty.
    Interval {
        /// The time of the left and of the right input. Both are of the same variant.
        times: [Time; 2],
        /// The inclusive lower bound.
        lower: i64,
        /// The inclusive upper bound.
        upper: i64,
    },
    /// Joins the insert-only rows of equal windows when the window closes.
    Window([WindowColumns; 2]),
    /// Joins each left change with the version of the right row at its event time. Holds the time
    /// column of each input. Inner or left. Ignores `-U` on the right.
    Temporal([usize; 2]),
}

/// `ROW_NUMBER()` with an upper bound. Ties are in arrival order.
#[derive(Clone, Debug, PartialEq)]
pub struct TopN {
    /// The sort order.
    pub order: Vec<SortKey>,
    /// The number of rows per key, at least 1.
    pub limit: u64,
    /// Whether the row number, from 1, is appended as a `BIGINT`.
    pub emit_rank: bool,
    /// Ranks each window of an insert-only input separately, and emits it when it closes.
    pub window: Option<WindowColumns>,
    /// Reverses the order of ties, for window deduplication that keeps the last row.
    pub newest_first: bool,
}

/// One column of an `ORDER BY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortKey {
    /// The input column.
    pub column: usize,
    /// Whether larger values come first.
    pub descending: bool,
    /// Whether nulls come first, regardless of `descending`.
    pub nulls_first: bool,
}

impl Operation {
    /// The calls of a `GROUP BY`. They follow the key in the output.
    pub(crate) fn group_calls(&self) -> &[AggregateCall] {
        match self {
            Self::Aggregate(calls) | Self::WindowAggregate(_, calls) => calls,
            _ => &[],
        }
    }

    /// The last part of a node's ID, before its number.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Source(_) => "source",
            Self::Sink(_) => "sink",
            Self::Calc(_) => "calc",
            Self::Union => "union",
            Self::Unnest { .. } => "unnest",
            Self::AssignWindows(_, Window::Session { .. }) => "sessions",
            Self::AssignWindows(..) => "windows",
            Self::FromChangelog => "from-changelog",
            Self::ToChangelog => "to-changelog",
            Self::Normalize => "normalize",
            Self::Materialize => "materialize",
            Self::Aggregate(_) | Self::WindowAggregate(..) => "aggregate",
            Self::Join(join) => match join.strategy {
                JoinStrategy::Regular => "join",
                JoinStrategy::Interval { .. } => "interval-join",
                JoinStrategy::Window(_) => "window-join",
                JoinStrategy::Temporal(_) => "temporal-join",
            },
            Self::Deduplicate { .. } => "deduplicate",
            Self::TopN(_) => "top-n",
            Self::Sort(_) => "sort",
            Self::Over(..) => "over",
            Self::Match(..) => "match",
        }
    }
}

impl Plan {
    /// The Kafka tables that are read or written.
    pub fn kafka_tables(&self) -> Vec<&KafkaTable> {
        let tables = self.nodes.iter().filter_map(|node| match &node.operation {
            Operation::Source(source) if let SourceConnector::Kafka(kafka) = &source.connector => {
                Some(&kafka.table)
            }
            Operation::Sink(sink) if let SinkConnector::Kafka(kafka) = &sink.connector => {
                Some(&kafka.table)
            }
            _ => None,
        });
        tables.collect()
    }

    /// The sink whose brokers and transactions the job's late rows share: the first Kafka sink.
    /// `None` if there is none, or if no table has a watermark for a row to miss.
    pub fn late_row_sink(&self) -> Option<&KafkaSink> {
        self.sources().find(|(_, it)| it.watermark.is_some())?;
        self.sinks().find_map(|(_, sink)| match &sink.connector {
            SinkConnector::Kafka(kafka) => Some(&**kafka),
            _ => None,
        })
    }

    /// The tables that are read, with the indexes of their nodes.
    pub fn sources(&self) -> impl Iterator<Item = (usize, &Source)> {
        self.nodes
            .iter()
            .enumerate()
            .filter_map(|(index, node)| match &node.operation {
                Operation::Source(source) => Some((index, &**source)),
                _ => None,
            })
    }

    /// The tables that are written, with the indexes of their nodes.
    pub fn sinks(&self) -> impl Iterator<Item = (usize, &Sink)> {
        self.nodes
            .iter()
            .enumerate()
            .filter_map(|(index, node)| match &node.operation {
                Operation::Sink(sink) => Some((index, &**sink)),
                _ => None,
            })
    }
}

impl Node {
    /// The table after which the node is named.
    pub(crate) fn owner(&self) -> &str {
        self.id.rsplit_once('.').expect("an ID has two parts").0
    }

    /// The number of key columns of the first input.
    pub(crate) fn key_width(&self) -> usize {
        self.inputs[0].key.as_ref().map_or(0, Vec::len)
    }

    /// Whether the node is part of reading a table, which all `INSERT`s share.
    pub(crate) fn reads_table(&self) -> bool {
        matches!(
            self.operation,
            Operation::Source(_) | Operation::Normalize | Operation::FromChangelog
        )
    }

    /// Whether the node keeps keyed state. False for sources and sinks.
    pub fn is_stateful(&self) -> bool {
        !matches!(self.operation, Operation::Sink(_))
            && self.inputs.iter().any(|input| input.key.is_some())
    }

    /// How far the output watermark trails the smallest input watermark.
    pub fn watermark_delay_ms(&self) -> i64 {
        match self.operation {
            // An unmatched row is emitted once the watermark has passed its last possible match.
            Operation::Join(Join {
                kind,
                strategy:
                    JoinStrategy::Interval {
                        times: [Time::Event(_), _],
                        lower,
                        upper,
                    },
                ..
            }) => upper.max(-lower).max(0) + i64::from(kind != JoinKind::Inner),
            _ => 0,
        }
    }
}
