//! What all join algorithms share: which rows match, and what each join type emits.

use quorate_stream_sql::{Expr, Join, JoinKind, Node, Row, Value};

use crate::change::{Change, ChangeKind, Rejection};
use crate::codec::{decode_change, decode_int, encode_change, encode_int};
use crate::scalar::{Clock, is_true};
use crate::store::{Result, Space, Store};

pub(super) const LEFT: usize = 0;
pub(super) const RIGHT: usize = 1;

pub(super) struct Matcher {
    kind: JoinKind,
    condition: Option<Expr>,
    /// For each input, the key columns in which a null matches nothing.
    strict_keys: [Vec<usize>; 2],
    /// For each input, a row of nulls.
    nulls: [Row; 2],
}

impl Matcher {
    pub fn new(join: &Join, node: &Node, inputs: &[&Node]) -> Self {
        let strict_key = |input: usize| {
            let columns = node.inputs[input].key.iter().flatten().zip(&join.null_safe);
            columns
                .filter(|(_, null_safe)| !**null_safe)
                .map(|(column, _)| *column)
                .collect()
        };
        Self {
            kind: join.kind,
            condition: join.condition.clone(),
            strict_keys: [LEFT, RIGHT].map(strict_key),
            nulls: [LEFT, RIGHT].map(|input| vec![Value::Null; inputs[input].columns.len()]),
        }
    }

    pub fn has_null_key(&self, input: usize, row: &[Value]) -> bool {
        self.strict_keys[input]
            .iter()
            .any(|column| row[*column].is_null())
    }

    /// Tests two rows with equal keys, and emits `copies` of the pair if the join type has pairs.
    pub fn join(
        &self,
        input: usize,
        change: &Change,
        other: &[Value],
        copies: i64,
        store: &mut Store<'_>,
    ) -> bool {
        let pair = self.concat(input, &change.row, other);
        let clock = Clock {
            now: store.now,
            watermark: store.watermark,
        };
        let outcome = self
            .condition
            .as_ref()
            .map_or(Ok(true), |condition| is_true(condition, &pair, clock));
        let matches = outcome.unwrap_or_else(|error| {
            store
                .output
                .reject(input, change.row.clone(), Rejection::Failed(error.0));
            false
        });
        if matches && self.has_pairs() {
            for pair in std::iter::repeat_n(pair, copies as usize) {
                store.output.emit(change.kind, pair);
            }
        }
        matches
    }

    /// Joins a row with the buffered rows in a range of IDs, from `next` on, and counts the
    /// matches. Returns false to pause.
    pub fn probe_buffer(
        &self,
        row: &BufferedRow,
        range: (&[u8], &[u8]),
        next: &mut Vec<u8>,
        matches: &mut i64,
        store: &mut Store<'_>,
    ) -> Result<bool> {
        store.resume_each(Space::Buffer, range, next, |store, id, stored| {
            let mut other = BufferedRow::decode(stored)?;
            if self.join(row.input, &row.change, &other.change.row, 1, store) {
                *matches += 1;
                if !other.matched && self.is_outer(other.input) {
                    other.matched = true;
                    other.save(id, store);
                }
            }
            Ok(true)
        })
    }

    fn has_pairs(&self) -> bool {
        !matches!(self.kind, JoinKind::Semi | JoinKind::Anti)
    }

    /// Whether the result can have a row of this input without a partner.
    pub fn is_outer(&self, input: usize) -> bool {
        match self.kind {
            JoinKind::Inner => false,
            JoinKind::Full => true,
            JoinKind::Right => input == RIGHT,
            JoinKind::Left | JoinKind::Semi | JoinKind::Anti => input == LEFT,
        }
    }

    /// Emits a row without a partner, if the join type has it when it is `matched` or not.
    pub fn emit_single(
        &self,
        input: usize,
        kind: ChangeKind,
        row: &[Value],
        matched: bool,
        store: &mut Store<'_>,
    ) {
        if self.is_outer(input) && matched == (self.kind == JoinKind::Semi) {
            store.output.emit(
                kind,
                if self.has_pairs() {
                    self.pad(input, row)
                } else {
                    self.widened(input, row).cloned().collect()
                },
            );
        }
    }

    pub fn pad(&self, input: usize, row: &[Value]) -> Row {
        self.concat(input, row, &[])
    }

    /// A row with nulls for the columns that edits have added since it was stored.
    fn widened<'a>(&'a self, input: usize, row: &'a [Value]) -> impl Iterator<Item = &'a Value> {
        row.iter().chain(&self.nulls[input][row.len()..])
    }

    fn concat(&self, input: usize, row: &[Value], other: &[Value]) -> Row {
        let [left, right] = if input == LEFT {
            [row, other]
        } else {
            [other, row]
        };
        self.widened(LEFT, left)
            .chain(self.widened(RIGHT, right))
            .cloned()
            .collect()
    }

    pub fn buffered_rows(
        &self,
        key: &[u8],
        limit: usize,
        store: &mut Store<'_>,
    ) -> Result<Vec<Row>> {
        let entries = store.scan(Space::Buffer, key, key, limit)?;
        let rows = entries
            .iter()
            .map(|(_, stored)| BufferedRow::decode(stored));
        rows.map(|row| row.map(|row| self.pad(row.input, &row.change.row)))
            .collect()
    }
}

/// A row that a join keeps until a timer fires.
pub(super) struct BufferedRow {
    pub input: usize,
    pub matched: bool,
    pub change: Change,
}

impl BufferedRow {
    pub fn new(input: usize, change: Change) -> Self {
        Self {
            input,
            matched: false,
            change,
        }
    }

    pub fn decode(mut stored: &[u8]) -> Result<Self> {
        let flags = decode_int(&mut stored)?;
        Ok(Self {
            input: (flags & 1) as usize,
            matched: flags & 2 != 0,
            change: decode_change(&mut stored)?,
        })
    }

    pub fn save(&self, id: &[u8], store: &mut Store<'_>) {
        let mut stored = Vec::with_capacity(128);
        encode_int(
            self.input as i64 | i64::from(self.matched) << 1,
            &mut stored,
        );
        encode_change(&self.change, &mut stored);
        store.put(Space::Buffer, id, &stored);
    }

    /// Emits what remains to be emitted once the row can get no further match.
    pub fn finish(&self, matcher: &Matcher, store: &mut Store<'_>) -> Result {
        matcher.emit_single(
            self.input,
            self.change.kind,
            &self.change.row,
            self.matched,
            store,
        );
        Ok(())
    }
}
