//! Resolves a writer's schema against a table's fields once, and decodes records with the result.
//! Fields match by name, or else by an alias. A field that the writer lacks is `NULL`, unless the
//! table's own schema has a default.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_avro::{AvroSchema, Field as AvroField, Kind, Type, TypeId};
use quorate_stream_sql::time::{DAY, TIMESTAMPS};
use quorate_stream_sql::{DataType, Field, MAX_DECIMAL_PRECISION, Value};

use super::input::Input;
use crate::formats::connect_schema;
use crate::formats::time_unit::TimeUnit;
use crate::formats::{integer, map, nested_row, parse_scalar, utf8};

/// Unions of recursive records multiply the steps at every level of a table's type.
const MAX_STEPS: usize = 100_000;

/// Decodes the records of one schema.
pub struct Reader {
    schema: Arc<AvroSchema>,
    root: Step,
}

/// How to read one value. An `Option<usize>` is the size of a `fixed`.
enum Step {
    /// A null, or a default. It takes no bytes.
    Constant(Value),
    Boolean,
    Integer {
        multiplier: i64,
        divisor: i64,
        to: DataType,
    },
    /// A date or time whose schema names no unit. A value outside the range has another one.
    Unitless(Box<Step>, Range<i64>),
    /// A date or timestamp of Kafka Connect, which may be infinite.
    ConnectTime(TimeUnit, DataType),
    Float,
    Double,
    String,
    Bytes(Option<usize>),
    Unscaled(Option<usize>),
    Cast(Box<Step>, DataType, DataType),
    Enum(TypeId),
    Union(Vec<Step>),
    Array(Box<Step>),
    Map(DataType, Box<Step>),
    Record(Arc<[Field]>, Vec<FieldStep>),
    /// Fails only when it is reached: it may be an unused branch of a union.
    Mismatch(String),
}

enum FieldStep {
    Read(usize, Step),
    Skip(TypeId),
}

impl Step {
    /// The fields that a record reads, also if it is a branch of a union.
    fn read_fields(&self) -> Option<impl Iterator<Item = (&Field, &Self)>> {
        let branches = match self {
            Self::Union(branches) => branches,
            other => std::slice::from_ref(other),
        };
        let (fields, steps) = branches.iter().find_map(|it| match it {
            Self::Record(fields, steps) => Some((fields, steps)),
            _ => None,
        })?;
        Some(steps.iter().filter_map(|step| match step {
            FieldStep::Read(index, step) => Some((&fields[*index], step)),
            FieldStep::Skip(_) => None,
        }))
    }
}

impl Reader {
    pub fn new(schema: Arc<AvroSchema>, expected: Option<&AvroSchema>, fields: &[Field]) -> Self {
        let root = resolve(
            &schema,
            schema.root,
            &DataType::Row(fields.into()),
            expected.map(|it| (it, it.root)),
            &mut 0,
        );
        Self { schema, root }
    }

    /// Fills the slot of each field that the record has.
    pub fn read(&self, bytes: &[u8], slots: &mut [Option<Value>]) -> Result<(), String> {
        let (mut input, mut step) = (Input::new(bytes), &self.root);
        if let Step::Union(branches) = step {
            step = input.select(branches)?;
        }
        let Step::Record(fields, steps) = step else {
            return Err("the Avro value is not a record".into());
        };
        self.record(fields, steps, &mut input, slots)?;
        if !input.is_empty() {
            return Err("the record is longer than its schema".into());
        }
        Ok(())
    }

    /// The fields of the row `name` that the schema provides, if it has that row.
    pub fn provided_fields(&self, name: &str) -> Option<impl Iterator<Item = &String>> {
        let (_, row) = self.root.read_fields()?.find(|(it, _)| it.name == name)?;
        Some(row.read_fields()?.map(|(field, _)| &field.name))
    }

    fn record(
        &self,
        fields: &[Field],
        steps: &[FieldStep],
        input: &mut Input<'_>,
        slots: &mut [Option<Value>],
    ) -> Result<(), String> {
        for step in steps {
            match step {
                FieldStep::Skip(id) => input.skip(&self.schema, *id, 0)?,
                FieldStep::Read(index, step) => {
                    let value = self.value(step, input);
                    slots[*index] =
                        Some(value.map_err(|why| format!("{}: {why}", fields[*index].name))?);
                }
            }
        }
        Ok(())
    }

    fn value(&self, step: &Step, input: &mut Input<'_>) -> Result<Value, String> {
        input.count_value()?;
        let out_of_range = |to: &DataType| format!("the value does not fit {to}");
        Ok(match step {
            Step::Constant(value) => value.clone(),
            Step::Boolean => Value::Bool(input.array()? != [0]),
            Step::Integer {
                multiplier,
                divisor,
                to,
            } => {
                let number = input.long()?.div_euclid(*divisor).checked_mul(*multiplier);
                number
                    .and_then(|it| integer(it, to))
                    .ok_or_else(|| out_of_range(to))?
            }
            Step::Unitless(step, range) => {
                let value = self.value(step, input)?;
                if !value.as_int().is_some_and(|it| range.contains(&it)) {
                    return Err("the date or time is out of range; name its unit with a \
                                logicalType, or declare the column as BIGINT"
                        .into());
                }
                value
            }
            Step::ConnectTime(unit, to) => {
                connect_schema::time(input.long()?, *unit, to).ok_or_else(|| out_of_range(to))?
            }
            Step::Float => Value::Double(f32::from_le_bytes(input.array()?).into()),
            Step::Double => Value::Double(f64::from_le_bytes(input.array()?)),
            Step::String => utf8(input.bytes(None)?)?.into(),
            Step::Bytes(fixed) => Value::Bytes(input.bytes(*fixed)?.into()),
            Step::Unscaled(fixed) => Value::Decimal(
                unscaled(input.bytes(*fixed)?).ok_or("the decimal has too many digits")?,
            ),
            Step::Cast(step, from, to) => {
                crate::cast(&self.value(step, input)?, from, to).map_err(|_| out_of_range(to))?
            }
            Step::Enum(id) => match &self.schema.types[*id].kind {
                Kind::Enum { symbols, .. } => {
                    let symbol = input.select(symbols)?;
                    // One byte selects a symbol of any length, which is copied.
                    (0..symbol.len() / 32).try_for_each(|_| input.count_value())?;
                    symbol.as_str().into()
                }
                _ => unreachable!("the step was resolved from an enum"),
            },
            Step::Union(branches) => self.value(input.select(branches)?, input)?,
            Step::Array(item) => {
                let mut items = Vec::new();
                input
                    .blocks(&mut |input| self.value(item, input).map(|value| items.push(value)))?;
                Value::List(items.into())
            }
            Step::Map(key_type, value) => {
                let mut entries = BTreeMap::new();
                input.blocks(&mut |input| {
                    let key = parse_scalar(utf8(input.bytes(None)?)?, key_type);
                    entries.insert(
                        key.ok_or_else(|| out_of_range(key_type))?,
                        self.value(value, input)?,
                    );
                    Ok(())
                })?;
                map(entries)
            }
            Step::Record(fields, steps) => {
                let mut slots = vec![None; fields.len()];
                self.record(fields, steps, input, &mut slots)?;
                nested_row(fields, slots)?
            }
            Step::Mismatch(why) => return Err(why.clone()),
        })
    }
}

/// A big-endian number in two's complement.
fn unscaled(bytes: &[u8]) -> Option<i128> {
    let sign = -i128::from(bytes.first().is_some_and(|byte| *byte >= 0x80));
    let number = bytes.iter().try_fold(sign, |number, byte| {
        Some(number.checked_mul(256)? | i128::from(*byte))
    })?;
    (number.unsigned_abs() < 10_u128.pow(MAX_DECIMAL_PRECISION.into())).then_some(number)
}

fn resolve(
    schema: &AvroSchema,
    id: TypeId,
    to: &DataType,
    expected: Expected<'_>,
    steps: &mut usize,
) -> Step {
    *steps += 1;
    if *steps > MAX_STEPS {
        return Step::Mismatch("the Avro schema is too complex".into());
    }
    let from = &schema.types[id];
    match (&from.kind, to) {
        (Kind::Union(branches), _) => Step::Union(
            branches
                .iter()
                .map(|id| resolve(schema, *id, to, expected, steps))
                .collect(),
        ),
        (Kind::Array(id), DataType::Array(to)) => {
            Step::Array(resolve(schema, *id, to, expected, steps).into())
        }
        (Kind::Map(id), DataType::Map(key, to)) => Step::Map(
            DataType::clone(key),
            resolve(schema, *id, to, expected, steps).into(),
        ),
        (Kind::Enum { .. }, DataType::String) => Step::Enum(id),
        (Kind::Record(written), DataType::Row(fields)) => {
            resolve_record(schema, written, fields, expected, steps)
        }
        _ => resolve_scalar(from, to).unwrap_or_else(|| {
            Step::Mismatch(format!(
                "the Avro type {:.200} cannot be read as {to}",
                from.name
            ))
        }),
    }
}

/// The type in the table's own schema, if it has one, of the field that is being resolved.
type Expected<'a> = Option<(&'a AvroSchema, TypeId)>;

/// The fields of the record within any unions, arrays and maps.
fn record_fields(schema: &AvroSchema, id: TypeId) -> Option<&[AvroField]> {
    match &schema.types[id].kind {
        Kind::Record(fields) => Some(fields),
        Kind::Array(id) | Kind::Map(id) => record_fields(schema, *id),
        Kind::Union(branches) => branches.iter().find_map(|id| record_fields(schema, *id)),
        _ => None,
    }
}

fn resolve_record(
    schema: &AvroSchema,
    written: &[AvroField],
    fields: &Arc<[Field]>,
    expected: Expected<'_>,
    steps: &mut usize,
) -> Step {
    *steps += written.len();
    let mut field_steps = Vec::from_iter(written.iter().map(|it| FieldStep::Skip(it.type_id)));
    let declared = expected
        .and_then(|(schema, id)| record_fields(schema, id))
        .unwrap_or(&[]);
    for (index, field) in fields.iter().enumerate() {
        let declared = declared.iter().find(|it| it.name == field.name);
        // A written field goes to one column, and that of its own name comes first.
        let is_alias = |it: &AvroField| {
            (it.aliases.contains(&field.name)
                || declared.is_some_and(|own| own.aliases.contains(&it.name)))
                && fields.iter().all(|other| other.name != it.name)
        };
        let found = written
            .iter()
            .position(|it| it.name == field.name)
            .or_else(|| written.iter().position(is_alias));
        if let Some(found) = found {
            let expected = expected
                .zip(declared)
                .map(|((schema, _), it)| (schema, it.type_id));
            field_steps[found] = FieldStep::Read(
                index,
                resolve(
                    schema,
                    written[found].type_id,
                    &field.data_type,
                    expected,
                    steps,
                ),
            );
        } else if let Some(default) = declared.and_then(|it| it.default.as_ref()) {
            field_steps.push(FieldStep::Read(
                index,
                resolve_default(default, &field.data_type),
            ));
        }
    }
    Step::Record(Arc::clone(fields), field_steps)
}

fn resolve_default(default: &serde_json::Value, to: &DataType) -> Step {
    let value = match (default.to_string().as_str(), to) {
        ("null", _) => Some(Value::Null),
        ("[]", DataType::Array(_)) | ("{}", DataType::Map(..)) => Some(Value::List([].into())),
        (_, DataType::String) => default.as_str().map(Value::from),
        (text, _) => parse_scalar(text, to),
    };
    value.map_or_else(
        || Step::Mismatch(format!("its default cannot be read as {to}")),
        Step::Constant,
    )
}

/// The unit that a logical type names. Debezium writes none, and names a class instead.
fn time_unit(of: &Type) -> Option<TimeUnit> {
    let attribute = |name| of.attributes.get(name).and_then(|it| it.as_str());
    match attribute("logicalType") {
        Some(logical) => TimeUnit::of_logical_type(logical),
        None => TimeUnit::of_connect_name(attribute("connect.name")?),
    }
}

fn resolve_scalar(from: &Type, to: &DataType) -> Option<Step> {
    let (name, fixed) = match from.kind {
        Kind::Primitive => (from.name.as_str(), None),
        Kind::Fixed(size) => ("bytes", Some(size as usize)),
        _ => return None,
    };
    let logical = from
        .attributes
        .get("logicalType")
        .and_then(|it| it.as_str());
    let scaled = |multiplier, divisor| Step::Integer {
        multiplier,
        divisor,
        to: to.clone(),
    };
    let unit = time_unit(from);
    let unitless = |step: Step, range| Step::Unitless(step.into(), range);
    let connect_unit = unit.filter(|_| from.attributes.contains_key("connect.name"));
    Some(match (name, to) {
        ("int", DataType::Date) if let Some(unit @ TimeUnit::Days) = connect_unit => {
            Step::ConnectTime(unit, to.clone())
        }
        ("long", DataType::Timestamp(_) | DataType::TimestampLtz(_))
            if let Some(unit @ (TimeUnit::Millis | TimeUnit::Micros | TimeUnit::Nanos)) =
                connect_unit =>
        {
            Step::ConnectTime(unit, to.clone())
        }
        ("null", _) => Step::Constant(Value::Null),
        ("boolean", DataType::Boolean) => Step::Boolean,
        ("int" | "long", _) if to.is_integer() => scaled(1, 1),
        ("int" | "long", _) if to.is_numeric() => {
            Step::Cast(scaled(1, 1).into(), DataType::BigInt, to.clone())
        }
        ("int", DataType::IntervalMonths) => scaled(1, 1),
        ("int", DataType::Date) => match unit {
            Some(TimeUnit::Days) => scaled(1, 1),
            Some(_) => return None,
            None => unitless(scaled(1, 1), TIMESTAMPS.start / DAY..TIMESTAMPS.end / DAY),
        },
        ("int" | "long", DataType::Time(_))
        | ("long", DataType::Timestamp(_) | DataType::TimestampLtz(_) | DataType::Interval) => {
            match (unit, to) {
                (Some(TimeUnit::Days), _) => return None,
                (Some(TimeUnit::Micros), _) => scaled(1, 1),
                (Some(TimeUnit::Nanos), _) => scaled(1, 1000),
                (Some(TimeUnit::Millis), _) | (None, DataType::Interval) => scaled(1000, 1),
                (None, DataType::Time(_)) => unitless(scaled(1000, 1), 0..DAY),
                (None, _) => unitless(scaled(1000, 1), TIMESTAMPS),
            }
        }
        ("float", DataType::Float | DataType::Double) => Step::Float,
        ("double", DataType::Double) => Step::Double,
        ("string" | "bytes", DataType::String) if fixed.is_none() => Step::String,
        // Debezium writes a column with a time zone as text.
        ("string", _) if to.is_timestamp() => {
            Step::Cast(Step::String.into(), DataType::String, to.clone())
        }
        ("string" | "bytes", DataType::Bytes) => Step::Bytes(fixed),
        ("bytes", DataType::Decimal(..)) if logical == Some("decimal") => {
            let scale = from
                .attributes
                .get("scale")
                .map_or(Some(0), |it| it.as_u64())?;
            let scale = u8::try_from(scale)
                .ok()
                .filter(|it| *it <= MAX_DECIMAL_PRECISION)?;
            Step::Cast(
                Step::Unscaled(fixed).into(),
                DataType::Decimal(MAX_DECIMAL_PRECISION, scale),
                to.clone(),
            )
        }
        _ => return None,
    })
}
