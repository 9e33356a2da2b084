//! The definition of one numeric setting: its name, default and bounds. The CRD, its CEL rules, the configuration file and the
//! servers all take them from here.

use std::ops::RangeInclusive;

/// One numeric setting of a kind, with its default and bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The field of the spec: a block and a name, such as `limits.maxKeyBytes`.
    pub field: &'static str,
    /// The default value.
    pub default: i64,
    /// The minimum; never negative.
    pub min: i64,
    /// The maximum; `i64::MAX` if unbounded.
    pub max: i64,
    /// What is counted.
    pub unit: Unit,
}

/// What a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Bytes,
    Milliseconds,
    /// A plain count.
    Count,
}

impl Limit {
    /// The block of the spec that has the field, such as `limits`.
    pub fn block(&self) -> &'static str {
        self.field.split_once('.').map_or("", |(block, _)| block)
    }

    /// The field in its block, which is also the key of the configuration file, such as `maxKeyBytes`.
    pub fn key(&self) -> &'static str {
        self.field
            .split_once('.')
            .map_or(self.field, |(_, key)| key)
    }

    /// The field of a program's settings, such as `max_key_bytes`.
    pub fn id(&self) -> String {
        let mut id = String::new();
        for letter in self.key().chars() {
            if letter.is_ascii_uppercase() {
                id.push('_');
            }
            id.push(letter.to_ascii_lowercase());
        }
        id
    }

    /// The allowed range, unsigned.
    pub const fn range(&self) -> RangeInclusive<u64> {
        let max = match self.max {
            i64::MAX => u64::MAX,
            max => max.unsigned_abs(),
        };
        RangeInclusive::new(self.min.unsigned_abs(), max)
    }

    /// The allowed range as text that follows the field name: `must be 1 to 32768 (32 KiB)`.
    pub fn requirement(&self) -> String {
        let min = self.unit.format_amount(self.min);
        match self.max {
            i64::MAX => format!("must be at least {min}"),
            max => format!("must be {min} to {}", self.unit.format_amount(max)),
        }
    }
}

impl Unit {
    /// Formats a number, followed by its human-readable form in parentheses.
    pub fn format_amount(self, number: i64) -> String {
        let names: &[(i64, &str)] = match self {
            Self::Bytes => &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")],
            Self::Milliseconds => &[
                (86_400_000, "days"),
                (3_600_000, "hours"),
                (60_000, "minutes"),
                (1000, "seconds"),
            ],
            Self::Count => &[],
        };
        let whole = names
            .iter()
            .find(|(size, _)| number >= *size && number % size == 0);
        match whole.map(|(size, name)| (number / size, *name)) {
            None => number.to_string(),
            Some((1, name)) => format!("{number} (1 {})", name.trim_end_matches('s')),
            Some((count, name)) => format!("{number} ({count} {name})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Limit = Limit {
        field: "limits.maxKeyBytes",
        default: 4096,
        min: 1,
        max: 32 << 10,
        unit: Unit::Bytes,
    };

    #[test]
    fn a_limit_has_a_name_for_each_reader() {
        assert_eq!((LIMIT.block(), LIMIT.key()), ("limits", "maxKeyBytes"));
        assert_eq!(LIMIT.id(), "max_key_bytes");
    }

    #[test]
    fn amounts_are_formatted_with_units() {
        assert_eq!(LIMIT.requirement(), "must be 1 to 32768 (32 KiB)");
        let open = Limit {
            max: i64::MAX,
            ..LIMIT
        };
        assert_eq!(open.requirement(), "must be at least 1");
        assert_eq!(open.range(), 1..=u64::MAX);
        for (unit, number, expected) in [
            (Unit::Bytes, 1 << 20, "1048576 (1 MiB)"),
            (Unit::Bytes, 1025, "1025"),
            (Unit::Milliseconds, 1000, "1000 (1 second)"),
            (Unit::Milliseconds, 600_000, "600000 (10 minutes)"),
            (Unit::Milliseconds, 1, "1"),
            (Unit::Count, 4096, "4096"),
        ] {
            assert_eq!(unit.format_amount(number), expected);
        }
    }
}
