//! Requests for backups, and the state of a backup.

use anyhow::{Result, ensure};
use jiff::Timestamp;
use quorate_wire::is_suspect_backup;
use serde_json::Value;

use crate::status::fields::text;

/// Fails if the resource takes no backups.
pub fn ensure_configured(resource: &Value) -> Result<()> {
    ensure!(
        resource["spec"]["backup"].is_object(),
        "this {} has no spec.backup",
        text(&resource["kind"])
    );
    Ok(())
}

/// A new value of the annotation `quorate.dev/backup`. `command` is `create` or `verify NAME`.
pub fn request(command: &str) -> String {
    format!("{command} {}", Timestamp::now())
}

/// Whether an operation in `status.backup` has started and not ended.
pub fn is_running(operation: &Value) -> bool {
    operation.is_object() && operation["completionTime"].is_null()
}

/// Whether an operation runs, so that a request has to wait.
pub fn is_busy(resource: &Value) -> bool {
    let status = &resource["status"]["backup"];
    is_running(&status["scheduled"]) || is_running(&status["requested"])
}

/// `Good`, `Suspect` or `FailedVerification`.
pub fn state(name: &str, failed_verification: bool) -> &'static str {
    if failed_verification {
        "FailedVerification"
    } else if is_suspect_backup(name) {
        "Suspect"
    } else {
        "Good"
    }
}
