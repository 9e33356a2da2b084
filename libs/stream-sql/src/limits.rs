//! Limits that bound the time, memory and stack needed to compile and to run a script.

/// Largest script, in bytes.
pub const MAX_SCRIPT_BYTES: usize = 256 << 10;
/// Nesting of expressions, subqueries and types.
pub(crate) const MAX_DEPTH: usize = 100;
/// Infix operators in one statement. The parser nests a chain of them without a depth check.
pub(crate) const MAX_OPERATORS: usize = 5_000;
/// Terms of one expression.
pub(crate) const MAX_EXPR_SIZE: usize = 20_000;
/// Columns of a table or query, and nested fields of a constructed value.
pub(crate) const MAX_COLUMNS: usize = 2_000;
/// Terms and columns of a script, with its views expanded.
pub(crate) const MAX_WEIGHT: usize = 500_000;
/// Nodes of a plan, and the depth of a query with its views expanded.
pub(crate) const MAX_NODES: usize = 1_000;
/// Windows to which one row belongs.
pub(crate) const MAX_WINDOWS_PER_ROW: i64 = 100_000;
/// Intervals and durations: 10,000 years, so that sums of them cannot overflow.
pub(crate) const MAX_DURATION_MS: i64 = 10_000 * 366 * 86_400_000;
/// The offset of `LAG`, `FIRST` and `LAST`. That many values are rewritten for each row.
pub(crate) const MAX_OFFSET: i64 = 10_000;
/// Grouping sets of one `GROUP BY`. Each row is aggregated once per set.
pub(crate) const MAX_GROUPING_SETS: usize = 1024;
/// Variables of a `PATTERN`.
pub(crate) const MAX_VARIABLES: usize = 100;
/// Regular expressions that compile to more than [`LARGE_REGEX_BYTES`]. `a{300000}` takes 10 MB.
pub(crate) const MAX_LARGE_REGEXES: usize = 16;
pub(crate) const LARGE_REGEX_BYTES: usize = 128 << 10;
/// Errors that are reported for one script.
pub(crate) const MAX_ERRORS: usize = 20;
