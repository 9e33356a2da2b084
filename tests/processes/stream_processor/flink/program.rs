//! Runs one of Flink's test programs on an in-memory cluster. Each table becomes a JSON topic.

use quorate_stream_processor_core::embedded::TestCluster;
use quorate_stream_sql::{KafkaTable, Mode, SqlError, compile_with};
use quorate_wire::stream_processor::{Job, JobPhase};
use serde_json::Value;

use super::rows::{final_rows, java_row, object};

/// Prefixes of settings that choose among Flink's implementations, and do not change the result.
const TUNING: [&str; 7] = [
    "table.optimizer.",
    "table.exec.mini-batch.",
    "table.exec.delta-join.",
    "table.exec.sink.upsert-materialize",
    "table.exec.sink.require-on-conflict",
    "state.backend.",
    "__table.",
];
/// The setting that makes Flink treat a changelog with a primary key as upserts.
const DUPLICATE_EVENTS: &str = "table.exec.source.cdc-events-duplicate";

/// What happens at the program's restore point.
#[derive(Clone, Copy, Debug)]
pub enum Disruption {
    Kill,
    Rescale,
}

#[derive(Debug, PartialEq)]
pub enum Outcome {
    Equal,
    Refused(SqlError),
    Different(String),
}

/// A program as `Extract.java` writes it.
pub struct Program<'a>(pub &'a Value);

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn texts(list: &Value) -> Vec<String> {
    items(list)
        .iter()
        .map(|item| text(item).to_owned())
        .collect()
}

fn append(test: &mut TestCluster, table: &KafkaTable, kind: &str, values: &[Value]) {
    let mut row = object(&table.value.fields, values);
    row["$kind"] = kind.into();
    let key = table.key.as_ref().map(|key| {
        let values: Vec<_> = key
            .columns
            .iter()
            .map(|column| values[*column].clone())
            .collect();
        object(&key.fields, &values).to_string().into_bytes()
    });
    let value = (!table.upsert || kind.starts_with('+')).then(|| row.to_string().into_bytes());
    test.kafka
        .append(&table.topics[0], 0, key.as_deref(), value.as_deref(), 0);
}

impl Program<'_> {
    fn create_table(&self, table: &Value, extra_options: &str) -> String {
        // The test connector's metadata arrives in the rows, as physical columns do.
        let schema = texts(&table["schema"]).join(", ").replace(" METADATA", "");
        let is_sink = table.get("expected").is_some();
        // Some programs contradict their declared changelog mode, so their rows count too.
        let declared = table["options"]["changelog-mode"].as_str().unwrap_or("I");
        let has = |kind| {
            ["before", "after"]
                .iter()
                .flat_map(|phase| items(&table[phase]))
                .any(|change| text(&change[0]) == kind)
        };
        let updates = is_sink || declared != "I" || has("+U") || has("-D");
        let upserts = is_sink
            || declared != "I" && !declared.contains("UB")
            || has("+U") && !has("-U")
            || self.0["config"].get(DUPLICATE_EVENTS).is_some();
        let connector = if upserts && schema.to_uppercase().contains("PRIMARY KEY") {
            "'upsert-kafka', 'key.format' = 'json'".to_owned()
        } else {
            format!("'kafka', 'changelog' = '{updates}'")
        };
        let name = text(&table["name"]);
        format!(
            "CREATE TABLE `{name}` ({schema}) WITH ('connector' = {connector}, 'topic' = '{name}', 'value.format' = 'json', 'scan.watermark.emit.strategy' = 'on-event'{extra_options});\n"
        )
    }

    fn tables(&self) -> impl Iterator<Item = &Value> {
        items(&self.0["sources"])
            .iter()
            .chain(items(&self.0["sinks"]))
    }

    fn script(&self, extra_options: &str) -> String {
        let mut script = String::new();
        for (key, value) in self.0["config"].as_object().expect("a map") {
            if key != DUPLICATE_EVENTS && !TUNING.iter().any(|prefix| key.starts_with(prefix)) {
                script += &format!("SET '{key}' = '{}';\n", text(value));
            }
        }
        script.extend(
            self.tables()
                .map(|table| self.create_table(table, extra_options)),
        );
        script + &texts(&self.0["statements"]).join(";\n")
    }

    /// The record layout of a table, with all of its columns.
    fn layout(&self, table: &Value) -> KafkaTable {
        let script = format!(
            "{} SELECT * FROM `{}`",
            self.create_table(table, ""),
            text(&table["name"])
        );
        compile_with(&script, Mode::Test)
            .expect("the table is valid")
            .kafka_tables()[0]
            .clone()
    }

    /// Feeds one row of each source at a time, so that it is certain which rows are late.
    fn produce(&self, test: &mut TestCluster, phase: &str) {
        let sources: Vec<_> = items(&self.0["sources"])
            .iter()
            .map(|source| (self.layout(source), items(&source[phase])))
            .collect();
        test.settle();
        test.run_for(300);
        for index in 0..sources
            .iter()
            .map(|(_, changes)| changes.len())
            .max()
            .unwrap_or(0)
        {
            for (table, changes) in &sources {
                if let Some(change) = changes.get(index) {
                    append(test, table, text(&change[0]), items(&change[1]));
                }
            }
            test.run_for(30);
        }
    }

    fn mentions(&self, words: &[&str]) -> bool {
        items(&self.0["statements"])
            .iter()
            .any(|sql| words.iter().any(|word| text(sql).contains(word)))
    }

    pub fn run(&self, disruption: Disruption) -> Outcome {
        let sql = self.script("");
        if let Err(error) = compile_with(&sql, Mode::Test) {
            return Outcome::Refused(error);
        }
        let mut test = TestCluster::new(
            Job {
                generation: 1,
                replicas: 2,
                sql,
                ..Job::default()
            },
            Mode::Test,
        );
        self.tables()
            .for_each(|table| test.kafka.create_topic(text(&table["name"]), 1));
        self.produce(&mut test, "before");
        test.checkpoint();
        match disruption {
            Disruption::Kill => test.restart(1),
            Disruption::Rescale => test.scale(3),
        }
        if self.mentions(&["proctime", "proc_time", "STATE_TTL"]) {
            // Flink restores a savepoint from its repository, whose timers are long overdue. The
            // next rows arrive at the start of a window.
            test.run_for(20_000 - test.now.unix_ms.unsigned_abs() % 10_000);
        }
        self.produce(&mut test, "after");
        test.checkpoint();
        if self.mentions(&["DESCRIPTOR(proc_time)"]) {
            // Flink's source stays open in these programs, and it expects only the next window.
            let published = |test: &TestCluster| {
                test.kafka
                    .read_committed(text(&self.0["sinks"][0]["name"]))
                    .len()
            };
            let before = published(&test);
            test.run_until(|test| published(test) > before);
        } else {
            // Flink's source ends here, which closes all windows.
            test.edit(|job| job.sql = self.script(", 'scan.bounded.mode' = 'latest-offset'"));
            test.run_until(|test| {
                matches!(
                    test.cluster.status().phase,
                    JobPhase::Finished | JobPhase::Paused | JobPhase::Stopped
                )
            });
        }
        if let Some(problem) = test.cluster.status().problems.first() {
            return Outcome::Different(format!("{problem:?}"));
        }
        items(&self.0["sinks"])
            .iter()
            .find_map(|sink| self.difference(&test, sink))
            .map_or(Outcome::Equal, Outcome::Different)
    }

    fn difference(&self, test: &TestCluster, sink: &Value) -> Option<String> {
        let mut table = self.layout(sink);
        table.value.fields.retain(|field| field.name != "$kind");
        // Flink's test sink prints metadata last, in the order of this option.
        let metadata = sink["options"]["writable-metadata"].as_str().unwrap_or("");
        table.value.fields.sort_by_key(|field| {
            metadata
                .split([',', ':'])
                .position(|name| name == field.name)
        });
        let mut changes = Vec::new();
        for record in test.kafka.read_committed(&table.topics[0]) {
            let upsert = if record.value.is_some() { "+U" } else { "-D" };
            let row: Value =
                serde_json::from_slice(&record.value.or(record.key).expect("a key or a value"))
                    .expect("JSON");
            changes.push(format!(
                "{}{}",
                row["$kind"].as_str().unwrap_or(upsert),
                java_row(&table.value.fields, &row)
            ));
        }
        let key = table.key.as_ref().map(|key| key.columns.as_slice());
        let (ours, flinks) = (
            final_rows(&changes, key),
            final_rows(&texts(&sink["expected"]), key),
        );
        let surplus = |rows: &[String], others: &[String]| {
            let count =
                |rows: &[String], row: &String| rows.iter().filter(|other| *other == row).count();
            Vec::from_iter(
                rows.iter()
                    .filter(|row| count(rows, row) > count(others, row))
                    .cloned(),
            )
        };
        (ours != flinks).then(|| {
            format!(
                "extra {:?}, missing {:?}",
                surplus(&ours, &flinks),
                surplus(&flinks, &ours)
            )
        })
    }
}
