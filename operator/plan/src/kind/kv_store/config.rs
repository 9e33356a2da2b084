//! Renders the KvStore settings into the members' configuration file and variables.

use std::fmt::Write as _;

use quorate_wire::kv_store::LIMITS;
use serde_json::json;

use super::validate::ValidKvStore;
use crate::common::auth::FOLDER;

/// The kind-specific lines. They omit the member count, so that scaling restarts no member.
pub(super) fn lines(valid: &ValidKvStore) -> String {
    let tables = valid.tables.iter();
    let tables: Vec<_> = tables
        .map(|(name, writes)| format!("{name}={writes:?}"))
        .collect();
    let (factor, tables) = (valid.replication_factor, tables.join(","));
    let mut file = format!("replicationFactor: {factor}\ntables: \"{tables}\"\n");
    let numbers = json!({ "ranges": *valid.ranges, "limits": *valid.limits });
    for limit in LIMITS {
        let key = limit.key();
        let _ = writeln!(file, "{key}: {}", numbers[limit.block()][key]);
    }
    let dynamodb = valid.dynamodb;
    for (key, is_set) in [
        ("dynamodbStrictValidation", dynamodb.strict_validation),
        ("dynamodbEncryptedVolumes", dynamodb.encrypted_volumes),
        (
            "dynamodbScheduledBackups",
            dynamodb.backups_as_point_in_time_recovery,
        ),
    ] {
        let _ = writeln!(file, "{key}: {is_set}");
    }
    file
}

/// The folder of the DynamoDB access keys, which are in the Secret of `spec.auth`.
pub(super) fn variables(valid: &ValidKvStore) -> Vec<(&'static str, String)> {
    let folder = ("QUORATE_ACCESS_KEYS_DIR", FOLDER.to_owned());
    Vec::from_iter(valid.auth.is_some().then_some(folder))
}
