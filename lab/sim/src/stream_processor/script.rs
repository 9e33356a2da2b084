//! The script of a run: a few of the queries, and the options of their tables.

use fastrand::Rng;

use super::input::{CHANGES, DISORDER_MS, EVENTS, VERSIONS};
use super::queries::Query;

/// What compatible edits add to the script, and remove again.
pub const EXTRA_INSERT: &str = "
CREATE TABLE latest (k BIGINT, id BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO latest SELECT k, MAX(id) FROM events GROUP BY k;
";
pub const CONSUMER_GROUP: &str = "job";

/// Where the job starts to read.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Start {
    Earliest,
    /// At the latest offset. New events follow once the job reports that it runs.
    Latest,
    /// The same, and the topic is created only then.
    BeforeTopic,
}

#[derive(Clone, Debug)]
pub struct Script {
    pub queries: Vec<Query>,
    /// The size of windows, gaps and intervals.
    pub size_ms: i64,
    pub start: Start,
    /// Whether the topic has one more partition, which stays empty.
    pub has_idle_partition: bool,
    pub has_keyed_sinks: bool,
    commits_offsets: bool,
}

impl Script {
    pub fn draw(rng: &mut Rng) -> Self {
        // Only a tumbling window on its own gets late events.
        let mut queries = Vec::from_iter((rng.u8(..10) == 0).then_some(Query::Tumble));
        while queries.is_empty() {
            for choices in [
                &[Query::Projection, Query::Count][..],
                &Query::AGGREGATES,
                &Query::JOINS,
            ] {
                queries.extend(rng.choice(choices).copied().filter(|_| rng.bool()));
            }
        }
        if rng.u8(..6) == 0 {
            queries.push(Query::Changes);
        }
        queries.push(Query::DeadLetters);
        let start = match rng.u8(..8) {
            0 => Start::Latest,
            1 => Start::BeforeTopic,
            _ => Start::Earliest,
        };
        let uses_event_time = queries.iter().any(|it| it.uses_event_time());
        Self {
            queries,
            size_ms: 10 << rng.u32(..5),
            start,
            has_idle_partition: uses_event_time && start == Start::Earliest && rng.u8(..6) == 0,
            has_keyed_sinks: rng.bool(),
            commits_offsets: rng.u8(..4) == 0,
        }
    }

    pub fn event_time_queries(&self) -> impl Iterator<Item = Query> {
        self.queries
            .iter()
            .copied()
            .filter(|it| it.uses_event_time())
    }

    /// With `has_prefix`, the sinks have other transactional IDs.
    pub fn sql(&self, has_prefix: bool) -> String {
        let append = "'connector' = 'kafka', 'format' = 'json'";
        let upsert = "'connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json'";
        let key = "PRIMARY KEY (k) NOT ENFORCED";
        let columns = format!(
            "id BIGINT, k BIGINT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
             WATERMARK FOR ts AS ts - INTERVAL '0.{DISORDER_MS:03}' SECOND"
        );
        let source = options(&[
            (true, "topic", EVENTS),
            (
                self.start == Start::Earliest,
                "scan.startup.mode",
                "earliest-offset",
            ),
            (
                self.start != Start::Earliest,
                "scan.startup.mode",
                "latest-offset",
            ),
            (
                self.has_idle_partition,
                "scan.watermark.idle-timeout",
                "150 ms",
            ),
            (self.commits_offsets, "properties.group.id", CONSUMER_GROUP),
        ]);
        let mut tables = format!("CREATE TABLE events ({columns}) WITH ({append}{source});\n");
        if self.queries.contains(&Query::TemporalJoin) {
            tables += &format!(
                "CREATE TABLE versions ({columns}, {key}) WITH ({upsert}, 'topic' = '{VERSIONS}');\n"
            );
        }
        if self.queries.contains(&Query::Changes) {
            tables += &format!(
                "CREATE TABLE changes (id BIGINT, k BIGINT, tag STRING, {key}) WITH ('connector' = 'kafka',
                 'format' = 'debezium-json', 'topic' = '{CHANGES}', 'scan.startup.mode' = 'earliest-offset');\n"
            );
        }
        let mut inserts = String::new();
        for query in &self.queries {
            let Some(select) = query.sql(self.size_ms) else {
                continue;
            };
            let topic = query.topic();
            let is_keyed = self.has_keyed_sinks && !query.has_primary_key();
            let sink = options(&[
                (true, "topic", topic.as_str()),
                (is_keyed, "key.format", "json"),
                (is_keyed, "key.fields", "k"),
                (has_prefix, "sink.transactional-id-prefix", "edited"),
            ]);
            let table = format!("CREATE TABLE {topic} (k BIGINT, a BIGINT, b BIGINT");
            tables += &if query.has_primary_key() {
                format!("{table}, {key}) WITH ({upsert}{sink});\n")
            } else {
                format!("{table}) WITH ({append}{sink});\n")
            };
            inserts += &format!("INSERT INTO {topic} {select};\n");
        }
        tables + &inserts
    }
}

/// The options that are set, each behind a comma.
fn options(all: &[(bool, &str, &str)]) -> String {
    let set = all.iter().filter(|(is_set, ..)| *is_set);
    set.fold(String::new(), |text, (_, name, value)| {
        format!("{text}, '{name}' = '{value}'")
    })
}
