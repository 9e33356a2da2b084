//! Floating-point counters: the number in an LWW register plus every actor's increments.
//!
//! An entry's total holds two `f64`s, a sum and its rounding error. Sequential increments therefore
//! read back as in Redis, although the terms are added in another order. A score is the nearest
//! `f64`. A string is read as a [`Decimal`] if the two `f64`s together spell one.

use quorate_resp::double;

use super::decimal::{Decimal, SCALE};
use super::entry::{Entry, Kind};
use super::row::Row;

/// Larger numbers are assigned instead of incremented, so that no sum of increments overflows.
const MAX_INCREMENTED: f64 = 1e290;
/// The relative error of a sum that stands for a decimal: far below that of a single `f64`.
const DECIMAL_ERROR: f64 = 1e-28;
/// From here on a single `f64` has no reliable decimal places, so every sum is read as a decimal.
const MIN_ALWAYS_DECIMAL: f64 = 1e15;

/// A compensated sum.
#[derive(Clone, Copy, Default)]
pub struct Sum {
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

    fn plus_sum(self, other: Self) -> Self {
        self.plus(other.high).plus(other.low)
    }

    fn minus(self, other: Self) -> Self {
        self.plus(-other.high).plus(-other.low)
    }

    fn of(number: f64) -> Self {
        Self::default().plus(number)
    }

    fn of_integer(integer: i128) -> Self {
        let high = integer as f64;
        Self::exact(high, (integer - high as i128) as f64)
    }

    /// Reads a number so that [`Sum::text`] gives it back: as one `f64` if that is enough.
    fn parse(text: &[u8]) -> Option<Self> {
        let nearest = Self::of(double::parse(text)?);
        Some(match Decimal::parse(text) {
            Some(decimal) if decimal.to_string() != nearest.text() => {
                let missing = Self::of_integer(decimal.units()).minus(nearest.in_units());
                nearest.plus(missing.high / SCALE as f64)
            }
            _ => nearest,
        })
    }

    /// The sum in the units of a [`Decimal`].
    fn in_units(self) -> Self {
        let scale = SCALE as f64;
        let high = self.high * scale;
        // A fused multiply-add gives the product's rounding error exactly.
        Self::exact(high, self.high.mul_add(scale, -high)).plus(self.low * scale)
    }

    fn decimal(self) -> Option<Decimal> {
        let units = Some(self.in_units()).filter(|it| it.high.is_finite())?;
        let rest = (units.high.fract() + units.low).round();
        let decimal = Decimal::from_units((units.high as i128).checked_add(rest as i128)?)?;
        let error = units.minus(Self::of_integer(decimal.units())).high;
        let is_exact = error.abs() <= units.high.abs() * DECIMAL_ERROR;
        (is_exact || self.high.abs() >= MIN_ALWAYS_DECIMAL).then_some(decimal)
    }

    fn text(self) -> String {
        self.decimal()
            .map_or_else(|| self.high.to_string(), |it| it.to_string())
    }
}

fn difference(old: Sum, new: Sum) -> Option<Sum> {
    (old.high.abs() < MAX_INCREMENTED && new.high.abs() < MAX_INCREMENTED).then(|| new.minus(old))
}

/// The increment that gives a member a score, unless the score must be assigned.
pub fn difference_to_score(row: &Row, new: f64) -> Option<Sum> {
    difference(Sum::of(number(row)?), Sum::of(new))
}

/// The increment that gives a string a value, unless the value must be assigned.
pub fn difference_to_text(row: &Row, new: &str) -> Option<Sum> {
    let old = with_integers(row, sum(row, Sum::parse)?);
    difference(old, Sum::parse(new.as_bytes())?)
}

/// An entry's total after an increment.
pub fn advance(total: i128, by: Sum) -> i128 {
    Sum::decode(total).plus_sum(by).encode()
}

/// The register and its floating-point increments, unless the register is not a number.
fn sum(row: &Row, parse: fn(&[u8]) -> Option<Sum>) -> Option<Sum> {
    let base = row
        .last_write()
        .map_or(Some(Sum::default()), |it| parse(&it.value))?;
    let terms = row.live(Kind::FloatCounter).flat_map(|entry| {
        let removed = Sum::decode(entry.removal.map_or(0, |it| it.total));
        let total = Sum::decode(entry.total);
        [total.high, -removed.high, total.low, -removed.low]
    });
    Some(terms.fold(base, Sum::plus))
}

fn with_integers(row: &Row, sum: Sum) -> Sum {
    let integers = row
        .live(Kind::PN_COUNTER)
        .map(Entry::net_total)
        .fold(0, i128::saturating_add);
    sum.plus_sum(Sum::of_integer(integers))
}

/// The row's number with all increments; 0 for an empty row. It is never NaN.
pub fn number(row: &Row) -> Option<f64> {
    let sum = sum(row, |text| double::parse(text).map(Sum::of))?;
    Some(with_integers(row, sum).high).filter(|it| !it.is_nan())
}

/// The value of a string that has floating-point increments, unless it is not a number.
pub fn text(row: &Row) -> Option<String> {
    incremented(row)?;
    Some(with_integers(row, sum(row, Sum::parse)?).text())
}

/// Like [`number`], if the row has floating-point increments.
pub fn incremented(row: &Row) -> Option<f64> {
    row.has(Kind::FloatCounter).then(|| number(row))?
}

/// What integer increments add to, if that is an integer.
pub fn integer_base(row: &Row) -> Option<i64> {
    sum(row, Sum::parse)?.text().parse().ok()
}

/// The score in the row of a sorted set's member, unless the member is absent.
pub fn score(row: &Row) -> Option<f64> {
    row.all_live().next().and_then(|_| number(row))
}
