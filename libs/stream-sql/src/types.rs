//! SQL data types.

use std::fmt;
use std::sync::Arc;

/// Largest precision of a `DECIMAL`.
pub const MAX_DECIMAL_PRECISION: u8 = 38;
/// Largest number of fractional digits of a timestamp.
pub const MAX_TIMESTAMP_PRECISION: u8 = 6;

/// The type of a column or an expression. Each variant names its [`Value`](crate::Value).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataType {
    /// The type of a bare `NULL`.
    Null,
    /// `Value::Bool`.
    Boolean,
    /// `Value::Int` within 8 bits.
    TinyInt,
    /// `Value::Int` within 16 bits.
    SmallInt,
    /// `Value::Int` within 32 bits.
    Int,
    /// `Value::Int`.
    BigInt,
    /// `Value::Double`, rounded to an `f32`.
    Float,
    /// `Value::Double`.
    Double,
    /// `Value::Decimal`, with this precision and scale.
    Decimal(u8, u8),
    /// `Value::String`.
    String,
    /// `Value::Bytes`.
    Bytes,
    /// `Value::Int`: days since 1970-01-01.
    Date,
    /// `Value::Int`: microseconds since midnight. The parameter is the number of fractional digits.
    Time(u8),
    /// `Value::Int`: microseconds since 1970-01-01 00:00.
    Timestamp(u8),
    /// `Value::Int`: microseconds since the Unix epoch.
    TimestampLtz(u8),
    /// `Value::Int`: microseconds.
    Interval,
    /// `Value::Int`: months.
    IntervalMonths,
    /// `Value::List` of the elements.
    Array(Arc<DataType>),
    /// `Value::List` of alternating keys and values, with distinct keys.
    Map(Arc<DataType>, Arc<DataType>),
    /// `Value::List` of the fields.
    Row(Arc<[Field]>),
}

/// A column, or a field of a nested row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The name, which is case-sensitive.
    pub name: String,
    /// The type.
    pub data_type: DataType,
    /// False if a table declares it `NOT NULL` or as part of the primary key.
    pub nullable: bool,
}

impl Field {
    /// A nullable field.
    pub fn new(name: &str, data_type: DataType) -> Self {
        Self {
            name: name.to_owned(),
            data_type,
            nullable: true,
        }
    }
}

impl DataType {
    /// Whether this is one of the four integer types.
    pub fn is_integer(&self) -> bool {
        matches!(
            self,
            Self::TinyInt | Self::SmallInt | Self::Int | Self::BigInt
        )
    }

    /// Whether this is `FLOAT` or `DOUBLE`.
    pub fn is_floating(&self) -> bool {
        matches!(self, Self::Float | Self::Double)
    }

    /// Whether this is an integer, floating-point or decimal type.
    pub fn is_numeric(&self) -> bool {
        self.is_integer() || self.is_floating() || matches!(self, Self::Decimal(..))
    }

    /// Whether this is `TIMESTAMP` or `TIMESTAMP_LTZ`.
    pub fn is_timestamp(&self) -> bool {
        matches!(self, Self::Timestamp(_) | Self::TimestampLtz(_))
    }

    /// Whether this is an array, a map or a row.
    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Map(..) | Self::Row(_))
    }
}

impl fmt::Display for DataType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Boolean => f.write_str("BOOLEAN"),
            Self::TinyInt => f.write_str("TINYINT"),
            Self::SmallInt => f.write_str("SMALLINT"),
            Self::Int => f.write_str("INT"),
            Self::BigInt => f.write_str("BIGINT"),
            Self::Float => f.write_str("FLOAT"),
            Self::Double => f.write_str("DOUBLE"),
            Self::Decimal(precision, scale) => write!(f, "DECIMAL({precision}, {scale})"),
            Self::String => f.write_str("STRING"),
            Self::Bytes => f.write_str("BYTES"),
            Self::Date => f.write_str("DATE"),
            Self::Time(precision) => write!(f, "TIME({precision})"),
            Self::Timestamp(precision) => write!(f, "TIMESTAMP({precision})"),
            Self::TimestampLtz(precision) => write!(f, "TIMESTAMP_LTZ({precision})"),
            Self::Interval => f.write_str("INTERVAL DAY TO SECOND"),
            Self::IntervalMonths => f.write_str("INTERVAL YEAR TO MONTH"),
            Self::Array(element) => write!(f, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Row(fields) => {
                let fields: Vec<_> = fields.iter().map(Field::to_string).collect();
                write!(f, "ROW<{}>", fields.join(", "))
            }
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.data_type)
    }
}
