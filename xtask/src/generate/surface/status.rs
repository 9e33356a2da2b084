//! Lists the fields and codes of the members' `/status` document.

use quorate_wire as wire;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde_json::Value;

use super::schemas;

const CODES: &[&str] = &[
    wire::BACKUP_REQUEST,
    wire::BAD_CERTIFICATES,
    wire::DISK_FULL,
    wire::DISK_SLOW,
    wire::DISK_STALLED,
    wire::EXPIRED_CERTIFICATES,
    wire::RECOVERY_STALLED,
    wire::REQUESTS_REFUSED,
    wire::RESTORE_FAILED,
    wire::RETENTION_FAILING,
    quorate_plan::Reason::LOG_FAILED.name(),
    wire::cache::KEYS_DAMAGED,
    wire::cache::RECOVERY_BLOCKED,
    wire::cache::SNAPSHOT_FAILED,
    wire::commit_log::DATA_OFFLINE,
    wire::commit_log::ISSUER_UNREACHABLE,
    wire::commit_log::PARTITIONS_UNREAD,
    wire::commit_log::PRODUCER_MEMORY_FULL,
    wire::commit_log::RECORDS_LOST,
    wire::commit_log::SCHEMAS_SKIPPED,
    wire::kv_store::RANGES_UNAVAILABLE,
    wire::rate_limiter::BAD_RULES,
    wire::rate_limiter::CLIENTS_DENIED,
    wire::stream_processor::ALL_INPUT_LATE,
    wire::stream_processor::BAD_RECORD,
    wire::stream_processor::CHECKPOINT_FAILED,
    wire::stream_processor::CONNECTOR_FAILED,
    wire::stream_processor::INCOMPATIBLE_SQL,
    wire::stream_processor::MANY_RECORDS_LATE,
    wire::stream_processor::MANY_RECORDS_UNDECODABLE,
    wire::stream_processor::SINK_NOT_COMPACTED,
    wire::stream_processor::OUTPUT_AHEAD,
    wire::stream_processor::WATERMARK_AHEAD,
];

pub fn entries() -> Vec<String> {
    [
        fields::<wire::MemberStatus>(""),
        fields::<wire::cache::CacheMemberStatus>("Cache .own"),
        fields::<wire::commit_log::CommitLogMemberStatus>("CommitLog .own"),
        fields::<wire::geo_store::GeoStoreMemberStatus>("GeoStore .own"),
        fields::<wire::kv_store::KvStoreMemberStatus>("KvStore .own"),
        fields::<wire::rate_limiter::RateLimiterMemberStatus>("RateLimiter .own"),
        fields::<wire::stream_processor::StreamProcessorMemberStatus>("StreamProcessor .own"),
        Vec::from_iter(CODES.iter().map(|it| format!("member-status code {it}"))),
    ]
    .concat()
}

/// The fields with their types and enum values.
fn fields<T: JsonSchema>(path: &str) -> Vec<String> {
    let mut settings = SchemaSettings::openapi3().for_serialize();
    settings.inline_subschemas = true;
    let settings = settings.with_transform(RecursiveTransform(simplify));
    let schema = settings.into_generator().into_root_schema_for::<T>();
    let mut entries = Vec::new();
    let path = format!("member-status {path}");
    schemas::children(&path, schema.as_value(), &mut entries);
    entries
}

fn simplify(schema: &mut Schema) {
    // Users do not write a status, so its defaults are no promise.
    schema.remove("default");
    // An optional enum is a choice between the enum and null.
    if let Some(Value::Array(mut choices)) = schema.remove("anyOf") {
        *schema = choices.remove(0).try_into().expect("a choice is a schema");
    }
    // Each documented variant of an enum has a schema of its own.
    if let Some(Value::Array(variants)) = schema.remove("oneOf") {
        let values = variants.iter().filter_map(|it| it["enum"].as_array());
        schema.insert("enum".into(), values.flatten().cloned().collect());
        schema.insert("type".into(), variants[0]["type"].clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_have_their_serialized_names_and_enum_values() {
        let entries = entries();
        for entry in [
            ".groups[].role enum Leader",
            ".groups[].role string",
            ".own any",
            "StreamProcessor .own.job.lastCheckpoint object",
        ] {
            assert!(
                entries.contains(&format!("member-status {entry}")),
                "{entry}"
            );
        }
    }
}
