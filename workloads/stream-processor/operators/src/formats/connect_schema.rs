//! The schema that Kafka Connect's JSON converter writes beside each value.
//!
//! It says how decimals, dates and times are encoded, which their JSON alone does not show.

use std::collections::{BTreeMap, VecDeque};

use base64::prelude::{BASE64_STANDARD, Engine};
use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use quorate_stream_sql::time::{DAY, TIMESTAMPS};
use quorate_stream_sql::{DataType, Value};
use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::debezium::SchemaColumns;
use super::time_unit::{TimeUnit, infinity};
use super::{integer, json, utf8};

/// A table's schema changes rarely, but its partitions may stand at different versions.
const CACHED_SCHEMAS: usize = 8;
/// PostgreSQL's `numeric(p, s)` has at most 1,000 digits, which take 416 bytes.
const MAX_DECIMAL_BYTES: usize = 512;
const MAX_SCALE: u16 = 1000;

/// How a value is encoded. A struct, an array or a map is `Plain` if all its parts are.
#[derive(Debug)]
pub(super) enum ConnectType {
    Plain,
    /// The unscaled number in Base64, or with `decimal.format=NUMERIC` a JSON number.
    Decimal {
        scale: i64,
    },
    /// An object with the `scale` and the unscaled `value`.
    VariableScaleDecimal,
    Time(TimeUnit),
    /// Text in ISO 8601, or `infinity` or `-infinity`.
    ZonedTimestamp,
    Struct(BTreeMap<String, ConnectType>),
    /// An array or a map, with the type of its elements or values.
    Collection(Box<ConnectType>),
}

impl ConnectType {
    fn of(schema: &Json) -> Result<Self, String> {
        let name = schema["name"].as_str().unwrap_or("");
        if let Some(unit) = TimeUnit::of_connect_name(name) {
            return Ok(Self::Time(unit));
        }
        Ok(match (name, schema["type"].as_str()) {
            ("org.apache.kafka.connect.data.Decimal", _) => {
                let scale = schema["parameters"]["scale"].as_str();
                let scale = scale.and_then(|it| it.parse().ok());
                Self::Decimal {
                    scale: scale.ok_or("the record's schema has a decimal without a scale")?,
                }
            }
            ("io.debezium.data.VariableScaleDecimal", _) => Self::VariableScaleDecimal,
            ("io.debezium.time.ZonedTimestamp", _) => Self::ZonedTimestamp,
            (_, Some("struct")) => {
                let mut fields = BTreeMap::new();
                for field in schema["fields"].as_array().into_iter().flatten() {
                    let of_field = Self::of(field)?;
                    if let Some(name) = field["field"].as_str().filter(|_| !of_field.is_plain()) {
                        fields.insert(name.to_owned(), of_field);
                    }
                }
                if fields.is_empty() {
                    Self::Plain
                } else {
                    Self::Struct(fields)
                }
            }
            (_, Some(kind @ ("array" | "map"))) => {
                match Self::of(&schema[if kind == "array" { "items" } else { "values" }])? {
                    Self::Plain => Self::Plain,
                    element => Self::Collection(element.into()),
                }
            }
            _ => Self::Plain,
        })
    }

    pub fn is_plain(&self) -> bool {
        matches!(self, Self::Plain)
    }

    pub fn field(&self, name: &str) -> &Self {
        match self {
            Self::Struct(fields) => fields.get(name).unwrap_or(&Self::Plain),
            _ => &Self::Plain,
        }
    }

    pub fn element(&self) -> &Self {
        match self {
            Self::Collection(element) => element,
            _ => &Self::Plain,
        }
    }

    /// Converts a valid JSON value to a scalar type. A number column gets a time as it is written.
    pub fn convert(&self, text: &str, to: &DataType) -> Option<Value> {
        #[derive(Deserialize)]
        struct Scaled {
            scale: i64,
            value: String,
        }

        let takes_decimal = to.is_numeric() || *to == DataType::String;
        match (self, text.as_bytes()[0]) {
            (Self::Decimal { scale }, b'"') if takes_decimal => {
                decimal(&serde_json::from_str::<String>(text).ok()?, *scale, to)
            }
            (Self::VariableScaleDecimal, b'{') if takes_decimal => {
                let Scaled { scale, value } = serde_json::from_str(text).ok()?;
                decimal(&value, scale, to)
            }
            (Self::Time(unit), b'-' | b'0'..=b'9') if is_time(to) => {
                time(text.parse().ok()?, *unit, to)
            }
            (Self::ZonedTimestamp, b'"') if to.is_timestamp() && text.ends_with(r#"infinity""#) => {
                integer(infinity(text.contains('-')), to)
            }
            _ => json::scalar(text, to),
        }
    }
}

fn is_time(data_type: &DataType) -> bool {
    data_type.is_timestamp()
        || matches!(
            data_type,
            DataType::Date | DataType::Time(_) | DataType::Interval
        )
}

fn decimal(base64: &str, scale: i64, to: &DataType) -> Option<Value> {
    let bytes = BASE64_STANDARD.decode(base64).ok()?;
    if bytes.len() > MAX_DECIMAL_BYTES || scale.unsigned_abs() > MAX_SCALE.into() {
        return None;
    }
    let number = BigDecimal::new(BigInt::from_signed_bytes_be(&bytes), scale);
    json::scalar(&number.to_plain_string(), to)
}

pub(super) fn time(number: i64, unit: TimeUnit, to: &DataType) -> Option<Value> {
    let micros = match unit {
        _ if let Some(micros) = unit.infinite_timestamp(number) => micros,
        TimeUnit::Days => number.checked_mul(DAY)?,
        TimeUnit::Millis => number.checked_mul(1000)?,
        TimeUnit::Micros => number,
        TimeUnit::Nanos => number.div_euclid(1000),
    };
    let (value, is_valid) = match to {
        DataType::Date => (micros.div_euclid(DAY), TIMESTAMPS.contains(&micros)),
        DataType::Time(_) => (micros, (0..DAY).contains(&micros)),
        DataType::Interval => (micros, true),
        _ => (micros, TIMESTAMPS.contains(&micros)),
    };
    integer(value, to).filter(|_| is_valid)
}

/// What a record's schema says about its payload.
pub(super) struct ConnectSchema {
    pub declared: ConnectType,
    /// The fields of `after`, if the schema lists them.
    pub columns: Option<SchemaColumns>,
}

impl ConnectSchema {
    fn parse(text: &str) -> Result<Self, String> {
        let schema: Json = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let mut fields = schema["fields"].as_array().into_iter().flatten();
        let after = fields.find(|it| it["field"] == "after");
        let columns = after.and_then(|it| it["fields"].as_array()).map(|fields| {
            let names = fields.iter().filter_map(|it| it["field"].as_str());
            names.map(String::from).collect()
        });
        Ok(Self {
            declared: ConnectType::of(&schema)?,
            columns,
        })
    }
}

/// Separates records into their schema and their payload, and caches the latest schemas.
#[derive(Default)]
pub(super) struct ConnectSchemas(VecDeque<(String, ConnectSchema)>);

impl ConnectSchemas {
    /// Whether a record starts as the converter's do.
    pub fn is_wrapped(record: &[u8]) -> bool {
        let object = json::document(record).trim_ascii_start().strip_prefix(b"{");
        object.is_some_and(|it| it.trim_ascii_start().starts_with(br#""schema""#))
    }

    /// The payload and its schema. `None` if the record has no payload.
    pub fn unwrap<'a>(
        &mut self,
        record: &'a [u8],
    ) -> Result<Option<(&'a [u8], &ConnectSchema)>, String> {
        #[derive(Deserialize)]
        struct Wrapped<'a> {
            #[serde(borrow)]
            schema: Option<&'a RawValue>,
            #[serde(borrow)]
            payload: Option<&'a RawValue>,
        }

        let text = utf8(json::document(record))?;
        // A record of another shape would be quoted in the error.
        if !text.trim_ascii_start().starts_with('{') {
            return Err("the record is not a JSON object".into());
        }
        let Wrapped { schema, payload } =
            serde_json::from_str(text).map_err(|error| error.to_string())?;
        let Some(payload) = payload else {
            return Ok(None);
        };
        let schema = schema.map_or("null", RawValue::get);
        let known = self.0.iter().position(|(known, _)| known == schema);
        if known.is_none() {
            let parsed = ConnectSchema::parse(schema)?;
            self.0.truncate(CACHED_SCHEMAS - 1);
            self.0.push_front((schema.to_owned(), parsed));
        }
        let (_, schema) = &self.0[known.unwrap_or(0)];
        Ok(Some((payload.get().as_bytes(), schema)))
    }
}
