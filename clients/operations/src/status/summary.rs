//! A resource's last backup and its certificate, in one line each.

use jiff::Timestamp;
use quorate_kind_clients::table::age;
use serde_json::Value;

use super::certificate::Certificate;
use super::fields::{items, text};

/// The last backup, and any operation that runs or has failed since.
pub fn backup(resource: &Value, now: Timestamp) -> String {
    let mut parts = vec![last_backup(resource, now)];
    parts.extend(backup_operations(resource, now));
    parts.join("; ")
}

/// The name, the age and the marks of the newest backup.
pub fn last_backup(resource: &Value, now: Timestamp) -> String {
    let status = &resource["status"]["backup"];
    let last = items(&status["backups"]).last();
    let mut line = match last {
        Some(last) => format!(
            "{}, {} ago",
            text(&last["name"]),
            age(text(&last["time"]), now)
        ),
        None if resource["spec"]["backup"].is_null() => return "not configured".into(),
        None => "none yet".into(),
    };
    for (flag, note) in [
        ("suspect", " (suspect)"),
        ("failedVerification", " (failed verification)"),
    ] {
        if last.is_some_and(|last| last[flag] == true) {
            line += note;
        }
    }
    line
}

/// The operations that run or have failed. They may concern any backup.
pub fn backup_operations(resource: &Value, now: Timestamp) -> Vec<String> {
    let status = &resource["status"]["backup"];
    let mut notes = Vec::new();
    for trigger in ["scheduled", "requested"] {
        let operation = &status[trigger];
        let Some(start) = operation["startTime"].as_str() else {
            continue;
        };
        if operation["completionTime"].is_null() {
            notes.push(format!(
                "a {trigger} operation has run for {}",
                age(start, now)
            ));
        } else if let Some(error) = operation["error"].as_str()
            && start >= text(&status["lastSuccessTime"])
        {
            notes.push(format!(
                "a {trigger} operation failed {} ago: {error}",
                age(start, now)
            ));
        }
    }
    if let Some(error) = status["retentionError"].as_str() {
        notes.push(format!("retention failed: {error}"));
    }
    notes
}

/// When the certificate expires.
pub fn certificate(certificate: Option<&Certificate>, now: Timestamp) -> String {
    let Some(Certificate { not_after, source }) = certificate else {
        return "none (no TLS)".into();
    };
    match *not_after {
        None => "unknown".into(),
        Some(end) if end <= now => format!(
            "EXPIRED {} ago, at {end} ({source})",
            age(&end.to_string(), now)
        ),
        Some(end) => format!(
            "expires in {}, at {end} ({source})",
            age(&now.to_string(), end)
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failed_retention_is_shown() {
        let time: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let status = json!({ "backups": [{ "name": "b", "time": time }], "retentionError": "403" });
        let line = backup(&json!({ "status": { "backup": status } }), time);
        assert!(line.ends_with("ago; retention failed: 403"), "{line}");
    }

    #[test]
    fn a_failed_backup_is_shown_until_a_later_one_succeeds() {
        let at = |hour: u8| format!("2026-01-01T0{hour}:00:00Z");
        let line = |hour| {
            let status = json!({
                "lastSuccessTime": at(2),
                "backups": [{ "name": "b", "time": at(2) }],
                "scheduled": { "startTime": at(hour), "completionTime": at(hour), "error": "403" },
            });
            backup(
                &json!({ "status": { "backup": status } }),
                at(6).parse().unwrap(),
            )
        };
        assert_eq!(line(1), "b, 4h ago");
        assert_eq!(
            line(3),
            "b, 4h ago; a scheduled operation failed 3h ago: 403"
        );
    }
}
