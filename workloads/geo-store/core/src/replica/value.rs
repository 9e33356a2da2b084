//! What a row's live entries mean: its types, and the value of a counter or register.

use std::cmp::Ordering;

use bytes::Bytes;
use strum::VariantArray;

use super::entry::{Entry, Kind};
use super::float;
use super::row::Row;
use crate::api::{DataType, Error};

/// The longest number in a max or min register.
const MAX_NUMBER_BYTES: usize = 64;

/// A set of types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Types(u16);

impl Types {
    pub fn only(data_type: DataType) -> Self {
        Self(1 << data_type as u16)
    }

    /// The types with live entries in a row. Increments of an LWW register that holds an integer belong to the register.
    pub fn of(row: &Row) -> Self {
        let types = row.all_live().filter_map(|entry| entry.id.kind.data_type());
        let types = Self(types.fold(0, |all, data_type| all | Self::only(data_type).0));
        if types.contains(DataType::PnCounter)
            && (base(row).is_some() || float::incremented(row).is_some())
        {
            types.without(DataType::PnCounter)
        } else {
            types
        }
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn contains(self, data_type: DataType) -> bool {
        self.0 & Self::only(data_type).0 != 0
    }

    pub fn without(self, data_type: DataType) -> Self {
        Self(self.0 & !Self::only(data_type).0)
    }

    /// The type that wins a type conflict.
    pub fn winner(self) -> Option<DataType> {
        Some(DataType::VARIANTS[self.0.checked_ilog2()? as usize])
    }

    /// The types, with the winner first.
    pub fn iter(mut self) -> impl Iterator<Item = DataType> {
        std::iter::from_fn(move || self.winner().inspect(|winner| self = self.without(*winner)))
    }
}

pub fn is_set(data_type: DataType) -> bool {
    matches!(
        data_type,
        DataType::GSet | DataType::TwoPhaseSet | DataType::OrSet
    )
}

pub fn is_register(data_type: DataType) -> bool {
    Kind::Value(data_type).has_value() || data_type == DataType::JsonRegister
}

pub fn wrong_type(found: DataType, expected: impl std::fmt::Display) -> Error {
    Error::WrongType(format!("wrong type: expected {expected}, found {found}"))
}

/// Whether the row of a set element makes it a member.
pub fn is_member(row: &Row) -> bool {
    row.has(Kind::Element) && !row.has(Kind::TwoPhaseRemoval)
}

/// The winning entry of an LWW, max or min register. Of equal ones, that of the higher actor wins.
pub fn winner(row: &Row, kind: Kind) -> Option<&Entry> {
    if kind == Kind::LWW {
        return row.last_write();
    }
    row.live(kind)
        .max_by(|a, b| compare_numbers(kind, &a.value, &b.value))
}

/// The integer in an LWW register, if it is written as Redis requires: in 64 bits, without a plus sign or leading zeros.
pub fn base(row: &Row) -> Option<i64> {
    if row.has(Kind::FloatCounter) {
        return float::integer_base(row);
    }
    let text = &winner(row, Kind::LWW)?.value[..];
    if !matches!(text, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]) || text.len() > 20 {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// A counter's value. A PN-counter starts from the integer in the LWW register.
pub fn counter(row: &Row, kind: Kind) -> i128 {
    let base = base(row).filter(|_| kind == Kind::PN_COUNTER).unwrap_or(0);
    row.live(kind)
        .map(Entry::net_total)
        .fold(base.into(), i128::saturating_add)
}

/// The value of an LWW, max or min register.
pub fn register(row: &Row, kind: Kind) -> Bytes {
    if kind == Kind::LWW
        && let Some(text) = float::text(row)
    {
        let text = base(row).map_or(text, |_| counter(row, Kind::PN_COUNTER).to_string());
        return text.into();
    }
    if kind == Kind::LWW && row.has(Kind::PN_COUNTER) && base(row).is_some() {
        return counter(row, Kind::PN_COUNTER).to_string().into();
    }
    winner(row, kind)
        .map(|entry| entry.value.clone())
        .unwrap_or_default()
}

/// Whether the text is a finite number in JSON syntax.
pub fn is_number(text: &[u8]) -> bool {
    text.len() <= MAX_NUMBER_BYTES
        && text.trim_ascii().len() == text.len()
        && serde_json::from_slice::<f64>(text).is_ok()
}

/// Orders the values of a max or min register, with the winner last. Integers of up to 128 bits compare exactly with each
/// other, and all else as 64-bit floats.
pub fn compare_numbers(kind: Kind, a: &[u8], b: &[u8]) -> Ordering {
    let parse = |text: &[u8]| {
        let text = std::str::from_utf8(text).unwrap_or_default();
        let float: f64 = text.parse().unwrap_or_default();
        (float, text.parse().unwrap_or(float as i128))
    };
    let ((float_a, integer_a), (float_b, integer_b)) = (parse(a), parse(b));
    let order = float_a
        .total_cmp(&float_b)
        .then(integer_a.cmp(&integer_b))
        .then(a.cmp(b));
    if kind == Kind::Value(DataType::MinRegister) {
        order.reverse()
    } else {
        order
    }
}
