//! The arithmetic of aggregate functions, on partial results that need no other state.

use quorate_stream_sql::AggregateFunction::{self, *};
use quorate_stream_sql::{DataType, Value};

use super::sum;
use crate::codec::{decode_int, decode_value, encode_int, encode_value};
use crate::scalar::{EvalError, cast, decimal};
use crate::store::Result;

/// An aggregate function with its types.
pub(super) struct Aggregator {
    function: AggregateFunction,
    argument_scale: i32,
    result_type: DataType,
}

/// What an [`Aggregator`] remembers.
#[derive(Clone, Default)]
pub(super) struct Summary {
    /// The number of aggregated values.
    pub count: i64,
    pub value: Value,
}

impl Summary {
    pub fn encode(&self, out: &mut Vec<u8>) {
        encode_int(self.count, out);
        encode_value(&self.value, out);
    }

    pub fn decode(input: &mut &[u8]) -> Result<Self> {
        Ok(Self {
            count: decode_int(input)?,
            value: decode_value(input)?,
        })
    }

    fn items(&self) -> &[Value] {
        match &self.value {
            Value::List(items) => items,
            _ => &[],
        }
    }
}

/// Whether [`Aggregator::apply`] can retract a value.
pub(super) fn is_invertible(function: &AggregateFunction) -> bool {
    matches!(
        function,
        Count | Sum | Avg | VarPop | VarSamp | StddevPop | StddevSamp | Collect
    )
}

impl Aggregator {
    pub fn new(
        function: &AggregateFunction,
        argument: Option<&DataType>,
        result: &DataType,
    ) -> Self {
        Self {
            function: function.clone(),
            argument_scale: argument.map_or(0, decimal::scale_of),
            result_type: result.clone(),
        }
    }

    pub fn skips(&self, value: &Value) -> bool {
        value.is_null() && !matches!(self.function, ArrayAgg | Lag(_) | Nth(_))
    }

    /// Adds a value that is not skipped, or retracts it with a weight of -1.
    pub fn apply(&self, summary: &mut Summary, value: &Value, weight: i64) {
        let count = summary.count + weight;
        let items = summary.items();
        let appended =
            |items: &[Value]| Value::List(items.iter().chain([value]).cloned().collect());
        summary.value = match self.function {
            VarPop | VarSamp | StddevPop | StddevSamp => {
                update_moments(items, value, weight, count)
            }
            Collect => update_multiset(items, value, weight),
            ArrayAgg => appended(items),
            Lag(offset) => appended(&items[items.len().saturating_sub(offset)..]),
            Nth(offset) if summary.count == offset as i64 => value.clone(),
            Nth(_) => summary.value.clone(),
            // The rank, and the sort key that has it.
            Rank | DenseRank => appended(&[Value::Int(match items {
                [Value::Int(rank), last] if last == value => *rank,
                [Value::Int(rank), _] if self.function == DenseRank => rank + 1,
                _ => count,
            })]),
            _ if weight > 0 => return self.combine(summary, value, 1),
            _ => return self.combine(summary, &sum::negate(value), -1),
        };
        summary.count = count;
    }

    /// Adds the aggregate of `count` further values.
    pub fn combine(&self, summary: &mut Summary, value: &Value, count: i64) {
        let was_empty = summary.count == 0;
        summary.count += count;
        summary.value = match (&self.function, &summary.value, value) {
            (Count, ..) => return,
            _ if summary.count == 0 => Value::Null,
            _ if was_empty => value.clone(),
            (Sum | Avg, old, new) => sum::add(old, new, &self.result_type),
            (Min, old, new) if new < old => new.clone(),
            (Max, old, new) if new > old => new.clone(),
            (LastValue, _, new) => new.clone(),
            (ListAgg(separator), Value::String(a), Value::String(b)) => {
                format!("{a}{separator}{b}").as_str().into()
            }
            _ => return,
        };
    }

    /// Fails if the result exceeds its type.
    pub fn result(&self, summary: &Summary) -> std::result::Result<Value, EvalError> {
        let result = match self.function {
            Count => Some(Value::Int(summary.count)),
            Sum | Avg if summary.count == 0 => Some(Value::Null),
            Sum => self.quotient(&summary.value, 1),
            Avg => self.quotient(&summary.value, summary.count),
            VarPop | StddevPop => self.dispersion(summary, summary.count),
            VarSamp | StddevSamp => self.dispersion(summary, summary.count - 1),
            Collect => Some(Value::List(summary.items().into())),
            Lag(offset) if summary.items().len() <= offset => Some(Value::Null),
            Lag(_) | Rank | DenseRank => {
                Some(summary.items().first().cloned().unwrap_or(Value::Null))
            }
            Min | Max | FirstValue | LastValue | ListAgg(_) | ArrayAgg | Nth(_) => {
                Some(summary.value.clone())
            }
        };
        result.ok_or_else(|| {
            let name = match self.function {
                Sum => "a SUM",
                Avg => "an AVG",
                _ => "a variance or standard deviation",
            };
            EvalError(format!("{name} overflows {}", self.result_type))
        })
    }

    fn quotient(&self, total: &Value, divisor: i64) -> Option<Value> {
        sum::divide(total, self.argument_scale, divisor, &self.result_type)
    }

    fn dispersion(&self, summary: &Summary, divisor: i64) -> Option<Value> {
        let ([_, Value::Double(squares)], 1..) = (summary.items(), divisor) else {
            return Some(Value::Null);
        };
        // Retractions can leave a negative rounding error.
        let variance = squares.clamp(0.0, f64::INFINITY) / divisor as f64;
        let result = if matches!(self.function, VarPop | VarSamp) {
            variance
        } else {
            variance.sqrt()
        };
        cast(&Value::Double(result), &DataType::Double, &self.result_type).ok()
    }
}

/// Welford's update of the mean and the sum of squared deviations. `count` includes the change.
fn update_moments(moments: &[Value], value: &Value, weight: i64, count: i64) -> Value {
    let (Value::Double(value), 1..) = (value, count) else {
        return Value::Null;
    };
    let (mean, squares) = match *moments {
        [Value::Double(mean), Value::Double(squares)] => (mean, squares),
        _ => (0.0, 0.0),
    };
    let delta = (value - mean) * weight as f64;
    let mean = mean + delta / count as f64;
    let squares = if count == 1 {
        0.0
    } else {
        squares + delta * (value - mean)
    };
    Value::List([mean, squares].map(Value::Double).into())
}

/// Updates a map from values to their occurrences, whose keys are sorted.
fn update_multiset(entries: &[Value], value: &Value, weight: i64) -> Value {
    let start = 2 * entries
        .as_chunks::<2>()
        .0
        .partition_point(|[key, _]| key < value);
    let (count, rest) = match &entries[start..] {
        [key, Value::Int(count), rest @ ..] if key == value => (count + weight, rest),
        rest => (weight, rest),
    };
    let entry = [value.clone(), Value::Int(count)];
    Value::List(
        [
            &entries[..start],
            if count > 0 { &entry } else { &[] },
            rest,
        ]
        .concat()
        .into(),
    )
}
