//! Flink's type names.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::{Parsed, accept, peek_word, refuse, refuse_clauses, string};
use crate::error::Position;
use crate::limits::MAX_DEPTH;
use crate::session;
use crate::types::{DataType, Field, MAX_DECIMAL_PRECISION, MAX_TIMESTAMP_PRECISION};

/// The declared length of a string. As in Flink, only a `CAST` enforces it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Length {
    Any,
    AtMost(u32),
    Exactly(u32),
}

/// A type as written.
#[derive(Clone, Debug)]
pub(crate) struct DeclaredType {
    pub data_type: DataType,
    pub length: Length,
    pub nullable: bool,
    /// Whether an array or map within it has `NOT NULL` elements.
    pub has_required_elements: bool,
}

pub(super) fn parse_type(parser: &mut Parser<'_>, depth: usize) -> Parsed<DeclaredType> {
    if depth > MAX_DEPTH / 4 {
        return Err(ParserError::RecursionLimitExceeded);
    }
    let name = peek_word(parser, 0);
    let token = parser.next_token();
    let mut length = Length::Any;
    let mut has_required_elements = false;
    let data_type = match name.as_str() {
        "BOOLEAN" => DataType::Boolean,
        "TINYINT" => DataType::TinyInt,
        "SMALLINT" => DataType::SmallInt,
        "INT" | "INTEGER" => DataType::Int,
        "BIGINT" => DataType::BigInt,
        "FLOAT" => DataType::Float,
        "DOUBLE" => {
            accept(parser, "PRECISION");
            DataType::Double
        }
        "DECIMAL" | "DEC" | "NUMERIC" => {
            let (precision, scale) = parser.parse_optional_precision_scale()?;
            let (precision, scale) = (precision.unwrap_or(10), scale.unwrap_or(0));
            if !(1..=MAX_DECIMAL_PRECISION.into()).contains(&precision) || scale > precision {
                return refuse(
                    token.span,
                    "a DECIMAL needs a precision of 1 to 38, and a scale of at most its precision",
                );
            }
            DataType::Decimal(precision as u8, scale as u8)
        }
        "STRING" => DataType::String,
        "BYTES" => DataType::Bytes,
        "CHAR" | "VARCHAR" | "BINARY" | "VARBINARY" => {
            length = match (parser.parse_optional_precision()?, name.starts_with("VAR")) {
                (Some(0 | 0x8000_0000..), _) => {
                    return refuse(token.span, "a length must be 1 to 2147483647");
                }
                (None | Some(0x7fff_ffff), true) => Length::Any,
                (Some(length), true) => Length::AtMost(length as u32),
                (length, false) => Length::Exactly(length.unwrap_or(1) as u32),
            };
            if name.ends_with("CHAR") {
                DataType::String
            } else {
                DataType::Bytes
            }
        }
        "DATE" => DataType::Date,
        "TIME" => DataType::Time(precision(parser, 0)?),
        "TIMESTAMP_LTZ" => DataType::TimestampLtz(precision(parser, 6)?),
        "TIMESTAMP" => {
            let precision = precision(parser, 6)?;
            if accept(parser, "WITH LOCAL TIME ZONE") {
                DataType::TimestampLtz(precision)
            } else {
                refuse_clauses(parser, &["WITH TIME ZONE"])?;
                accept(parser, "WITHOUT TIME ZONE");
                DataType::Timestamp(precision)
            }
        }
        "ARRAY" | "MAP" => {
            parser.expect_token(&Token::Lt)?;
            let mut element = parse_type(parser, depth + 1)?;
            let collection = if name == "MAP" {
                parser.expect_token(&Token::Comma)?;
                let key = std::mem::replace(&mut element, parse_type(parser, depth + 1)?);
                DataType::Map(key.data_type.into(), element.data_type.into())
            } else {
                DataType::Array(element.data_type.into())
            };
            has_required_elements = !element.nullable || element.has_required_elements;
            parser.expect_token(&Token::Gt)?;
            collection
        }
        "MULTISET" => {
            parser.expect_token(&Token::Lt)?;
            let element = parse_type(parser, depth + 1)?.data_type;
            parser.expect_token(&Token::Gt)?;
            DataType::Map(element.into(), DataType::Int.into())
        }
        "ROW" => row(parser, depth, &mut has_required_elements)?,
        "" => return parser.expected("a type", token),
        _ => return refuse(token.span, &format!("the type {name} is not supported")),
    };
    let nullable = accept(parser, "NULL") || !accept(parser, "NOT NULL");
    Ok(DeclaredType {
        data_type,
        length,
        nullable,
        has_required_elements,
    })
}

fn precision(parser: &mut Parser<'_>, default: u64) -> Parsed<u8> {
    let span = parser.peek_token_ref().span;
    let precision = parser.parse_optional_precision()?.unwrap_or(default);
    if precision > MAX_TIMESTAMP_PRECISION.into() {
        if precision > 9 {
            return refuse(span, "the precision of a time must be 0 to 9");
        }
        session::ignore(
            Position::START.narrow(span),
            "a precision above 6: times are truncated to microseconds".to_owned(),
        );
        return Ok(MAX_TIMESTAMP_PRECISION);
    }
    Ok(precision as u8)
}

fn row(
    parser: &mut Parser<'_>,
    depth: usize,
    has_required_elements: &mut bool,
) -> Parsed<DataType> {
    let close = if parser.consume_token(&Token::LParen) {
        Token::RParen
    } else {
        parser.expect_token(&Token::Lt)?;
        Token::Gt
    };
    let mut seen = std::collections::BTreeSet::new();
    let fields = parser.parse_comma_separated(|parser| {
        let name = parser.parse_identifier()?;
        if !seen.insert(name.value.clone()) {
            return refuse(
                name.span,
                &format!("the field `{}` is declared twice", name.value),
            );
        }
        let DeclaredType {
            data_type,
            nullable,
            has_required_elements: in_field,
            ..
        } = parse_type(parser, depth + 1)?;
        *has_required_elements |= in_field;
        let _comment = parser.maybe_parse(string)?;
        Ok(Field {
            name: name.value,
            data_type,
            nullable,
        })
    })?;
    parser.expect_token(&close)?;
    Ok(DataType::Row(fields.into()))
}
