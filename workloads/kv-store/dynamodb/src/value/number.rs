//! Decimal numbers with 38 significant digits.

use std::fmt;
use std::str::FromStr;

use bigdecimal::BigDecimal;

use crate::error::{Error, Result, require};

const MAX_DIGITS: usize = 38;
const MIN_EXPONENT: i64 = -130;
const MAX_EXPONENT: i64 = 125;
const ZERO: u8 = 0x80;
const POSITIVE: u8 = 0x81;

/// A number in a canonical encoding whose byte order is the numeric order.
///
/// A positive number is [`POSITIVE`], the biased exponent, the ASCII digits and a NUL. A negative
/// number is the bitwise complement of its magnitude.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number(Vec<u8>);

impl Number {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The inverse of [`Self::as_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let number = Self(bytes.to_vec());
        let is_valid = match number.magnitude().0.as_slice() {
            [POSITIVE, _, digits @ .., 0] => {
                !digits.is_empty() && digits.iter().all(u8::is_ascii_digit)
            }
            _ => bytes == [ZERO],
        };
        is_valid.then_some(number)
    }

    /// The size that counts towards DynamoDB's limits.
    pub fn size(&self) -> usize {
        self.0.len().saturating_sub(3).div_ceil(2) + 1
    }

    pub fn negated(&self) -> Self {
        if self.0 == [ZERO] {
            return self.clone();
        }
        Self(self.0.iter().map(|byte| !byte).collect())
    }

    /// The exact sum. Fails if it is out of range or has too many digits.
    pub fn plus(&self, other: &Self) -> Result<Self> {
        let decimal = |number: &Self| {
            BigDecimal::from_str(&number.to_string()).expect("a number prints as a decimal")
        };
        let (digits, scale) = (decimal(self) + decimal(other)).into_bigint_and_exponent();
        format!("{digits}e{}", -scale).parse()
    }

    fn is_negative(&self) -> bool {
        self.0.first() == Some(&!POSITIVE)
    }

    fn magnitude(&self) -> Self {
        if self.is_negative() {
            self.negated()
        } else {
            self.clone()
        }
    }
}

impl From<usize> for Number {
    fn from(value: usize) -> Self {
        value
            .to_string()
            .parse()
            .expect("a usize has fewer than 38 digits")
    }
}

impl FromStr for Number {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let malformed = || {
            Error::validation(format!(
                "The parameter cannot be converted to a numeric value: {text:.200}"
            ))
        };
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i32 = exponent.parse().map_err(|_| malformed())?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
            return Err(malformed());
        }
        let digits = digits.trim_start_matches('0');
        if digits.is_empty() {
            return Ok(Self(vec![ZERO]));
        }
        let exponent = i64::from(exponent) + digits.len() as i64 - fraction.len() as i64 - 1;
        let digits = digits.trim_end_matches('0');
        require!(
            digits.len() <= MAX_DIGITS,
            "Attempting to store more than {MAX_DIGITS} significant digits in a Number"
        );
        require!(
            exponent <= MAX_EXPONENT,
            "Number overflow. Attempting to store a number with magnitude larger than supported range"
        );
        require!(
            exponent >= MIN_EXPONENT,
            "Number underflow. Attempting to store a number with magnitude smaller than supported range"
        );
        let magnitude = Self(
            [
                &[POSITIVE, (exponent - MIN_EXPONENT) as u8],
                digits.as_bytes(),
                &[0],
            ]
            .concat(),
        );
        Ok(if text.starts_with('-') {
            magnitude.negated()
        } else {
            magnitude
        })
    }
}

impl fmt::Display for Number {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_negative() {
            return write!(out, "-{}", self.negated());
        }
        let [_, exponent, digits @ .., _] = self.0.as_slice() else {
            return out.write_str("0");
        };
        let digits = str::from_utf8(digits).expect("digits are ASCII");
        let point = i64::from(*exponent) + MIN_EXPONENT + 1;
        let places = point.unsigned_abs() as usize;
        if point <= 0 {
            write!(out, "0.{}{digits}", "0".repeat(places))
        } else if places >= digits.len() {
            write!(out, "{digits:0<places$}")
        } else {
            write!(out, "{}.{}", &digits[..places], &digits[places..])
        }
    }
}
