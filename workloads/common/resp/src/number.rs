//! Decimal numbers as Redis reads and writes them.

/// A number in decimal digits, without an allocation.
#[derive(Clone, Copy, Debug)]
pub struct Decimal {
    digits: [u8; 20],
    start: u8,
}

impl Decimal {
    /// Formats a signed number.
    pub fn of(number: i64) -> Self {
        let mut decimal = Self::unsigned(number.unsigned_abs());
        if number < 0 {
            decimal.start -= 1;
            decimal.digits[decimal.start as usize] = b'-';
        }
        decimal
    }

    /// Formats an unsigned number, which has at most 20 digits.
    pub fn unsigned(mut number: u64) -> Self {
        let mut digits = [0; 20];
        let mut start = 20;
        loop {
            start -= 1;
            digits[start] = b'0' + (number % 10) as u8;
            number /= 10;
            if number == 0 {
                break;
            }
        }
        Self {
            digits,
            start: start as u8,
        }
    }

    /// The ASCII text.
    pub fn bytes(&self) -> &[u8] {
        &self.digits[self.start as usize..]
    }
}

/// Parses a canonical integer, as [`Decimal`] writes it: no `+`, no leading zeros and no spaces.
pub fn integer(text: &[u8]) -> Option<i64> {
    let (negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    match digits {
        [b'0'] if !negative => return Some(0),
        [b'1'..=b'9', ..] if digits.len() <= 19 => {}
        _ => return None,
    }
    let mut number = 0u64;
    for digit in digits {
        let digit = digit.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        // 19 digits always fit.
        number = number * 10 + u64::from(digit);
    }
    match negative {
        false => i64::try_from(number).ok(),
        true => 0i64.checked_sub_unsigned(number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip() {
        for number in [0, 1, -1, 10, 42, -99, i64::MAX, i64::MIN, i64::MIN + 1] {
            let decimal = Decimal::of(number);
            assert_eq!(decimal.bytes(), number.to_string().as_bytes());
            assert_eq!(integer(decimal.bytes()), Some(number));
        }
        assert_eq!(
            Decimal::unsigned(u64::MAX).bytes(),
            u64::MAX.to_string().as_bytes()
        );
    }

    #[test]
    fn non_canonical_numbers_are_rejected() {
        for text in [
            "",
            "-",
            "-0",
            "+1",
            "01",
            " 1",
            "1 ",
            "1.0",
            "a",
            "9223372036854775808",
            "-9223372036854775809",
            "99999999999999999999",
        ] {
            assert_eq!(integer(text.as_bytes()), None, "{text:?}");
        }
    }
}
