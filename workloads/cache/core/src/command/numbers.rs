//! Counter commands, and the float arithmetic of `INCRBYFLOAT` and `HINCRBYFLOAT`.

use quorate_resp::{Decimal, integer};

use super::{Call, Refusal, Stop};
use crate::memory::Kind;

type Done = Result<(), Stop>;

/// INCR, DECR, INCRBY and DECRBY.
pub(super) fn incr(call: &mut Call<'_>) -> Done {
    let by = match call.args.len() {
        3 => call.integer(2)?,
        _ => 1,
    };
    let is_down = call.command.name.starts_with("decr");
    if is_down && by == i64::MIN {
        return Err(Refusal::other("decrement would overflow").into());
    }
    let by = if is_down { -by } else { by };
    let key = call.key(1);
    let found = call.look(&key, Kind::String)?;
    let old = match found {
        Some(place) => integer(call.entry(place).value()).ok_or(Refusal::NotInteger)?,
        None => 0,
    };
    let new = old.checked_add(by).ok_or(Refusal::Overflow)?;
    let digits = Decimal::of(new);
    match found {
        Some(place) => {
            let length = call.entry(place).value().len();
            call.space.splice(&key, place, 0..length, digits.bytes())?;
        }
        None => {
            call.space.set(&key, digits.bytes(), None)?;
        }
    }
    call.reply.integer(new);
    Ok(())
}

pub(super) fn incrbyfloat(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let found = call.look(&key, Kind::String)?;
    let old = found.map_or(&b"0"[..], |place| call.space.entry(place).value());
    let new = sum(old, call.word(2), Refusal::NotFloat)?;
    let expires = found.and_then(|place| call.entry(place).expires());
    call.space.set(&key, new.as_bytes(), expires)?;
    call.reply.bulk(new.as_bytes());
    Ok(())
}

/// The number of decimal places, as in Redis.
const DIGITS: u32 = 17;

/// Adds two floats and formats the sum as Redis does. It uses fixed point where the digits fit, so 0.1 + 0.2 is 0.3, as with
/// Redis's `long double`.
pub(super) fn sum(old: &[u8], by: &[u8], fault: Refusal) -> Result<String, Refusal> {
    let (old_float, by_float) = (
        float(old).ok_or(fault)?,
        float(by).ok_or(Refusal::NotFloat)?,
    );
    if let (Some(old), Some(by)) = (fixed(old), fixed(by))
        && let Some(sum) = old.checked_add(by)
    {
        return Ok(write_fixed(sum));
    }
    let sum = old_float + by_float;
    match sum.is_finite() {
        true => Ok(format!("{sum}")),
        false => Err(Refusal::NotFinite),
    }
}

/// Reads a number as C does: no spaces, no `nan`.
pub(super) fn float(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    text.parse::<f64>().ok().filter(|number| !number.is_nan())
}

/// A number in units of 10^-17, if it is written without exponent and fits.
fn fixed(text: &[u8]) -> Option<i128> {
    let (is_negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] => (false, digits),
        digits => (false, digits),
    };
    let point = digits
        .iter()
        .position(|byte| *byte == b'.')
        .unwrap_or(digits.len());
    let (whole, fraction) = digits.split_at(point);
    let fraction = fraction.get(1..).unwrap_or_default();
    if fraction.len() > DIGITS as usize {
        return None;
    }
    let mut number: i128 = 0;
    for digit in whole.iter().chain(fraction) {
        let digit = digit.checked_sub(b'0').filter(|digit| *digit < 10)?;
        number = number.checked_mul(10)?.checked_add(digit.into())?;
    }
    let number = number.checked_mul(10i128.pow(DIGITS - fraction.len() as u32))?;
    Some(if is_negative { -number } else { number })
}

fn write_fixed(number: i128) -> String {
    let unit = 10u128.pow(DIGITS);
    let sign = if number < 0 { "-" } else { "" };
    let (whole, fraction) = (number.unsigned_abs() / unit, number.unsigned_abs() % unit);
    let digits = format!("{whole}.{fraction:0width$}", width = DIGITS as usize);
    format!(
        "{sign}{}",
        digits.trim_end_matches('0').trim_end_matches('.')
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_written_as_redis_does() {
        let cases = [
            ("0", "0.1", "0.1"),
            ("0.1", "0.2", "0.3"),
            ("3", "1.5", "4.5"),
            ("1", "-1.1", "-0.1"),
            ("17179869184", "17179869184.5", "34359738368.5"),
            ("5.0", "-5", "0"),
            ("1e3", "1", "1001"),
            ("10.5", "0.1", "10.6"),
        ];
        for (old, by, expected) in cases {
            assert_eq!(
                sum(old.as_bytes(), by.as_bytes(), Refusal::NotFloat).as_deref(),
                Ok(expected)
            );
        }
        let refused = |old: &str, by: &str| {
            sum(old.as_bytes(), by.as_bytes(), Refusal::HashNotFloat).unwrap_err()
        };
        assert_eq!(refused("a", "1"), Refusal::HashNotFloat);
        assert_eq!(refused("1", " 1"), Refusal::NotFloat);
        assert_eq!(refused("1", "+inf"), Refusal::NotFinite);
    }
}
