//! Redis counter commands (`INCR` and its variants), and the float arithmetic of `INCRBYFLOAT` and `HINCRBYFLOAT`.

use quorate_resp::{double, integer};

use super::{Call, CommandError, Done};
use crate::memory::Kind;

/// INCR, DECR, INCRBY and DECRBY.
pub(super) fn incr(call: &mut Call<'_>) -> Done {
    let by = match call.args.len() {
        3 => call.integer(2)?,
        _ => 1,
    };
    let is_down = call.command.name.starts_with("decr");
    if is_down && by == i64::MIN {
        return Err(CommandError::other("decrement would overflow").into());
    }
    let by = if is_down { -by } else { by };
    let key = call.key(1);
    let found = call.lookup(&key, Kind::String)?;
    let old = match found {
        Some(addr) => integer(call.entry(addr).value()).ok_or(CommandError::NotInteger)?,
        None => 0,
    };
    let new = old.checked_add(by).ok_or(CommandError::Overflow)?;
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(new).as_bytes();
    match found {
        Some(addr) => {
            let length = call.entry(addr).value().len();
            call.keyspace.splice(&key, addr, 0..length, digits)?;
        }
        None => {
            call.keyspace.set(&key, digits, None)?;
        }
    }
    call.reply.integer(new);
    Ok(())
}

pub(super) fn incrbyfloat(call: &mut Call<'_>) -> Done {
    let key = call.key(1);
    let found = call.lookup(&key, Kind::String)?;
    let old = found.map_or(&b"0"[..], |addr| call.keyspace.entry(addr).value());
    let new = sum(old, call.arg(2), CommandError::NotFloat)?;
    let expires = found.and_then(|addr| call.entry(addr).expires());
    call.keyspace.put_string(&key, new.as_bytes(), expires)?;
    call.reply.bulk(new.as_bytes());
    Ok(())
}

/// The number of decimal places, as in Redis.
const DIGITS: u32 = 17;

/// Adds two floats and formats the sum as Redis does. It uses fixed point where the digits fit, so 0.1 + 0.2 is 0.3, as with
/// Redis's `long double`.
pub(super) fn sum(old: &[u8], by: &[u8], error: CommandError) -> Result<String, CommandError> {
    let (old_float, by_float) = (
        double::parse(old).ok_or(error)?,
        double::parse(by).ok_or(CommandError::NotFloat)?,
    );
    if let (Some(old), Some(by)) = (fixed(old), fixed(by))
        && let Some(sum) = old.checked_add(by)
    {
        return Ok(write_fixed(sum));
    }
    let sum = old_float + by_float;
    match sum.is_finite() {
        true => Ok(format!("{sum}")),
        false => Err(CommandError::NotFinite),
    }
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
                sum(old.as_bytes(), by.as_bytes(), CommandError::NotFloat).as_deref(),
                Ok(expected)
            );
        }
        let refused = |old: &str, by: &str| {
            sum(old.as_bytes(), by.as_bytes(), CommandError::HashNotFloat).unwrap_err()
        };
        assert_eq!(refused("a", "1"), CommandError::HashNotFloat);
        assert_eq!(refused("1", " 1"), CommandError::NotFloat);
        assert_eq!(refused("1", "+inf"), CommandError::NotFinite);
    }
}
