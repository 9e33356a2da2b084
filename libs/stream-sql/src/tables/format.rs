//! The options of each format, and the types that it can hold.

use super::options::{Options, is_name};
use crate::connector::{AvroOptions, CsvOptions, Debezium, Format, JsonOptions};
use crate::error::Result;
use crate::syntax::Property;
use crate::types::{DataType, Field};

const ROW_FORMATS: &[&str] = &["json", "csv", "avro", "avro-confluent", "raw"];
const CHANGE_FORMATS: &[&str] = &["debezium-json", "debezium-avro-confluent"];
const DEFAULT_PLACEHOLDER: &str = "__debezium_unavailable_value";
pub(super) const WHOLE_ROWS: &str = "whole-rows-without-repeats";

/// The key of one of a format's options. `option` is the one that names the format.
fn key(option: &Property, suffix: &str) -> String {
    let prefix = option.key.trim_end_matches("format");
    format!("{prefix}{}.{suffix}", option.value.to_ascii_lowercase())
}

/// The format that `option` names. For Debezium, that of the envelope.
pub(super) fn parse(
    options: &mut Options,
    option: &Property,
    allows_changes: bool,
    subject: String,
    fields: &[Field],
) -> Result<Format> {
    let name = option.choice(
        &[
            ROW_FORMATS,
            if allows_changes { CHANGE_FORMATS } else { &[] },
        ]
        .concat(),
    )?;
    let require = |holds: fn(&Field) -> bool, rule: &str| match fields.iter().find(|it| !holds(it))
    {
        Some(field) => option.invalid(&format!("cannot encode `{}`: {rule}", field.name)),
        None => Ok(()),
    };
    require(
        |it| has_string_keys(&it.data_type),
        "the keys of a map must be strings",
    )?;
    Ok(match name {
        "json" | "debezium-json" => Format::Json(json(options, option)?),
        "csv" => {
            require(
                fits_csv,
                "'csv' has no maps, and only one level of arrays and rows",
            )?;
            Format::Csv(csv(options, option, fields)?)
        }
        "avro" => {
            options.choice(&key(option, "encoding"), &["binary"])?;
            // Neither changes the bytes of a record.
            options.ignore(&[
                &key(option, "codec"),
                &key(option, "timestamp_mapping.legacy"),
            ]);
            Format::PlainAvro(fields.to_vec())
        }
        "raw" if fields.len() != 1 => return option.invalid("= 'raw' needs exactly one column"),
        "raw" => {
            require(
                fits_raw,
                "'raw' holds a string, bytes, a boolean, an integer or a floating-point number",
            )?;
            options.choice(&key(option, "charset"), &["UTF-8"])?;
            Format::Raw {
                little_endian: options.is(
                    &key(option, "endianness"),
                    "little-endian",
                    "big-endian",
                )?,
            }
        }
        _ => Format::Avro(confluent_avro(options, option, subject)?),
    })
}

/// The options of a Debezium format's envelope. `None` for another format.
pub(super) fn envelope(
    options: &mut Options,
    option: &Property,
    primary_key: &[usize],
) -> Result<Option<Debezium>> {
    let Ok(name) = option.choice(CHANGE_FORMATS) else {
        return Ok(None);
    };
    Ok(Some(Debezium {
        has_schema: name == "debezium-json" && options.flag(&key(option, "schema-include"))?,
        ignores_truncates: options.flag(&key(option, "ignore-truncates"))?,
        ignores_dropped_columns: options.flag(&key(option, "ignore-dropped-columns"))?,
        has_whole_rows_without_repeats: options.flag(&key(option, WHOLE_ROWS))?,
        primary_key: primary_key.to_vec(),
        placeholder: match options.take(&key(option, "unavailable.value.placeholder")) {
            Some(option) => placeholder(&option)?,
            None => DEFAULT_PLACEHOLDER.into(),
        },
        unused_columns: Vec::new(),
    }))
}

/// As in the connector's setting, the prefix `hex:` introduces bytes.
fn placeholder(option: &Property) -> Result<Vec<u8>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(digit(pair.first()?)? * 16 + digit(pair.get(1)?)?).ok();
    let bytes = match option.value.strip_prefix("hex:") {
        Some(digits) => digits.as_bytes().chunks(2).map(byte).collect(),
        None => Some(option.value.clone().into_bytes()),
    };
    match bytes {
        Some(bytes) if (1..=1024).contains(&bytes.len()) => Ok(bytes),
        _ => option.invalid("must be 1 to 1024 bytes, as text or as `hex:` and pairs of digits"),
    }
}

fn json(options: &mut Options, option: &Property) -> Result<JsonOptions> {
    let key = |suffix| key(option, suffix);
    // Decimals are never written with an exponent.
    options.choice(&key("encode.decimal-as-plain-number"), &["true"])?;
    options.ignore(&[&key("decode.json-parser.enabled")]);
    Ok(JsonOptions {
        iso_8601: options.is(&key("timestamp-format.standard"), "ISO-8601", "SQL")?,
        fail_on_missing_field: options.flag(&key("fail-on-missing-field"))?,
        ignore_parse_errors: options.flag(&key("ignore-parse-errors"))?,
        ignore_null_fields: options.flag(&key("encode.ignore-null-fields"))?,
        unencoded_bytes: None,
    })
}

fn csv(options: &mut Options, option: &Property, fields: &[Field]) -> Result<CsvOptions> {
    let key = |suffix| key(option, suffix);
    options.choice(&key("write-bigdecimal-in-scientific-notation"), &["false"])?;
    let has_quotes = !options.flag(&key("disable-quote-character"))?;
    let mut character = |suffix| {
        options
            .take(&key(suffix))
            .as_ref()
            .map(character)
            .transpose()
    };
    let csv = CsvOptions {
        names: fields.iter().map(|it| it.name.clone()).collect(),
        delimiter: character("field-delimiter")?.unwrap_or(','),
        element_delimiter: character("array-element-delimiter")?.unwrap_or(';'),
        quote: if has_quotes {
            character("quote-character")?.or(Some('"'))
        } else {
            None
        },
        escape: character("escape-character")?,
        null_literal: options.take(&key("null-literal")).map(|it| it.value),
        allow_comments: options.flag(&key("allow-comments"))?,
        ignore_parse_errors: options.flag(&key("ignore-parse-errors"))?,
    };
    if [csv.quote, csv.escape].contains(&Some(csv.delimiter)) {
        return option
            .invalid("needs a field delimiter other than its quote and escape characters");
    }
    Ok(csv)
}

fn character(option: &Property) -> Result<char> {
    let character = match option.value.strip_prefix("\\u") {
        Some(code) => u32::from_str_radix(code, 16).ok().and_then(char::from_u32),
        None if option.value == "\\t" => Some('\t'),
        None => option.value.parse().ok(),
    };
    character.map_or_else(
        || option.invalid("must be one character, \\t or \\uXXXX"),
        Ok,
    )
}

fn confluent_avro(
    options: &mut Options,
    option: &Property,
    subject: String,
) -> Result<AvroOptions> {
    let key = |suffix| key(option, suffix);
    let url = options
        .take(&key("url"))
        .or_else(|| options.take(&key("schema-registry.url")));
    if let Some(url) = &url
        && !matches!(url.value.split_once("://"), Some(("http" | "https", rest)) if is_name(rest, "._-[:]/%~"))
    {
        return url.invalid("must be one http:// or https:// URL");
    }
    let named = match options.text(&key("subject"))? {
        None => options.text(&key("schema-registry.subject"))?,
        named => named,
    };
    Ok(AvroOptions {
        url: url.map(|url| url.value),
        subject: named.unwrap_or(subject),
        reader_schema: options.take(&key("schema")).map(|it| it.value),
    })
}

fn fits_raw(field: &Field) -> bool {
    let data_type = &field.data_type;
    data_type.is_integer()
        || data_type.is_floating()
        || matches!(
            data_type,
            DataType::String | DataType::Bytes | DataType::Boolean
        )
}

fn fits_csv(field: &Field) -> bool {
    match &field.data_type {
        DataType::Array(element) => !element.is_nested(),
        DataType::Row(fields) => fields.iter().all(|it| !it.data_type.is_nested()),
        other => !other.is_nested(),
    }
}

fn has_string_keys(data_type: &DataType) -> bool {
    match data_type {
        DataType::Map(key, value) => **key == DataType::String && has_string_keys(value),
        DataType::Array(element) => has_string_keys(element),
        DataType::Row(fields) => fields.iter().all(|field| has_string_keys(&field.data_type)),
        _ => true,
    }
}
