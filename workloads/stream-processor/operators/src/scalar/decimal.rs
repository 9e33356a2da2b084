//! Decimal arithmetic. Results round half up, and are `None` if they exceed their precision.

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{BigDecimal, RoundingMode, Signed, ToPrimitive};
use quorate_stream_sql::{DataType, Value};

/// Unscaled digits and their scale.
pub(crate) type Decimal = (i128, i32);

/// Bounds the work of parsing. No decimal has that many digits.
const MAX_DIGITS: usize = 400;
/// Up to the highest precision.
static POWERS_OF_TEN: [i128; 39] = {
    let mut powers = [1; 39];
    let mut exponent = 1;
    while exponent < powers.len() {
        powers[exponent] = powers[exponent - 1] * 10;
        exponent += 1;
    }
    powers
};

pub(crate) fn scale_of(data_type: &DataType) -> i32 {
    match data_type {
        DataType::Decimal(_, scale) => (*scale).into(),
        _ => 0,
    }
}

pub(super) fn convert(value: Decimal, to: &DataType) -> Option<Value> {
    if value.1 == scale_of(to) {
        return within_precision(Some(value.0), to);
    }
    divide(value, (1, 0), to)
}

pub(super) fn add(a: Decimal, b: Decimal, to: &DataType) -> Option<Value> {
    let scale = a.1.max(b.1);
    match aligned(a, b).and_then(|(a, b)| a.checked_add(b)) {
        Some(sum) => convert((sum, scale), to),
        None => from_big(&(big(a) + big(b)), to),
    }
}

pub(super) fn multiply(a: Decimal, b: Decimal, to: &DataType) -> Option<Value> {
    match a.0.checked_mul(b.0) {
        Some(product) => convert((product, a.1 + b.1), to),
        None => from_big(&(big(a) * big(b)), to),
    }
}

/// `b` is not zero.
pub(super) fn remainder(a: Decimal, b: Decimal, to: &DataType) -> Option<Value> {
    match aligned(a, b) {
        Some((x, y)) => convert((x % y, a.1.max(b.1)), to),
        None => from_big(&(big(a) % big(b)), to),
    }
}

/// `b` is not zero.
pub(crate) fn divide(a: Decimal, b: Decimal, to: &DataType) -> Option<Value> {
    let exponent = scale_of(to) - a.1 + b.1;
    let (up, down) = (exponent.max(0), (-exponent).max(0));
    let quotient = match shift(a.0, up).zip(shift(b.0, down)) {
        Some((x, 1)) => Some(x),
        Some((x, y)) => {
            let rounds_up = (x % y).unsigned_abs() * 2 >= y.unsigned_abs();
            Some(x / y + i128::from(rounds_up) * x.signum() * y.signum())
        }
        None => return divide_big((a.0.into(), a.1), b, to),
    };
    within_precision(quotient, to)
}

/// Like [`divide`], for a dividend of any size.
pub(crate) fn divide_big(a: (BigInt, i32), b: Decimal, to: &DataType) -> Option<Value> {
    let exponent = scale_of(to) - a.1 + b.1;
    let [x, y] = [(a.0, exponent), (b.0.into(), -exponent)]
        .map(|(digits, by)| BigInt::from(10).pow(by.max(0) as u32) * digits);
    let quotient = (x.abs() * 2u8 + y.abs()) / (y * 2u8) * x.signum();
    within_precision(quotient.to_i128(), to)
}

/// Rounds to a number of fractional digits, which can be negative.
pub(super) fn round(value: &BigDecimal, digits: i64, mode: RoundingMode) -> BigDecimal {
    value.with_scale_round(digits.clamp(-(MAX_DIGITS as i64), MAX_DIGITS as i64), mode)
}

/// Also returns `None` if the text is not a number.
pub(crate) fn parse(text: &str, to: &DataType) -> Option<Value> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.strip_prefix(['+', '-']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = || whole.bytes().chain(fraction.bytes());
    let exponent: i32 = exponent.parse().ok()?;
    if !(1..=MAX_DIGITS).contains(&digits().count())
        || exponent.unsigned_abs() as usize > MAX_DIGITS
        || !digits().all(|digit| digit.is_ascii_digit())
    {
        return None;
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let unscaled = digits().try_fold(0i128, |sum, digit| {
        sum.checked_mul(10)?.checked_add((digit - b'0').into())
    });
    match unscaled {
        Some(unscaled) => convert((sign * unscaled, fraction.len() as i32 - exponent), to),
        None => from_big(&text.parse().ok()?, to),
    }
}

pub(super) fn format((unscaled, scale): Decimal) -> String {
    let (sign, scale) = (if unscaled < 0 { "-" } else { "" }, scale as usize);
    let mut text = format!("{sign}{:01$}", unscaled.unsigned_abs(), scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    text
}

pub(super) fn to_double(value: Decimal) -> f64 {
    // Both operands are exact, so the quotient is correctly rounded.
    if value.0.unsigned_abs() < 1 << 53 && value.1 <= 18 {
        return value.0 as f64 / 10i64.pow(value.1 as u32) as f64;
    }
    format(value).parse().expect("a decimal is a number")
}

pub(super) fn big((unscaled, scale): Decimal) -> BigDecimal {
    BigDecimal::new(unscaled.into(), scale.into())
}

pub(super) fn from_big(value: &BigDecimal, to: &DataType) -> Option<Value> {
    let rounded = round(value, scale_of(to).into(), RoundingMode::HalfUp);
    within_precision(rounded.into_bigint_and_exponent().0.to_i128(), to)
}

fn within_precision(unscaled: Option<i128>, to: &DataType) -> Option<Value> {
    let DataType::Decimal(precision, _) = to else {
        unreachable!("decimal arithmetic has a decimal result");
    };
    let limit = POWERS_OF_TEN[usize::from(*precision)].unsigned_abs();
    let fits = |unscaled: &i128| unscaled.unsigned_abs() < limit;
    unscaled.filter(fits).map(Value::Decimal)
}

fn aligned(a: Decimal, b: Decimal) -> Option<(i128, i128)> {
    let scale = a.1.max(b.1);
    shift(a.0, scale - a.1).zip(shift(b.0, scale - b.1))
}

fn shift(unscaled: i128, digits: i32) -> Option<i128> {
    unscaled.checked_mul(*POWERS_OF_TEN.get(digits as usize)?)
}
