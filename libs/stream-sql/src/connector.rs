//! Sources and sinks: the checked `WITH` options of the tables.

use crate::error::Position;
use crate::expr::Expr;
use crate::types::Field;

/// A day, which exceeds the offset of any local time that is read as UTC.
const DEFAULT_MAX_FUTURE_MS: i64 = 86_400_000;

/// A table that is read. Its node has only the physical and metadata columns that the script uses.
#[derive(Clone, Debug, PartialEq)]
pub struct Source {
    /// The table's name.
    pub table: String,
    /// Where rows come from.
    pub connector: SourceConnector,
    /// A timestamp over the node's columns. A partition's watermark is its largest value so far.
    pub watermark: Option<Expr>,
    /// The event time over the node's columns. Present exactly if `watermark` is.
    pub event_time: Option<Expr>,
    /// Whether the watermark is emitted after every record instead of every batch.
    pub watermark_on_event: bool,
    /// How long a partition without a backlog may be silent until the watermark ignores it.
    pub idle_timeout_ms: Option<i64>,
    /// `scan.watermark.max-future`, if the table sets it. See [`Self::future_limit_ms`].
    pub max_future_ms: Option<i64>,
}

impl Source {
    /// How far a record's time may be ahead of the clock. A later record is undecodable. Generated
    /// rows have no wrong dates, and so no default limit.
    pub fn future_limit_ms(&self) -> Option<i64> {
        let is_kafka = matches!(self.connector, SourceConnector::Kafka(_));
        self.max_future_ms
            .or(is_kafka.then_some(DEFAULT_MAX_FUTURE_MS))
    }
}

/// The connectors that can be read.
#[derive(Clone, Debug, PartialEq)]
pub enum SourceConnector {
    /// `kafka` or `upsert-kafka`.
    Kafka(Box<KafkaSource>),
    /// `datagen`.
    Datagen(Datagen),
}

/// A table that is written. Its node has the physical and the writable metadata columns.
#[derive(Clone, Debug, PartialEq)]
pub struct Sink {
    /// The table's name.
    pub table: String,
    /// Where rows go.
    pub connector: SinkConnector,
}

/// The connectors that can be written.
#[derive(Clone, Debug, PartialEq)]
pub enum SinkConnector {
    /// `kafka` or `upsert-kafka`.
    Kafka(Box<KafkaSink>),
    /// `print`, or a bare `SELECT`. Only in interactive scripts.
    Print,
    /// `blackhole`: discards its rows.
    Blackhole,
}

/// What Kafka sources and sinks share.
#[derive(Clone, Debug, PartialEq)]
pub struct KafkaTable {
    /// Where the table is declared.
    pub position: Position,
    /// The topics. A sink has exactly one.
    pub topics: Vec<String>,
    /// `host:port` of each bootstrap server. Empty means the resource's default brokers.
    pub bootstrap_servers: Vec<String>,
    /// Whether this is `upsert-kafka`. A source emits `+U`, or `-D` for a tombstone. A sink skips
    /// `-U`, and writes a tombstone for `-D`.
    pub upsert: bool,
    /// Present if each value is a change event, whose `before` and `after` have the value's fields.
    pub debezium: Option<Debezium>,
    /// The record's key.
    pub key: Option<Encoding>,
    /// The record's value. It takes precedence for a column that is also in the key.
    pub value: Encoding,
    /// The node's columns that hold metadata.
    pub metadata: Vec<(usize, Metadata)>,
}

/// The envelope of `debezium-json` and `debezium-avro-confluent`.
#[derive(Clone, Debug, PartialEq)]
pub struct Debezium {
    /// `schema-include`: every event is in the field `payload`. Without it, an event may be too.
    pub has_schema: bool,
    /// `ignore-truncates`: the table keeps its rows when the database's table is truncated.
    pub ignores_truncates: bool,
    /// `ignore-dropped-columns`: a column that has left the events' schema is null.
    pub ignores_dropped_columns: bool,
    /// `whole-rows-without-repeats`: the table may be read without a primary key.
    pub has_whole_rows_without_repeats: bool,
    /// The key columns of a source. With them it emits upserts, and without them retractions.
    pub primary_key: Vec<usize>,
    /// `unavailable.value.placeholder`: what an event has instead of an unchanged large value.
    pub placeholder: Vec<u8>,
    /// The columns that a source with a primary key stores, although the script does not use them.
    pub unused_columns: Vec<usize>,
}

/// The layout of a record's key or value.
#[derive(Clone, Debug, PartialEq)]
pub struct Encoding {
    pub format: Format,
    /// The fields, by their names in the record. A source lists only those that are used.
    pub fields: Vec<Field>,
    /// The node's column for each field.
    pub columns: Vec<usize>,
}

/// A serialization format.
#[derive(Clone, Debug, PartialEq)]
pub enum Format {
    /// `json`.
    Json(JsonOptions),
    /// `avro-confluent`.
    Avro(AvroOptions),
    /// `avro`, with all fields of a record. They define its schema.
    PlainAvro(Vec<Field>),
    /// `csv`.
    Csv(CsvOptions),
    /// `raw`: at most one field.
    Raw { little_endian: bool },
}

/// The `csv.*` options.
#[derive(Clone, Debug, PartialEq)]
pub struct CsvOptions {
    /// All fields of a record, in order.
    pub names: Vec<String>,
    pub delimiter: char,
    /// Separates the parts of an array or row.
    pub element_delimiter: char,
    pub quote: Option<char>,
    pub escape: Option<char>,
    pub null_literal: Option<String>,
    /// Whether a record that starts with `#` is skipped.
    pub allow_comments: bool,
    /// As for JSON.
    pub ignore_parse_errors: bool,
}

/// The `json.*` options.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JsonOptions {
    /// Whether `timestamp-format.standard` is `ISO-8601` instead of `SQL`.
    pub iso_8601: bool,
    /// `fail-on-missing-field`.
    pub fail_on_missing_field: bool,
    /// `ignore-parse-errors`: a malformed field is null, and an undecodable record is skipped.
    pub ignore_parse_errors: bool,
    /// `encode.ignore-null-fields`.
    pub ignore_null_fields: bool,
    /// A text that a `BYTES` field can have as it is, instead of Base64: Debezium's placeholder.
    pub unencoded_bytes: Option<String>,
}

/// The `avro-confluent.*` options.
#[derive(Clone, Debug, PartialEq)]
pub struct AvroOptions {
    /// The schema registry. Absent means the resource's default registry.
    pub url: Option<String>,
    /// The subject under which a sink registers its schema.
    pub subject: String,
    /// `schema`, which gives a source the aliases and defaults of its fields.
    pub reader_schema: Option<String>,
}

/// A metadata column. The node's column has exactly the type named here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metadata {
    /// `STRING`, read-only.
    Topic,
    /// `INT`, read-only.
    Partition,
    /// `BIGINT`, read-only.
    Offset,
    /// `TIMESTAMP_LTZ(3)`.
    Timestamp,
    /// `MAP<STRING, BYTES>`.
    Headers,
    /// A field of a Debezium event, read-only. `ts_ms` is a `TIMESTAMP_LTZ(3)`, others a `STRING`.
    Envelope(&'static str),
    /// The same for a field of the event's `source`.
    Origin(&'static str),
    /// All fields of the event's `source`, as a read-only `MAP<STRING, STRING>`.
    OriginProperties,
}

/// A Kafka table that is read.
#[derive(Clone, Debug, PartialEq)]
pub struct KafkaSource {
    /// The topics and formats.
    pub table: KafkaTable,
    /// Where a partition starts if no checkpoint has its offset.
    pub startup: Startup,
    /// Whether reading ends at the offsets that were the latest when the job started.
    pub bounded: bool,
    /// The consumer group to which the offsets of completed checkpoints are committed.
    pub group_id: Option<String>,
    /// Whether `properties.isolation.level` is `read_committed`, the default.
    pub read_committed: bool,
}

/// `scan.startup.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Startup {
    /// `earliest-offset`.
    Earliest,
    /// `latest-offset`.
    Latest,
    /// `timestamp`, in milliseconds since the epoch.
    Timestamp(i64),
    /// `group-offsets`.
    GroupOffsets {
        /// Whether a partition without a committed offset starts at its end instead of its start.
        or_latest: bool,
    },
}

/// A Kafka table that is written.
#[derive(Clone, Debug, PartialEq)]
pub struct KafkaSink {
    /// The topic and formats.
    pub table: KafkaTable,
    /// Whether all records go to partition 0.
    pub is_fixed: bool,
    /// `sink.delivery-guarantee`, which overrides the resource's guarantee.
    pub exactly_once: Option<bool>,
    /// `sink.transactional-id-prefix`.
    pub transactional_id_prefix: Option<String>,
    /// `properties.transaction.timeout.ms`.
    pub transaction_timeout_ms: Option<i32>,
}

/// A table of generated rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Datagen {
    /// The rate of the whole table, at least 1.
    pub rows_per_second: u64,
    /// The smaller of `number-of-rows` and the length of the shortest sequence.
    pub rows: Option<u64>,
    /// One generator for each column of the node.
    pub generators: Vec<Generator>,
}

/// Generates one column. The planner casts the result to the declared type.
#[derive(Clone, Debug, PartialEq)]
pub enum Generator {
    /// A `BIGINT`: this start plus the row's index.
    Sequence(i64),
    /// A random `BIGINT` in this inclusive range.
    Int(i64, i64),
    /// A random `DOUBLE` in this range.
    Double(f64, f64),
    /// A `STRING` of this many random hexadecimal digits.
    String(usize),
    /// A `TIMESTAMP_LTZ(3)`: the current time minus at most this many milliseconds.
    Timestamp(i64),
}
