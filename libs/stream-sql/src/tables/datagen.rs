//! Options of the `datagen` connector.

use super::options::Options;
use crate::check::coercion::cast;
use crate::connector::{Datagen, Generator};
use crate::error::Result;
use crate::expr::Expr;
use crate::function::Function;
use crate::types::{DataType, Field};

const MAX_STRING_LENGTH: usize = 1 << 20;

/// Collects the generators of a table's columns.
pub(super) struct DatagenBuilder {
    pub datagen: Datagen,
    /// The generated columns. A nested row has one for each field.
    pub fields: Vec<Field>,
}

impl DatagenBuilder {
    pub fn new(options: &mut Options) -> Result<Self> {
        let rows_per_second = options
            .number("rows-per-second", 1, 1_000_000_000)?
            .unwrap_or(10_000);
        let rows = options.number("number-of-rows", 0, i64::MAX as u64)?;
        Ok(Self {
            datagen: Datagen {
                rows_per_second,
                rows,
                generators: Vec::new(),
            },
            fields: Vec::new(),
        })
    }

    /// Adds a column, and returns its definition over the generated ones.
    pub fn column(
        &mut self,
        options: &mut Options,
        name: &str,
        data_type: &DataType,
    ) -> Result<Expr> {
        if let DataType::Row(fields) = data_type {
            let fields = fields.iter().map(|field| {
                self.column(options, &format!("{name}.{}", field.name), &field.data_type)
            });
            return Ok(Expr::call(
                Function::List,
                fields.collect::<Result<_>>()?,
                data_type.clone(),
            ));
        }
        let generator = self.generator(options, name, data_type)?;
        let generated = match generator {
            Generator::Sequence(_) | Generator::Int(..) => DataType::BigInt,
            Generator::Double(..) => DataType::Double,
            Generator::String(_) => DataType::String,
            Generator::Timestamp(_) => DataType::TimestampLtz(3),
        };
        self.datagen.generators.push(generator);
        self.fields.push(Field::new(name, generated.clone()));
        Ok(cast(
            &Expr::column(self.fields.len() - 1, generated),
            data_type,
        ))
    }

    fn generator(
        &mut self,
        options: &mut Options,
        name: &str,
        data_type: &DataType,
    ) -> Result<Generator> {
        let key = |option| format!("fields.{name}.{option}");
        let largest = match data_type {
            DataType::TinyInt => i8::MAX.into(),
            DataType::SmallInt => i16::MAX.into(),
            DataType::Int => i32::MAX.into(),
            _ => i64::MAX,
        };
        let smallest = -largest - 1;
        if options.is(&key("kind"), "sequence", "random")? {
            if !data_type.is_numeric() && *data_type != DataType::String {
                return options
                    .position
                    .unsupported(&format!("a sequence of {data_type}"));
            }
            let start = options.required(&key("start"))?.number(smallest, largest)?;
            let length = options
                .required(&key("end"))?
                .number(start, largest)?
                .abs_diff(start)
                .saturating_add(1);
            self.datagen.rows = Some(self.datagen.rows.map_or(length, |rows| rows.min(length)));
            return Ok(Generator::Sequence(start));
        }
        Ok(match data_type {
            DataType::Boolean => Generator::Int(0, 1),
            DataType::String | DataType::Bytes => Generator::String(
                options
                    .number(&key("length"), 1, MAX_STRING_LENGTH)?
                    .unwrap_or(100),
            ),
            _ if data_type.is_integer() => {
                let min = options
                    .number(&key("min"), smallest, largest)?
                    .unwrap_or(smallest);
                Generator::Int(
                    min,
                    options
                        .number(&key("max"), min, largest)?
                        .unwrap_or(largest),
                )
            }
            _ if data_type.is_numeric() => {
                let largest = match *data_type {
                    DataType::Decimal(precision, scale) => {
                        10_f64.powi((precision - scale).into()) - 0.1_f64.powi(scale.into())
                    }
                    _ => f32::MAX.into(),
                };
                let min = options
                    .number(&key("min"), -largest, largest)?
                    .unwrap_or(0.0);
                Generator::Double(
                    min,
                    options
                        .number(&key("max"), min, largest)?
                        .unwrap_or(largest),
                )
            }
            _ if data_type.is_nested() => {
                return options
                    .position
                    .unsupported(&format!("generating {data_type}"));
            }
            _ => Generator::Timestamp(options.duration_ms(&key("max-past"))?.unwrap_or(0)),
        })
    }
}
