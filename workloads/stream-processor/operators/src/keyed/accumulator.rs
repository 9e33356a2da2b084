//! The aggregate calls of a node, and their partial results.
//!
//! An edit appends calls, so a stored accumulator can lack the last ones. Such a call starts empty,
//! unless its result follows from the stored ones.

use quorate_stream_sql::AggregateFunction::{
    ArrayAgg, Avg, Count, LastValue, ListAgg, Max, Min, Sum,
};
use quorate_stream_sql::{AggregateCall, Node, Row, Value};

use super::function::{Aggregator, Summary, is_invertible};
use super::ranking::{Ranking, RankingConfig};
use super::result_row::ResultRow;
use crate::change::Change;
use crate::codec::{
    decode_int, decode_value, decode_values, encode_int, encode_row, encode_sort_key, encode_value,
    with_ints,
};
use crate::store::{Cursor, Result, Space, Store, missing_entry};

/// Prefixes of a call's details.
const OCCURRENCES: i64 = 0;
const RANKING: i64 = 1;
const ADDED_ROWS: i64 = 2;

/// The aggregate calls of a node.
pub(super) struct Aggregates {
    calls: Vec<Call>,
    key_columns: usize,
    retractable: bool,
}

pub(super) static NO_AGGREGATES: Aggregates = Aggregates {
    calls: Vec::new(),
    key_columns: 0,
    retractable: true,
};

struct Call {
    plan: AggregateCall,
    aggregator: Aggregator,
    /// Whether details count the occurrences of each value, so that only the first is aggregated.
    deduplicates: bool,
    /// Whether all values are kept, because the result cannot be computed back on a retraction.
    ranks: bool,
    origin: Origin,
}

/// Since when a call exists, and where its result comes from.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    /// It has seen every row.
    Initial,
    /// An edit added it, after which the input had this many columns.
    Added { input_columns: usize },
    /// An added `COUNT(*)`.
    RowCount,
    /// An added call that reads the partial result of this earlier one.
    Shared(usize),
}

impl Origin {
    fn of(index: usize, calls: &[AggregateCall], input: &Node, node: &Node) -> Self {
        let edit = node
            .earlier_widths
            .partition_point(|it| calls.len() - (node.columns.len() - it.output) <= index);
        if edit == 0 {
            Self::Initial
        } else if calls[index].counts_rows() {
            Self::RowCount
        } else if let Some(other) = calls[..index]
            .iter()
            .position(|it| calls[index].follows_from(it))
        {
            Self::Shared(other)
        } else {
            Self::Added {
                input_columns: node
                    .earlier_widths
                    .get(edit)
                    .map_or(input.columns.len(), |it| it.inputs[0]),
            }
        }
    }
}

/// The ID of the entry that holds an accumulator.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Group(&'a [u8]),
    Pane(&'a [u8]),
}

/// The partial results of one group.
#[derive(Default)]
pub(super) struct Accumulator {
    /// Rows added minus rows retracted.
    pub rows: i64,
    partials: Vec<Partial>,
}

#[derive(Default)]
struct Partial {
    summary: Summary,
    ranking: Option<Box<Ranking>>,
    /// For a call added on updating rows, whether the group has rows from before that edit. The
    /// call then keeps its rows as details, to ignore the retractions of the others.
    missed_rows: Option<bool>,
}

impl Accumulator {
    pub fn has_values(&self) -> bool {
        self.partials.iter().any(|partial| {
            partial.summary.count != 0
                || !partial.summary.value.is_null()
                || partial.missed_rows == Some(true)
        })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        encode_int(self.rows, out);
        for partial in &self.partials {
            partial.summary.encode(out);
            if let Some(ranking) = &partial.ranking {
                ranking.encode(out);
            }
            if let Some(missed) = partial.missed_rows {
                encode_int(missed.into(), out);
            }
        }
    }
}

impl Aggregates {
    pub fn new(calls: &[AggregateCall], key_columns: usize, input: &Node, node: &Node) -> Self {
        Self {
            key_columns,
            ..Self::without_key(calls, key_columns, input.updating, input, node)
        }
    }

    /// Calls whose results are the node's columns from `first_result` on.
    pub fn without_key(
        calls: &[AggregateCall],
        first_result: usize,
        retractable: bool,
        input: &Node,
        node: &Node,
    ) -> Self {
        let calls = calls
            .iter()
            .zip(&node.columns[first_result..])
            .enumerate()
            .map(|(index, (call, result))| Call {
                origin: Origin::of(index, calls, input, node),
                plan: call.clone(),
                aggregator: Aggregator::new(
                    &call.function,
                    call.argument.map(|column| &input.columns[column].data_type),
                    &result.data_type,
                ),
                deduplicates: if matches!(call.function, Min | Max) {
                    retractable
                } else {
                    call.distinct
                },
                ranks: retractable && !is_invertible(&call.function),
            });
        Self {
            calls: calls.collect(),
            key_columns: 0,
            retractable,
        }
    }

    pub fn has_details(&self) -> bool {
        self.calls
            .iter()
            .any(|call| call.deduplicates || call.ranks || self.may_miss_rows(call))
    }

    fn may_miss_rows(&self, call: &Call) -> bool {
        self.retractable && matches!(call.origin, Origin::Added { .. })
    }

    /// Whether [`Self::merge`] is possible: no call has details or depends on arrival order.
    pub fn is_mergeable(&self) -> bool {
        self.calls
            .iter()
            .all(|call| call.plan.is_mergeable(self.retractable))
    }

    /// Whether [`Self::apply_to_pane`] is possible. Otherwise a window must keep its rows.
    pub fn fits_panes(&self) -> bool {
        self.calls.iter().all(|call| {
            call.plan.is_mergeable(self.retractable)
                || !self.retractable && matches!(call.plan.function, Count | Sum | Avg)
        })
    }

    pub fn empty(&self) -> Accumulator {
        let partial = |call: &Call| Partial {
            ranking: call.ranks.then(Box::default),
            missed_rows: self.may_miss_rows(call).then_some(false),
            ..Partial::default()
        };
        Accumulator {
            rows: 0,
            partials: self.calls.iter().map(partial).collect(),
        }
    }

    pub fn decode(&self, mut stored: &[u8]) -> Result<Accumulator> {
        let (input, mut accumulator) = (&mut stored, self.empty());
        accumulator.rows = decode_int(input)?;
        for (call, partial) in self.calls.iter().zip(&mut accumulator.partials) {
            if input.is_empty() && call.origin != Origin::Initial {
                partial.missed_rows = partial.missed_rows.and(Some(true));
                continue;
            }
            partial.summary = Summary::decode(input)?;
            if let Some(ranking) = &mut partial.ranking {
                **ranking = Ranking::decode(input)?;
            }
            if let Some(missed) = &mut partial.missed_rows {
                *missed = decode_int(input)? != 0;
            }
        }
        Ok(accumulator)
    }

    /// Adds or retracts a row. `owner` is the prefix of the accumulator's details.
    pub fn apply(
        &self,
        accumulator: &mut Accumulator,
        change: &Change,
        owner: &[u8],
        store: &mut Store<'_>,
    ) -> Result {
        self.update(accumulator, change, Owner::Group(owner), store)
    }

    /// Adds a row to a pane, which will be merged with others. A distinct call only stores its
    /// argument under the pane's `id`, for [`Self::merge_value`], since other panes may have it too.
    pub fn apply_to_pane(
        &self,
        accumulator: &mut Accumulator,
        change: &Change,
        id: &[u8],
        store: &mut Store<'_>,
    ) -> Result {
        self.update(accumulator, change, Owner::Pane(id), store)
    }

    fn update(
        &self,
        accumulator: &mut Accumulator,
        change: &Change,
        owner: Owner<'_>,
        store: &mut Store<'_>,
    ) -> Result {
        let weight = change.kind.weight();
        assert!(
            weight > 0 || self.retractable,
            "a retraction in an insert-only stream"
        );
        accumulator.rows += weight;
        for ((index, call), partial) in (0..).zip(&self.calls).zip(&mut accumulator.partials) {
            let columns = match call.origin {
                Origin::Initial => 0,
                Origin::Added { input_columns } => input_columns,
                Origin::RowCount | Origin::Shared(_) => continue,
            };
            // A shorter row has waited in the state since before the edit.
            let Some(row) = change.row.get(..columns) else {
                partial.missed_rows = partial.missed_rows.and(Some(true));
                continue;
            };
            let value = call
                .plan
                .argument
                .map_or(&Value::Bool(true), |column| &change.row[column]);
            if call.aggregator.skips(value)
                || call
                    .plan
                    .filter
                    .is_some_and(|column| change.row[column] != Value::Bool(true))
            {
                continue;
            }
            let owner = match owner {
                Owner::Pane(id) if call.deduplicates => {
                    keep_value(with_ints(id, &[index]), value, store)?;
                    continue;
                }
                Owner::Pane(id) | Owner::Group(id) => id,
            };
            if partial.missed_rows == Some(true)
                && !track_row(with_ints(owner, &[index, ADDED_ROWS]), row, weight, store)?
            {
                continue;
            }
            if call.deduplicates
                && !self.count_occurrence(
                    with_ints(owner, &[index, OCCURRENCES]),
                    value,
                    weight,
                    store,
                )?
            {
                continue;
            }
            if let Some(ranking) = &mut partial.ranking {
                partial.summary.value = call.rank(
                    ranking,
                    value,
                    weight,
                    &with_ints(owner, &[index, RANKING]),
                    store,
                )?;
            } else {
                call.aggregator.apply(&mut partial.summary, value, weight);
            }
        }
        Ok(())
    }

    /// Returns whether the value entered or left the set of distinct values.
    fn count_occurrence(
        &self,
        mut id: Vec<u8>,
        value: &Value,
        weight: i64,
        store: &mut Store<'_>,
    ) -> Result<bool> {
        encode_value(value, &mut id);
        let before = store.get_int(Space::Details, &id)?.unwrap_or(0);
        let after = before + weight;
        if after <= 0 {
            store.delete(Space::Details, &id);
        } else if before == 0 || self.retractable {
            store.put_int(Space::Details, &id, after);
        }
        Ok((before > 0) != (after > 0))
    }

    pub fn merge(&self, into: &mut Accumulator, other: &Accumulator) {
        into.rows += other.rows;
        for ((call, into), other) in self
            .calls
            .iter()
            .zip(&mut into.partials)
            .zip(&other.partials)
        {
            if other.summary.count != 0 {
                call.aggregator.combine(
                    &mut into.summary,
                    &other.summary.value,
                    other.summary.count,
                );
            }
        }
    }

    /// Adds a pane's distinct value, unless `owner` has it. `entry` is its ID behind the pane's.
    pub fn merge_value(
        &self,
        into: &mut Accumulator,
        mut entry: &[u8],
        owner: &[u8],
        store: &mut Store<'_>,
    ) -> Result {
        let index = decode_int(&mut entry)?;
        let value = decode_value(&mut entry)?;
        let mut calls = self.calls.iter().zip(&mut into.partials);
        let (call, partial) = calls.nth(index as usize).ok_or_else(missing_entry)?;
        if self.count_occurrence(with_ints(owner, &[index, OCCURRENCES]), &value, 1, store)? {
            call.aggregator.apply(&mut partial.summary, &value, 1);
        }
        Ok(())
    }

    /// The key at the start of `id`, then the result of each call.
    pub fn result(&self, mut id: &[u8], accumulator: &Accumulator) -> Result<ResultRow> {
        let mut key = Vec::with_capacity(self.key_columns + self.calls.len() + 3);
        for _ in 0..self.key_columns {
            key.push(decode_value(&mut id)?);
        }
        Ok(self.append_results(key, accumulator))
    }

    pub fn append_results(&self, row: Row, accumulator: &Accumulator) -> ResultRow {
        let mut row = ResultRow::new(row);
        for (call, partial) in self.calls.iter().zip(&accumulator.partials) {
            row.push(match call.origin {
                Origin::RowCount => Ok(Value::Int(accumulator.rows)),
                Origin::Shared(other) => {
                    call.aggregator.result(&accumulator.partials[other].summary)
                }
                Origin::Initial | Origin::Added { .. } => call.aggregator.result(&partial.summary),
            });
        }
        row
    }

    pub fn delete_details(&self, owner: &[u8], store: &mut Store<'_>) -> Result {
        if self.has_details() {
            store.delete_details(owner)?;
        }
        Ok(())
    }

    /// The same as a step of a timer. Returns false if the timer must pause.
    pub fn drain_details(
        &self,
        owner: &[u8],
        step: (i64, &mut Cursor),
        store: &mut Store<'_>,
    ) -> Result<bool> {
        Ok(!self.has_details() || store.drain_details(owner, step)?)
    }
}

fn keep_value(mut id: Vec<u8>, value: &Value, store: &mut Store<'_>) -> Result {
    encode_value(value, &mut id);
    // Writing a known value again would add it to every checkpoint.
    if store.get(Space::DistinctValues, &id)?.is_none() {
        store.put(Space::DistinctValues, &id, &[]);
    }
    Ok(())
}

/// Counts the copies of a row. Returns false for the retraction of a row that has none.
fn track_row(mut id: Vec<u8>, row: &[Value], weight: i64, store: &mut Store<'_>) -> Result<bool> {
    encode_row(row, &mut id);
    match store.get_int(Space::Details, &id)?.unwrap_or(0) + weight {
        ..0 => return Ok(false),
        0 => store.delete(Space::Details, &id),
        copies => store.put_int(Space::Details, &id, copies),
    }
    Ok(true)
}

impl Call {
    /// Updates the kept values, and returns the call's result.
    fn rank(
        &self,
        ranking: &mut Ranking,
        value: &Value,
        weight: i64,
        owner: &[u8],
        store: &mut Store<'_>,
    ) -> Result<Value> {
        let function = &self.plan.function;
        let config = RankingConfig {
            owner,
            limit: if matches!(function, ListAgg(_) | ArrayAgg) {
                u64::MAX
            } else {
                1
            },
            retractable: true,
            newest_first: *function == LastValue,
        };
        let (mut item, mut sort_key) = (Vec::new(), Vec::new());
        encode_value(value, &mut item);
        if matches!(function, Min | Max) {
            encode_sort_key(value, *function == Max, true, &mut sort_key);
        }
        if weight > 0 {
            ranking.insert(sort_key, &item, config, store)?;
        } else {
            ranking.remove(&item, config, store)?;
        }
        let top = ranking.top()?;
        let mut values = decode_values(&mut &top.concat()[..], top.len())?;
        Ok(match function {
            ListAgg(separator) if !values.is_empty() => {
                let texts: Vec<_> = values.iter().filter_map(Value::as_str).collect();
                texts.join(separator).as_str().into()
            }
            ArrayAgg if !values.is_empty() => Value::List(values.into()),
            _ => values.pop().unwrap_or(Value::Null),
        })
    }
}
