//! Options of the `kafka` and `upsert-kafka` connectors and of their formats.

use super::options::Options;
use crate::connector::{
    AvroOptions, Encoding, Format, JsonOptions, KafkaSink, KafkaSource, KafkaTable, Metadata,
    Startup,
};
use crate::error::Result;
use crate::syntax::Property;
use crate::types::{DataType, Field};

pub(super) fn metadata(key: &str) -> Option<(Metadata, DataType)> {
    Some(match key {
        "topic" => (Metadata::Topic, DataType::String),
        "partition" => (Metadata::Partition, DataType::Int),
        "offset" => (Metadata::Offset, DataType::BigInt),
        "timestamp" => (Metadata::Timestamp, DataType::TimestampLtz(3)),
        "headers" => (
            Metadata::Headers,
            DataType::Map(DataType::String.into(), DataType::Bytes.into()),
        ),
        _ => return None,
    })
}

/// The topics and the record layout. `upsert_key` is present for `upsert-kafka`.
pub(super) fn table(
    options: &mut Options,
    stored: &[Field],
    metadata: Vec<(usize, Metadata)>,
    upsert_key: Option<&[usize]>,
) -> Result<KafkaTable> {
    if let Some(pattern) = options.take("topic-pattern") {
        return pattern
            .invalid("is not supported; list the topics in 'topic', separated by semicolons");
    }
    let topics = list(
        &options.required("topic")?,
        ';',
        is_topic,
        "topic names, separated by semicolons",
    )?;
    let bootstrap_servers = match options.take("properties.bootstrap.servers") {
        Some(servers) => list(
            &servers,
            ',',
            is_address,
            "host:port pairs, separated by commas",
        )?,
        None => Vec::new(),
    };
    let mut physical: Vec<_> = (0..stored.len())
        .filter(|index| metadata.iter().all(|(column, _)| column != index))
        .collect();
    let key_columns = match (upsert_key, options.take("key.fields")) {
        (Some(_), Some(fields)) => {
            return fields.invalid("is not allowed: the key of upsert-kafka is the PRIMARY KEY");
        }
        (Some(key), None) => key.to_vec(),
        (None, Some(fields)) => {
            let find = |name: &str| {
                physical
                    .iter()
                    .copied()
                    .find(|index| stored[*index].name == name)
            };
            let names = list(
                &fields,
                ';',
                |name| find(name).is_some(),
                "physical columns, separated by semicolons",
            )?;
            names.iter().filter_map(|name| find(name)).collect()
        }
        (None, None) => Vec::new(),
    };
    let except_key = options.is("value.fields-include", "EXCEPT_KEY", "ALL")?;
    physical.retain(|column| !except_key || !key_columns.contains(column));
    let key = if key_columns.is_empty() {
        if let Some(format) = options.take("key.format") {
            return format.invalid("needs 'key.fields'");
        }
        None
    } else {
        let format = options.required("key.format")?;
        let mut key = encoding(
            options,
            &format,
            format!("{}-key", topics[0]),
            stored,
            key_columns,
        )?;
        if let Some(prefix) = options.take("key.fields-prefix") {
            for field in &mut key.fields {
                match field.name.strip_prefix(&prefix.value) {
                    Some(name) if except_key => field.name = name.to_owned(),
                    _ => return prefix.invalid("must start every key column, and needs 'value.fields-include' = 'EXCEPT_KEY'"),
                }
            }
        }
        Some(key)
    };
    let format = match options.take("value.format") {
        Some(format) => format,
        None => options.required(if upsert_key.is_some() {
            "value.format"
        } else {
            "format"
        })?,
    };
    let value = encoding(
        options,
        &format,
        format!("{}-value", topics[0]),
        stored,
        physical,
    )?;
    Ok(KafkaTable {
        position: options.position,
        topics,
        bootstrap_servers,
        upsert: upsert_key.is_some(),
        key,
        value,
        metadata,
    })
}

fn list(
    option: &Property,
    separator: char,
    is_valid: impl Fn(&str) -> bool,
    what: &str,
) -> Result<Vec<String>> {
    let items: Vec<_> = option
        .value
        .split(separator)
        .map(|item| item.trim().to_owned())
        .collect();
    let mut seen = std::collections::BTreeSet::new();
    if !items.iter().all(|item| is_valid(item) && seen.insert(item)) {
        return option.invalid(&format!("must list distinct {what}"));
    }
    Ok(items)
}

fn is_name(text: &str, punctuation: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || punctuation.contains(letter))
}

fn is_topic(name: &str) -> bool {
    is_name(name, "._-") && name.len() <= 249 && !matches!(name, "." | "..")
}

fn is_address(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        is_name(host, "._-[:]") && port.parse::<std::num::NonZeroU16>().is_ok()
    })
}

fn encoding(
    options: &mut Options,
    option: &Property,
    subject: String,
    stored: &[Field],
    columns: Vec<usize>,
) -> Result<Encoding> {
    let name = option.choice(&["json", "avro-confluent", "raw"])?;
    let key = |suffix| format!("{}{name}.{suffix}", option.key.trim_end_matches("format"));
    let fields: Vec<_> = columns
        .iter()
        .map(|column| stored[*column].clone())
        .collect();
    if let Some(field) = fields
        .iter()
        .find(|field| !has_string_keys(&field.data_type))
    {
        return option.invalid(&format!(
            "cannot encode `{}`: the keys of a map must be strings",
            field.name
        ));
    }
    if name == "json" {
        // Decimals are never written with an exponent.
        options.choice(&key("encode.decimal-as-plain-number"), &["true"])?;
    }
    let format = match (name, fields.as_slice()) {
        ("json", _) => Format::Json(JsonOptions {
            iso_8601: options.is(&key("timestamp-format.standard"), "ISO-8601", "SQL")?,
            fail_on_missing_field: options.flag(&key("fail-on-missing-field"))?,
            ignore_parse_errors: options.flag(&key("ignore-parse-errors"))?,
            ignore_null_fields: options.flag(&key("encode.ignore-null-fields"))?,
        }),
        (
            "raw",
            [
                Field {
                    data_type: DataType::String | DataType::Bytes,
                    ..
                },
            ],
        ) => Format::Raw,
        ("raw", _) => {
            return option.invalid("= 'raw' needs exactly one column, of type STRING or BYTES");
        }
        _ => {
            let url = options
                .take(&key("url"))
                .or_else(|| options.take(&key("schema-registry.url")));
            if let Some(url) = &url
                && !matches!(url.value.split_once("://"), Some(("http" | "https", rest)) if is_name(rest, "._-[:]/%~"))
            {
                return url.invalid("must be one http:// or https:// URL");
            }
            Format::Avro(AvroOptions {
                url: url.map(|url| url.value),
                subject: options.text(&key("subject"))?.unwrap_or(subject),
            })
        }
    };
    Ok(Encoding {
        format,
        fields,
        columns,
    })
}

fn has_string_keys(data_type: &DataType) -> bool {
    match data_type {
        DataType::Map(key, value) => **key == DataType::String && has_string_keys(value),
        DataType::Array(element) => has_string_keys(element),
        DataType::Row(fields) => fields.iter().all(|field| has_string_keys(&field.data_type)),
        _ => true,
    }
}

pub(super) fn source(options: &mut Options, table: KafkaTable) -> Result<KafkaSource> {
    let group_id = options.text("properties.group.id")?;
    // An upsert table is complete only if it is read from its start.
    let startup = if table.upsert {
        Startup::Earliest
    } else {
        startup(options, group_id.is_some())?
    };
    Ok(KafkaSource {
        table,
        startup,
        bounded: options.is("scan.bounded.mode", "latest-offset", "unbounded")?,
        group_id,
        read_committed: !options.is(
            "properties.isolation.level",
            "read_uncommitted",
            "read_committed",
        )?,
    })
}

fn startup(options: &mut Options, has_group: bool) -> Result<Startup> {
    Ok(
        match options.choice(
            "scan.startup.mode",
            &[
                "earliest-offset",
                "latest-offset",
                "group-offsets",
                "timestamp",
            ],
        )? {
            Some("latest-offset") => Startup::Latest,
            Some("timestamp") => Startup::Timestamp(
                options
                    .required("scan.startup.timestamp-millis")?
                    .number(0, i64::MAX)?,
            ),
            Some("group-offsets") | None if has_group => Startup::GroupOffsets {
                or_latest: options.is("properties.auto.offset.reset", "latest", "earliest")?,
            },
            Some("group-offsets") => {
                return options
                    .position
                    .fail("'group-offsets' needs the option 'properties.group.id'");
            }
            _ => Startup::Earliest,
        },
    )
}

pub(super) fn sink(options: &mut Options, table: KafkaTable) -> Result<KafkaSink> {
    Ok(KafkaSink {
        table,
        exactly_once: options
            .choice(
                "sink.delivery-guarantee",
                &["exactly-once", "at-least-once"],
            )?
            .map(|guarantee| guarantee == "exactly-once"),
        transactional_id_prefix: options.text("sink.transactional-id-prefix")?,
        transaction_timeout_ms: options.number(
            "properties.transaction.timeout.ms",
            1000,
            i32::MAX,
        )?,
    })
}

impl KafkaTable {
    /// Keeps only these columns, and renumbers them.
    pub(crate) fn retain(&mut self, kept: &[usize]) {
        let renumber = |column| kept.iter().position(|kept| *kept == column);
        self.metadata = self
            .metadata
            .iter()
            .filter_map(|&(column, metadata)| Some((renumber(column)?, metadata)))
            .collect();
        for encoding in self.key.iter_mut().chain([&mut self.value]) {
            let fields = encoding.fields.iter().zip(&encoding.columns);
            (encoding.fields, encoding.columns) = fields
                .filter_map(|(field, column)| Some((field.clone(), renumber(*column)?)))
                .unzip();
        }
    }
}
