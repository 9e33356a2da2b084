//! Renders the KvStore settings into the members' configuration file and flags.

use std::fmt::Write as _;

use quorate_wire::kv_store::LIMITS;
use serde_json::json;

use super::validate::ValidKvStore;
use crate::common::auth::{FOLDER, password_flag};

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
        // Members of release 0.4 refuse these keys.
        if is_set {
            let _ = writeln!(file, "{key}: true");
        }
    }
    file
}

/// The flags of `spec.auth`.
pub(super) fn flags(valid: &ValidKvStore) -> Vec<String> {
    match valid.auth {
        Some(_) => vec![password_flag(), format!("--access-keys-dir={FOLDER}")],
        None => Vec::new(),
    }
}
