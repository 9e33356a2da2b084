//! Values at run time.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// One value per column.
pub type Row = Vec<Value>;

/// A value, whose meaning depends on its [`DataType`](crate::DataType).
///
/// Equality and order are total, as grouping needs them: `Null` equals itself and sorts first.
#[derive(Clone, Debug, Default)]
pub enum Value {
    /// SQL `NULL`, of any type.
    #[default]
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer, date, time, timestamp or interval.
    Int(i64),
    /// A `FLOAT` or `DOUBLE`.
    Double(f64),
    /// The unscaled digits of a decimal. The type has the scale.
    Decimal(i128),
    /// A character string.
    String(Arc<str>),
    /// A binary string.
    Bytes(Arc<[u8]>),
    /// An array, a map or a nested row.
    List(Arc<[Value]>),
}

impl Value {
    /// Whether this is `NULL`.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// The content of an `Int`.
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(*value),
            _ => None,
        }
    }

    /// The content of a `String`.
    #[inline]
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(value) => Some(value),
            _ => None,
        }
    }

    /// A timestamp in milliseconds, the unit of watermarks and windows.
    #[inline]
    pub fn as_millis(&self) -> Option<i64> {
        self.as_int().map(|micros| micros.div_euclid(1000))
    }

    /// The timestamp at `millis` since the epoch.
    #[inline]
    pub fn from_millis(millis: i64) -> Self {
        Self::Int(millis.saturating_mul(1000))
    }

    fn variant(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::Bool(_) => 1,
            Self::Int(_) => 2,
            Self::Double(_) => 3,
            Self::Decimal(_) => 4,
            Self::String(_) => 5,
            Self::Bytes(_) => 6,
            Self::List(_) => 7,
        }
    }
}

impl From<&str> for Value {
    #[inline]
    fn from(text: &str) -> Self {
        Self::String(text.into())
    }
}

impl Ord for Value {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(a), Self::Bool(b)) => a.cmp(b),
            (Self::Int(a), Self::Int(b)) => a.cmp(b),
            (Self::Double(a), Self::Double(b)) => a.total_cmp(b),
            (Self::Decimal(a), Self::Decimal(b)) => a.cmp(b),
            (Self::String(a), Self::String(b)) => a.cmp(b),
            (Self::Bytes(a), Self::Bytes(b)) => a.cmp(b),
            (Self::List(a), Self::List(b)) => a.cmp(b),
            _ => self.variant().cmp(&other.variant()),
        }
    }
}

impl PartialOrd for Value {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Value {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Value {}

impl Hash for Value {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Null => state.write_u8(0),
            Self::Bool(value) => value.hash(state),
            Self::Int(value) => value.hash(state),
            Self::Double(value) => value.to_bits().hash(state),
            Self::Decimal(value) => value.hash(state),
            Self::String(value) => value.hash(state),
            Self::Bytes(value) => value.hash(state),
            Self::List(value) => value.hash(state),
        }
    }
}
