//! The `csv` format in Flink's dialect: one line per record, without a header.

use quorate_stream_sql::{CsvOptions, DataType, Field, JsonOptions, Value};

use super::json::parse_scalar;
use super::{nested_row, utf8};
use crate::json_writer::write_value;

/// Flink quotes any longer text. A key must have the same bytes to reach the same partition.
const MAX_UNQUOTED_LENGTH: usize = 24;

/// Fills the slot of each field, and returns the first error that it ignored.
pub(super) fn read_row(
    bytes: &[u8],
    fields: &[Field],
    options: &CsvOptions,
    slots: &mut [Option<Value>],
) -> Result<Option<String>, String> {
    let line = utf8(bytes)?.trim_start_matches('\u{feff}');
    let mut rest = Some(line.trim_end_matches(['\r', '\n']));
    let mut used = fields.iter().zip(slots).peekable();
    let mut cell = String::new();
    let mut error = None;
    for name in &options.names {
        let Some(text) = rest else {
            error.get_or_insert(format!("the record ends before {name}"));
            break;
        };
        rest = read_cell(text, options, &mut cell)?;
        if let Some((field, slot)) = used.next_if(|(field, _)| field.name == *name) {
            *slot = parse(&cell, &field.data_type, options);
            if slot.is_none() {
                error.get_or_insert(format!("{name} is not a valid {}", field.data_type));
            }
        }
    }
    if rest.is_some_and(|rest| !rest.is_empty()) {
        return Err(format!(
            "the record has more than {} fields",
            options.names.len()
        ));
    }
    match error {
        Some(error) if !options.ignore_parse_errors => Err(error),
        ignored => Ok(ignored),
    }
}

/// Unquotes the first cell, and returns what follows its delimiter, if it has one.
fn read_cell<'a>(
    text: &'a str,
    options: &CsvOptions,
    cell: &mut String,
) -> Result<Option<&'a str>, &'static str> {
    cell.clear();
    let unquoted = options.quote.and_then(|quote| text.strip_prefix(quote));
    let mut is_quoted = unquoted.is_some();
    let mut letters = unquoted.unwrap_or(text).chars();
    while let Some(letter) = letters.next() {
        match letter {
            _ if is_quoted && Some(letter) == options.quote => {
                is_quoted = letters.as_str().starts_with(letter);
                if is_quoted {
                    cell.extend(letters.next());
                }
            }
            _ if Some(letter) == options.escape => cell.push(
                match letters.next().ok_or("the record ends in an escape")? {
                    '0' => '\0',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    other => other,
                },
            ),
            _ if is_quoted => cell.push(letter),
            _ if letter == options.delimiter => return Ok(Some(letters.as_str())),
            '\r' | '\n' => return Err("the record has several lines"),
            _ if unquoted.is_none() => cell.push(letter),
            ' ' => {}
            _ => return Err("the record has text after a closing quote"),
        }
    }
    if is_quoted {
        return Err("the record has an open quote");
    }
    Ok(None)
}

fn parse(cell: &str, data_type: &DataType, options: &CsvOptions) -> Option<Value> {
    let parts = cell.split(options.element_delimiter);
    match data_type {
        _ if options.null_literal.as_deref() == Some(cell) => Some(Value::Null),
        DataType::String | DataType::Bytes => parse_scalar(cell, data_type),
        DataType::Array(_) if cell.is_empty() => Some(Value::List([].into())),
        // This is how a null is written without a literal.
        _ if cell.is_empty() => Some(Value::Null),
        DataType::Array(element) => parts
            .map(|part| parse(part, element, options))
            .collect::<Option<_>>()
            .map(Value::List),
        DataType::Row(fields) if parts.clone().count() == fields.len() => {
            let slots = parts
                .zip(&**fields)
                .map(|(part, field)| parse(part, &field.data_type, options).map(Some));
            nested_row(fields, slots.collect::<Option<_>>()?).ok()
        }
        _ => parse_scalar(cell, data_type),
    }
}

pub(super) fn write_row<'a>(
    values: impl Iterator<Item = (&'a Field, &'a Value)>,
    options: &CsvOptions,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let mut line = String::new();
    for (field, value) in values {
        let cell = text(value, &field.data_type, options);
        let is_ambiguous = cell.contains([options.delimiter, '\r', '\n']);
        let is_text = !value.is_null()
            && !field.data_type.is_numeric()
            && field.data_type != DataType::Boolean;
        match options.quote {
            Some(quote) if is_ambiguous || is_text && needs_quotes(&cell, quote, options) => {
                line.push(quote);
                for letter in cell.chars() {
                    let is_doubled = letter == quote || Some(letter) == options.escape;
                    line.extend(std::iter::repeat_n(letter, 1 + usize::from(is_doubled)));
                }
                line.push(quote);
            }
            None if is_ambiguous => {
                return Err(format!(
                    "{} has a delimiter or a line break, and quotes are disabled",
                    field.name
                ));
            }
            _ => line += &cell,
        }
        line.push(options.delimiter);
    }
    line.pop();
    out.extend_from_slice(line.as_bytes());
    Ok(())
}

fn needs_quotes(cell: &str, quote: char, options: &CsvOptions) -> bool {
    cell.encode_utf16().count() > MAX_UNQUOTED_LENGTH
        || options.allow_comments && cell.starts_with('#')
        || cell.contains(|letter| {
            letter <= quote.max(options.delimiter) || Some(letter) == options.escape
        })
}

fn text(value: &Value, data_type: &DataType, options: &CsvOptions) -> String {
    let join = |parts: Vec<String>| parts.join(&options.element_delimiter.to_string());
    match (value, data_type) {
        (Value::Null, _) => options.null_literal.as_deref().unwrap_or("").to_owned(),
        (Value::String(text), _) => text.to_string(),
        (Value::List(items), DataType::Array(element)) => {
            join(items.iter().map(|it| text(it, element, options)).collect())
        }
        (Value::List(values), DataType::Row(fields)) => join(
            values
                .iter()
                .zip(&**fields)
                .map(|(it, field)| text(it, &field.data_type, options))
                .collect(),
        ),
        // The other types look as in JSON, and need no escapes there.
        _ => {
            let mut json = Vec::new();
            write_value(value, data_type, &JsonOptions::default(), &mut json);
            String::from_utf8_lossy(&json).trim_matches('"').to_owned()
        }
    }
}
