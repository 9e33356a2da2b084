//! `MATCH_RECOGNIZE`: stores the runs of each key, and emits matches in the order of their starts.
//!
//! # Invariants
//! - The first stored run is partial. Complete runs wait behind it, because it may still skip them.
//! - With `WITHIN`, each partial run has a timer at its deadline.

use quorate_stream_sql::{Node, Row, RowPattern, Value};

use super::nfa::{Event, Nfa, Run};
use super::time_order::{Consumer, Retention, set_timeout};
use crate::change::{ChangeKind, Rejection};
use crate::codec::decode_values;
use crate::keyed::result_row::ResultRow;
use crate::scalar::{Clock, EvalError};
use crate::store::{Result, Store};

/// Every row rewrites the runs of its key, so this bounds both memory and time.
const MAX_RUN_BYTES: usize = 4 << 20;

pub(super) struct MatchRecognize {
    nfa: Nfa,
    key_columns: usize,
    retention: Retention,
}

fn encode(runs: &[Run]) -> Vec<u8> {
    let mut stored = Vec::new();
    runs.iter().for_each(|run| run.encode(&mut stored));
    stored
}

impl MatchRecognize {
    pub fn new(pattern: &RowPattern, node: &Node) -> Self {
        let key_columns = node.columns.len() - pattern.values.len() - 1;
        Self {
            nfa: Nfa::new(pattern, &node.columns[key_columns..]),
            key_columns,
            retention: pattern
                .within_ms
                .map_or(Retention::Ttl, |_| Retention::Timeout),
        }
    }

    /// The runs that have not timed out at `time`.
    fn load(&self, key: &[u8], time: i64, store: &mut Store<'_>) -> Result<Vec<Run>> {
        let Some(stored) = self.retention.load(key, store)? else {
            return Ok(Vec::new());
        };
        store.spend(stored.len());
        let mut runs = Vec::new();
        let mut rest = &stored[..];
        while !rest.is_empty() {
            runs.push(self.nfa.decode(&mut rest)?);
        }
        if let Some(within) = self.nfa.pattern.within_ms {
            // A run starts in the future if the watermark was lowered since.
            runs.retain(|run| self.nfa.is_complete(run) || (time - run.start_time).abs() < within);
        }
        Ok(runs)
    }

    /// Splits runs into the leading matches, and the runs that those do not skip.
    fn split<'a>(&self, mut runs: &'a [Run]) -> (Vec<&'a Run>, &'a [Run]) {
        let mut matches = Vec::new();
        while let [first, later @ ..] = runs
            && self.nfa.is_complete(first)
        {
            matches.push(first);
            // If `SKIP TO` finds no later row of its variable, this continues at the next row.
            runs = &later[later.partition_point(|it| it.start < first.resume)..];
        }
        (matches, runs)
    }

    fn emit(&self, key: &[u8], time: i64, matches: &[&Run], store: &mut Store<'_>) -> Result {
        for run in matches {
            let mut row = ResultRow::new(decode_values(&mut &*key, self.key_columns)?);
            self.nfa.values(run).for_each(|value| row.push(value));
            row.push(Ok(Value::from_millis(time)));
            if let Some(row) = row.or_reject(store.output) {
                store.output.emit(ChangeKind::Insert, row);
            }
        }
        Ok(())
    }
}

impl Consumer for MatchRecognize {
    fn accepts_delayed(&self, _: &[u8], _: i64, _: &mut Store<'_>) -> Result<bool> {
        Ok(false)
    }

    fn consume(&self, key: &[u8], time: i64, row: Row, store: &mut Store<'_>) -> Result {
        let event = Event {
            row: &row,
            sequence: store.next_sequence(),
            time,
            clock: Clock {
                now: store.now,
                watermark: store.watermark,
            },
        };
        let earlier = self.load(key, time, store)?;
        let runs = match self.nfa.advance(&earlier, &event) {
            Ok(runs) => runs,
            Err(EvalError(message)) => {
                store.output.reject(0, row, Rejection::Failed(message));
                return Ok(());
            }
        };
        let (matches, runs) = self.split(&runs);
        let stored = encode(runs);
        if stored.len() > MAX_RUN_BYTES {
            let message = format!(
                "the partial matches of the key exceed {} MiB; bound the PATTERN with WITHIN",
                MAX_RUN_BYTES >> 20
            );
            store.output.reject(0, row, Rejection::Failed(message));
            return Ok(());
        }
        if let Some(within) = self.nfa.pattern.within_ms
            && runs.last().is_some_and(|it| it.start == event.sequence)
        {
            set_timeout(key, time + within, store);
        }
        if !earlier.is_empty() || !runs.is_empty() {
            self.retention.save(key, &stored, store);
        }
        self.emit(key, time, &matches, store)
    }

    fn time_out(&self, key: &[u8], time: i64, store: &mut Store<'_>) -> Result {
        let runs = self.load(key, time, store)?;
        let (matches, runs) = self.split(&runs);
        self.retention.save(key, &encode(runs), store);
        self.emit(key, time, &matches, store)
    }

    fn has_details(&self) -> bool {
        false
    }
}
