//! Runs a plan in memory, and checks the change stream of every node. All work pauses as often as
//! it can, and continues from the state alone.

use std::collections::BTreeMap;

use quorate_stream_sql::{DataType, Field, Mode, Operation, Plan, Row, Value, compile_with};

use crate::{
    Change, ChangeKind, Context, MemoryState, Operator, Output, Rejection, Timers, cast,
    key_group_of,
};

const GROUPS: u32 = 2;
const COLUMNS: [&str; 5] = ["k", "v", "s", "d", "ts"];

/// `k`, `v`, `s`, `d` and `ts`.
pub type Record = [Value; 5];

struct Task {
    operator: Operator,
    groups: [(MemoryState, Timers); GROUPS as usize],
    watermark: i64,
    /// The most entries that one call has deleted.
    max_deleted: usize,
    /// The table that the output describes.
    table: BTreeMap<Row, usize>,
}

pub struct Job {
    plan: Plan,
    tasks: Vec<Task>,
    watermarks: BTreeMap<String, i64>,
    written: Vec<Change>,
    pub now: i64,
    pub rejected: Vec<Rejection>,
}

impl Job {
    /// The statement can read the tables `a` and `b` and the upserts `u`, and write `upserts`.
    pub fn new(statement: &str) -> Self {
        let columns = "k BIGINT, v BIGINT, s STRING, d DECIMAL(20, 2)";
        let times = "ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR ts AS ts";
        let append = "WITH ('connector' = 'kafka', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset'";
        let upsert = "PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json'";
        let script = format!(
            "CREATE TABLE a ({columns}, {times}) {append}, 'topic' = 'a');
             CREATE TABLE b ({columns}, {times}) {append}, 'topic' = 'b');
             CREATE TABLE u ({columns}, {times}, {upsert}, 'topic' = 'u');
             CREATE TABLE upserts ({columns}, {upsert}, 'topic' = 'upserts');\n{statement}"
        );
        Self::of_script(&script)
    }

    pub fn of_script(script: &str) -> Self {
        let plan = compile_with(script, Mode::Interactive)
            .unwrap_or_else(|error| panic!("{error}\n{script}"));
        let task = |index| Task {
            operator: Operator::new(&plan, index, None),
            groups: Default::default(),
            watermark: i64::MIN,
            max_deleted: 0,
            table: BTreeMap::new(),
        };
        Self {
            tasks: (0..plan.nodes.len()).map(task).collect(),
            plan,
            watermarks: BTreeMap::new(),
            written: Vec::new(),
            now: 0,
            rejected: Vec::new(),
        }
    }

    /// Forgets everything but the state, as a restore does.
    pub fn restart(&mut self, ttl: Option<i64>) {
        self.watermarks.clear();
        for (index, task) in self.tasks.iter_mut().enumerate() {
            task.operator = Operator::new(&self.plan, index, ttl);
            task.watermark = i64::MIN;
            for (_, timers) in &mut task.groups {
                *timers = Timers::default();
            }
        }
    }

    /// Continues from the state of a job whose plan has the same nodes.
    pub fn restore_from(&mut self, other: Self) {
        for (task, other) in self.tasks.iter_mut().zip(other.tasks) {
            task.groups = other.groups;
        }
        self.restart(None);
    }

    /// The most entries that timers have deleted without a pause.
    pub fn max_deleted(&self) -> usize {
        self.tasks.iter().map(|it| it.max_deleted).max().unwrap()
    }

    pub fn send(&mut self, table: &str, kind: ChangeKind, record: &Record) {
        let source = self
            .plan
            .sources()
            .find(|(_, source)| source.table == table);
        if let Some((index, _)) = source {
            let value = |field: &Field| {
                record[COLUMNS.iter().position(|name| *name == field.name).unwrap()].clone()
            };
            let row = self.plan.nodes[index].columns.iter().map(value).collect();
            self.step(Some((index, Change { kind, row })));
        }
    }

    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Sends a change from the first source.
    pub fn send_change(&mut self, change: Change) {
        let index = self.plan.sources().next().unwrap().0;
        self.step(Some((index, change)));
    }

    pub fn advance_table(&mut self, table: &str, watermark: i64) {
        self.watermarks.insert(table.to_owned(), watermark);
        self.step(None);
    }

    pub fn advance(&mut self, watermark: i64) {
        for table in ["a", "b", "u"] {
            self.advance_table(table, watermark);
        }
    }

    /// Gives each node its rows, then its watermark.
    fn step(&mut self, mut read: Option<(usize, Change)>) {
        let mut outputs: Vec<(Vec<Change>, i64)> = Vec::new();
        for (index, (node, task)) in self.plan.nodes.iter().zip(&mut self.tasks).enumerate() {
            let mut output = Output::default();
            output
                .changes
                .extend(read.take_if(|read| read.0 == index).map(|read| read.1));
            for (input, edge) in node.inputs.iter().enumerate() {
                for change in &outputs[edge.node].0 {
                    let mut change = [change.clone()];
                    task.operator.prepare_input(input, &mut change);
                    let [change] = change;
                    task.process(input, change, self.now, &mut output);
                }
            }
            task.watermark = match &node.operation {
                Operation::Source(source) => {
                    *self.watermarks.get(&source.table).unwrap_or(&i64::MIN)
                }
                _ => node
                    .inputs
                    .iter()
                    .map(|edge| outputs[edge.node].1)
                    .min()
                    .unwrap(),
            };
            task.advance(self.now, &mut output);
            if matches!(node.operation, Operation::Sink(_)) {
                self.written.extend_from_slice(&output.changes);
            }
            if node.is_stateful() && node.operation != Operation::Materialize {
                for change in &output.changes {
                    assert!(
                        node.updating || change.kind == ChangeKind::Insert,
                        "{}",
                        node.id
                    );
                    assert_eq!(change.row.len(), node.columns.len(), "{}", node.id);
                    apply(&mut task.table, change);
                }
            }
            self.rejected
                .extend(output.rejected.into_iter().map(|rejected| rejected.reason));
            outputs.push((
                output.changes,
                task.operator.output_watermark(task.watermark),
            ));
        }
    }

    /// The changes that reached the sink since the last call.
    pub fn changes(&mut self) -> String {
        let columns = &self.plan.nodes[self.plan.sinks().next().unwrap().0].columns;
        let changes = self
            .written
            .drain(..)
            .map(|change| format!("{} {}", change.kind.symbol(), show(&change.row, columns)));
        changes.collect::<Vec<_>>().join("; ")
    }

    /// The sorted rows of the sink's table.
    pub fn result(&self) -> Vec<String> {
        let (index, sink) = self.plan.sinks().next().unwrap();
        let mut table = BTreeMap::<Row, usize>::new();
        for change in &self.written {
            if sink.table != "upserts" {
                apply(&mut table, change);
            } else if change.kind != ChangeKind::UpdateBefore {
                table.retain(|row, _| row[0] != change.row[0]);
                table.insert(
                    change.row.clone(),
                    usize::from(change.kind != ChangeKind::Delete),
                );
            }
        }
        let rows = table
            .iter()
            .flat_map(|(row, copies)| vec![show(row, &self.plan.nodes[index].columns); *copies]);
        let mut rows: Vec<_> = rows.collect();
        rows.sort();
        rows
    }

    /// Looks up a key in the last keyed node.
    pub fn lookup(&mut self, key: i64) -> Option<Vec<Row>> {
        let task = self
            .tasks
            .iter_mut()
            .rfind(|task| task.operator.is_keyed())
            .unwrap();
        let key = [Value::Int(key)];
        let state = &mut task.groups[key_group_of(&key, GROUPS) as usize].0;
        let rows = task.operator.lookup(&key, state, 100).unwrap()?;
        assert!(
            rows.iter()
                .all(|row| row.len() == task.operator.lookup_columns().len())
        );
        Some(rows)
    }

    /// The number of state entries, without the counters of each key group.
    pub fn state_entries(&self) -> usize {
        let groups = self.tasks.iter().flat_map(|task| &task.groups);
        groups
            .map(|(state, _)| state.range(vec![1]..).count())
            .sum()
    }

    /// Sets a TTL and lets it pass.
    pub fn expire_all(&mut self) {
        self.restart(Some(1000));
        for _ in 0..100 {
            self.now += 1000;
            self.step(None);
            if self.state_entries() == 0 {
                return;
            }
        }
    }
}

impl Task {
    fn process(&mut self, input: usize, change: Change, now: i64, output: &mut Output) {
        if !self.operator.is_keyed() {
            self.operator.set_watermark(self.watermark);
            return self.operator.transform(change, now, output);
        }
        let (state, timers) =
            &mut self.groups[self.operator.key_group(input, &change.row, GROUPS) as usize];
        let mut context = Context {
            state,
            timers,
            watermark: self.watermark,
            now,
            horizon: i64::MAX,
            budget: &mut 0,
            output,
        };
        self.operator.process(input, change, &mut context).unwrap();
    }

    fn advance(&mut self, now: i64, output: &mut Output) {
        for (state, timers) in &mut self.groups {
            while self.operator.is_keyed() && timers.is_due(self.watermark, now) {
                let entries = state.len();
                let mut context = Context {
                    state,
                    timers,
                    watermark: self.watermark,
                    now,
                    horizon: i64::MAX,
                    budget: &mut 1,
                    output,
                };
                self.operator.advance(&mut context).unwrap();
                self.max_deleted = self.max_deleted.max(entries.saturating_sub(state.len()));
                if timers.cursor.is_some() {
                    *timers = Timers::default();
                }
            }
        }
    }
}

fn apply(table: &mut BTreeMap<Row, usize>, change: &Change) {
    let copies = table.entry(change.row.clone()).or_default();
    *copies = copies
        .checked_add_signed(change.kind.weight() as isize)
        .expect("a retraction repeats an earlier row");
}

fn show(row: &[Value], columns: &[Field]) -> String {
    let texts = row.iter().zip(columns).map(|(value, column)| {
        let text = cast(value, &column.data_type, &DataType::String).unwrap();
        text.as_str().unwrap_or("NULL").to_owned()
    });
    texts.collect::<Vec<_>>().join(",")
}
