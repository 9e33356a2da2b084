//! The checked form of a `MATCH_RECOGNIZE` pattern. Fingerprints hash its `Debug` form.

use crate::expr::Expr;
use crate::function::AggregateFunction;

/// A sequence of variables that consecutive rows must match.
#[derive(Clone, Debug, PartialEq)]
pub struct RowPattern {
    /// In order. At least one needs a row.
    pub variables: Vec<PatternVariable>,
    /// All that a partial match remembers of its rows.
    pub values: Vec<PatternValue>,
    /// The conditions read only this many of the first values.
    pub condition_values: usize,
    /// Where the next match may start.
    pub after_match: AfterMatch<usize>,
    /// A match's last row comes less than this long after its first.
    pub within_ms: Option<i64>,
}

/// One element of a `PATTERN`.
#[derive(Clone, Debug, PartialEq)]
pub struct PatternVariable {
    pub name: String,
    pub quantifier: Quantifier,
    /// Over the pattern's values, with the current row added to this variable.
    pub condition: Expr,
}

/// How many rows a variable takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Quantifier {
    pub min: u32,
    /// Absent without a limit.
    pub max: Option<u32>,
    /// Whether a row that satisfies this variable never goes to a later one. As in Flink, there is
    /// no backtracking.
    pub greedy: bool,
}

/// An aggregate over the rows of a variable. `FIRST`, `LAST` and plain columns are aggregates too.
#[derive(Clone, Debug, PartialEq)]
pub struct PatternValue {
    /// Absent for all rows of the match.
    pub variable: Option<usize>,
    pub function: AggregateFunction,
    /// Over the input row.
    pub argument: Expr,
}

/// `AFTER MATCH SKIP`, with the name or the index of a variable.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AfterMatch<V> {
    PastLastRow,
    ToNextRow,
    ToFirst(V),
    ToLast(V),
}
