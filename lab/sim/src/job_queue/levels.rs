//! The rows and fields that a member at an earlier feature level can load. It refuses any other.

use serde_json::Value;

/// Level 1: the type of a row, a JSON pointer into it, and the fields of the objects there.
const FIELDS: &[(&str, &str, &str)] = &[
    ("counters", "", "lastId revision"),
    ("tenant", "", "usageRecords auditRecords queues"),
    ("tenant", "/queues/x", "attempts resourceTime runTime"),
    (
        "worker",
        "",
        "pool ordinal session capacity address leaseMs isDraining",
    ),
    (
        "workflow",
        "",
        "tenant name idempotency submittedAt finishedAt isCancelled isSuspended",
    ),
    (
        "job",
        "",
        "id tenant spec state attempt lease task log namespace pods idempotency priority revision \
         size submittedAt finishedAt retryAt isSuspended nomination failures losses preemptions \
         pastAttempts exitCode message output checkpoint",
    ),
    (
        "job",
        "/spec",
        "name command image env resources replicas queue priorityClass nodeSelector nodeAffinity \
         tolerations affinity antiAffinity retries backoffSeconds timeoutSeconds deadlineSeconds",
    ),
    ("job", "/task", "workflow dependsOn when itemsFrom item"),
    ("job", "/lease", "startedAt ranks stop"),
    ("job", "/lease/ranks", "node gpus podUid logOffset outcome"),
    (
        "job",
        "/pastAttempts",
        "attempt node startedAt finishedAt outcome message",
    ),
];

/// The fields that levels 3 and 4 add to jobs, workflows and cron jobs.
const LATER_FIELDS: &[(u32, &str)] = &[
    (3, "/spec/after"),
    (3, "/task/follows"),
    (3, "/task/failFast"),
    (3, "/after"),
    (3, "/spec/timeOffset"),
    (3, "/lastBackfill"),
    (4, "/deadlineFrom"),
    (4, "/backfillOf"),
    (4, "/lastDelayed"),
    (4, "/pausedFrom"),
    (4, "/skipped"),
];

/// Panics if a member at this level, which is at least 2, would refuse the row.
pub(super) fn check_later_fields(key: &str, row: &Value, level: u32) {
    for (_, pointer) in LATER_FIELDS.iter().filter(|(needed, _)| *needed > level) {
        let field = pointer[1..]
            .split('/')
            .try_fold(row, |object, name| object.get(name));
        assert!(
            field.is_none(),
            "upgrade: {key} has {pointer} at level {level}"
        );
    }
}

/// Panics if a member at level 1 would refuse the row.
pub(super) fn check_level_1(key: &str, row: &Value) {
    let known = FIELDS
        .iter()
        .filter(|(name, ..)| key.split('/').nth(1) == Some(name));
    assert!(
        known.clone().count() > 0,
        "upgrade: {key} is written at level 1"
    );
    for (_, pointer, fields) in known {
        let objects = match row.pointer(pointer) {
            Some(Value::Array(items)) => items.as_slice(),
            Some(one) => std::slice::from_ref(one),
            None => &[],
        };
        for (field, _) in objects.iter().filter_map(Value::as_object).flatten() {
            assert!(
                fields.split(' ').any(|known| known == field),
                "upgrade: {key} has {pointer}/{field} at level 1"
            );
        }
    }
}
