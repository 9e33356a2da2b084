//! The nondeterministic automaton of a row pattern.
//!
//! Every row starts a run, and a run forks where several variables accept a row. A run keeps no
//! rows, only the aggregates that the conditions and the measures read.

use std::ops::Range;

use quorate_stream_sql::{AfterMatch, Field, Row, RowPattern, Value};

use crate::codec::{decode_int, encode_int};
use crate::keyed::function::{Aggregator, Summary};
use crate::scalar::{Clock, EvalError, evaluate, is_true};
use crate::state::StateError;

pub(super) struct Nfa {
    pub pattern: RowPattern,
    aggregators: Vec<Aggregator>,
}

/// A row in the order of its key.
pub(super) struct Event<'a> {
    pub row: &'a [Value],
    /// Higher than that of all earlier rows.
    pub sequence: i64,
    pub time: i64,
    pub clock: Clock,
}

/// A partial or a complete match.
#[derive(Clone)]
pub(super) struct Run {
    /// The sequence number of the first row.
    pub start: i64,
    pub start_time: i64,
    /// The sequence number from which the next match may start. `start` until it is known.
    pub resume: i64,
    /// The variable of the last row.
    variable: usize,
    /// The number of rows of that variable.
    rows: i64,
    values: Vec<Summary>,
}

impl Run {
    pub fn encode(&self, out: &mut Vec<u8>) {
        for int in [
            self.start,
            self.start_time,
            self.resume,
            self.variable as i64,
            self.rows,
        ] {
            encode_int(int, out);
        }
        self.values.iter().for_each(|it| it.encode(out));
    }
}

impl Nfa {
    /// `results` has the type of each of the pattern's values.
    pub fn new(pattern: &RowPattern, results: &[Field]) -> Self {
        let aggregators = pattern.values.iter().zip(results).map(|(value, result)| {
            Aggregator::new(
                &value.function,
                Some(&value.argument.data_type),
                &result.data_type,
            )
        });
        Self {
            pattern: pattern.clone(),
            aggregators: aggregators.collect(),
        }
    }

    pub fn decode(&self, input: &mut &[u8]) -> Result<Run, StateError> {
        Ok(Run {
            start: decode_int(input)?,
            start_time: decode_int(input)?,
            resume: decode_int(input)?,
            variable: decode_int(input)? as usize,
            rows: decode_int(input)?,
            values: self
                .aggregators
                .iter()
                .map(|_| Summary::decode(input))
                .collect::<Result<_, _>>()?,
        })
    }

    pub fn is_complete(&self, run: &Run) -> bool {
        let variables = &self.pattern.variables[run.variable..];
        run.rows >= variables[0].quantifier.min.into()
            && variables[1..].iter().all(|it| it.quantifier.min == 0)
    }

    pub fn values(&self, run: &Run) -> impl Iterator<Item = Result<Value, EvalError>> {
        self.aggregators
            .iter()
            .zip(&run.values)
            .map(|(aggregator, it)| aggregator.result(it))
    }

    /// The runs after a row, ordered by their starts. A complete run is the only one of its start.
    pub fn advance(&self, runs: &[Run], event: &Event<'_>) -> Result<Vec<Run>, EvalError> {
        let new = [Run {
            start: event.sequence,
            start_time: event.time,
            resume: event.sequence,
            variable: 0,
            rows: 0,
            values: vec![Summary::default(); self.aggregators.len()],
        }];
        let mut next = Vec::new();
        for alternatives in runs.chunk_by(|a, b| a.start == b.start).chain([&new[..]]) {
            let mut forks = Vec::new();
            for run in alternatives {
                if self.is_complete(run) {
                    forks.push(run.clone());
                } else {
                    self.fork(run, event, &mut forks)?;
                }
            }
            match forks.iter().position(|it| self.is_complete(it)) {
                Some(first) => next.push(forks.swap_remove(first)),
                None => next.append(&mut forks),
            }
        }
        Ok(next)
    }

    /// Offers the row to the run's variable, and to each later one that the run can reach.
    fn fork(&self, run: &Run, event: &Event<'_>, forks: &mut Vec<Run>) -> Result<(), EvalError> {
        for (index, variable) in self.pattern.variables.iter().enumerate().skip(run.variable) {
            let quantifier = variable.quantifier;
            let rows = if index == run.variable { run.rows } else { 0 };
            let has_room = quantifier.max.is_none_or(|max| rows < max.into());
            if (has_room || quantifier.greedy)
                && let Some(fork) = self.take(run, index, rows, event)?
            {
                forks.extend(has_room.then_some(fork));
                // As in Flink, a greedy variable withholds the row even if it is full.
                if quantifier.greedy {
                    break;
                }
            }
            if rows < quantifier.min.into() {
                break;
            }
        }
        Ok(())
    }

    /// The run with the row added to a variable that has `rows` so far, if the condition holds.
    fn take(
        &self,
        run: &Run,
        variable: usize,
        rows: i64,
        event: &Event<'_>,
    ) -> Result<Option<Run>, EvalError> {
        let mut run = Run {
            variable,
            rows: rows + 1,
            ..run.clone()
        };
        let split = self.pattern.condition_values;
        self.aggregate(&mut run, 0..split, event)?;
        let values: Row = self.values(&run).take(split).collect::<Result<_, _>>()?;
        if !is_true(
            &self.pattern.variables[variable].condition,
            &values,
            event.clock,
        )? {
            return Ok(None);
        }
        // A measure's argument could fail on a row that the condition excludes.
        self.aggregate(&mut run, split..self.aggregators.len(), event)?;
        run.resume = match self.pattern.after_match {
            AfterMatch::PastLastRow => event.sequence + 1,
            AfterMatch::ToNextRow => run.start + 1,
            AfterMatch::ToFirst(target) if target == variable && rows == 0 => event.sequence,
            AfterMatch::ToLast(target) if target == variable => event.sequence,
            AfterMatch::ToFirst(_) | AfterMatch::ToLast(_) => run.resume,
        };
        Ok(Some(run))
    }

    fn aggregate(
        &self,
        run: &mut Run,
        values: Range<usize>,
        event: &Event<'_>,
    ) -> Result<(), EvalError> {
        for index in values {
            let value = &self.pattern.values[index];
            if value.variable.is_none_or(|it| it == run.variable) {
                let argument = evaluate(&value.argument, event.row, event.clock)?;
                if !self.aggregators[index].skips(&argument) {
                    self.aggregators[index].apply(&mut run.values[index], &argument, 1);
                }
            }
        }
        Ok(())
    }
}
