//! Floating-point counters: the number in an LWW register plus every actor's increments.
//!
//! An entry's total holds two `f64`s, a sum and its rounding error. Sequential increments therefore
//! read back as in Redis, although the terms are added in another order.

use quorate_resp::double;

use super::entry::{Entry, Kind};
use super::row::Row;
use super::value::winner;

/// A compensated sum.
#[derive(Clone, Copy, Default)]
struct Sum {
    high: f64,
    low: f64,
}

impl Sum {
    fn decode(total: i128) -> Self {
        Self {
            high: f64::from_bits(total as u64),
            low: f64::from_bits((total >> 64) as u64),
        }
    }

    fn encode(self) -> i128 {
        i128::from(self.low.to_bits()) << 64 | i128::from(self.high.to_bits())
    }

    /// Knuth's TwoSum.
    fn exact(a: f64, b: f64) -> Self {
        let high = a + b;
        if !high.is_finite() {
            return Self { high, low: 0.0 };
        }
        let from_b = high - a;
        Self {
            high,
            low: (a - (high - from_b)) + (b - from_b),
        }
    }

    fn plus(self, term: f64) -> Self {
        let sum = Self::exact(self.high, term);
        Self::exact(sum.high, sum.low + self.low)
    }
}

/// An entry's total after an increment that takes the value from `old` to `new`.
pub fn advance(total: i128, old: f64, new: f64) -> i128 {
    Sum::decode(total).plus(-old).plus(new).encode()
}

/// The register and its floating-point increments, unless the register is not a number.
fn sum(row: &Row) -> Option<Sum> {
    let base = winner(row, Kind::LWW).map_or(Some(0.0), |it| double::parse(&it.value))?;
    let terms = row.live(Kind::FloatCounter).flat_map(|entry| {
        let removed = Sum::decode(entry.removal.map_or(0, |it| it.total));
        let total = Sum::decode(entry.total);
        [total.high, -removed.high, total.low, -removed.low]
    });
    Some(terms.fold(Sum::default().plus(base), Sum::plus))
}

/// The row's number with all increments; 0 for an empty row. It is never NaN.
pub fn number(row: &Row) -> Option<f64> {
    let integers = row
        .live(Kind::PN_COUNTER)
        .map(Entry::net_total)
        .fold(0, i128::saturating_add);
    Some(sum(row)?.plus(integers as f64).high).filter(|it| !it.is_nan())
}

/// Like [`number`], if the row has floating-point increments.
pub fn incremented(row: &Row) -> Option<f64> {
    row.has(Kind::FloatCounter).then(|| number(row))?
}

/// What integer increments add to, if that is an integer.
pub fn integer_base(row: &Row) -> Option<i64> {
    let base = sum(row)?.high;
    (base.fract() == 0.0 && base.abs() < i64::MAX as f64).then_some(base as i64)
}

/// The score in the row of a sorted set's member, unless the member is absent.
pub fn score(row: &Row) -> Option<f64> {
    row.all_live().next().and_then(|_| number(row))
}
