//! Kubernetes events under `quorate up`: printed as they occur, and stored for `quorate describe`.

use jiff::{SignedDuration, Timestamp};
use quorate_plan::{Event, Refusal, owner_reference};
use serde_json::{Value, json};

use crate::node::Node;
use crate::store::{ObjectKey, Store, StoreError, now};

/// Events kept per resource. Nothing else prunes them.
const MAX_EVENTS: usize = 64;
/// An event that recurs after this long is printed again.
const REPEAT_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// How long after startup the events about waiting are suppressed.
pub const STARTUP_GRACE: SignedDuration = SignedDuration::from_secs(30);

/// Records and prints an event. A repeat increments the count of the stored event. Routine startup events are not stored, and are
/// printed only in verbose output.
pub(crate) fn emit(
    node: &Node,
    key: &ObjectKey,
    resource: &Value,
    event: &Event,
) -> Result<(), StoreError> {
    let usual = is_startup_noise(event, resource, node.started_at(), Timestamp::now());
    if usual || record(&node.store, key, resource, event)? {
        let kind = resource["kind"].as_str().unwrap_or_default();
        let resource_type = node.store.types.named(kind);
        let singular = resource_type.map_or(kind, |resource_type| resource_type.singular.as_str());
        let text = format!(
            "{singular}/{}: {}: {}",
            key.name, event.reason, event.message
        );
        node.send_notice(text, usual);
    }
    Ok(())
}

/// Whether the event is a routine wait during startup. It is not if startup takes long or the resource has been Ready.
fn is_startup_noise(
    event: &Event,
    resource: &Value,
    started_at: Timestamp,
    now: Timestamp,
) -> bool {
    let waits = Refusal::ALL
        .iter()
        .any(|refusal| refusal.name() == event.reason.name() && !refusal.needs_attention());
    let created = resource["metadata"]["creationTimestamp"].as_str();
    let created = created
        .and_then(|time| time.parse().ok())
        .unwrap_or(started_at);
    let conditions = resource["status"]["conditions"].as_array();
    let ready = conditions
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    waits && !ready && now.duration_since(started_at.max(created)) < STARTUP_GRACE
}

/// Stores an event and returns whether it should be printed.
fn record(
    store: &Store,
    key: &ObjectKey,
    resource: &Value,
    event: &Event,
) -> Result<bool, StoreError> {
    let uid = resource["metadata"]["uid"].as_str().unwrap_or_default();
    let at = ObjectKey::new("events", &key.namespace, &event.name(&key.name, uid));
    if let Some(old) = store.get(&at) {
        store.edit(&at, None, None, |old| {
            old["count"] = json!(old["count"].as_i64().unwrap_or(0) + 1);
            old["lastTimestamp"] = json!(now());
        })?;
        let last = old["lastTimestamp"].as_str().unwrap_or_default();
        let last: Timestamp = last.parse().unwrap_or_default();
        return Ok(Timestamp::now().duration_since(last) > REPEAT_AFTER);
    }
    let object = json!({
        "apiVersion": "v1", "kind": "Event",
        "metadata": { "name": at.name, "namespace": at.namespace, "ownerReferences": [owner_reference(resource)] },
        "involvedObject": {
            "apiVersion": resource["apiVersion"], "kind": resource["kind"],
            "name": key.name, "namespace": key.namespace, "uid": uid,
        },
        "type": if event.warning { "Warning" } else { "Normal" },
        "reason": event.reason.name(), "message": event.message, "count": 1,
        "firstTimestamp": now(), "lastTimestamp": now(),
        "source": { "component": "quorate" },
    });
    store.create("events", object)?;
    let mut events = store.select("events", Some(&key.namespace), |event| {
        (event["involvedObject"]["uid"] == uid).then(|| event.clone())
    });
    events.sort_by_key(|event| {
        let version = event["metadata"]["resourceVersion"].as_str();
        version.and_then(|version| version.parse::<u64>().ok())
    });
    let surplus = events.len().saturating_sub(MAX_EVENTS);
    for event in events.iter().take(surplus) {
        store.remove(&ObjectKey::of("events", event)?, None)?;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use quorate_plan::Reason;

    use super::*;
    use crate::resources::resource_types;

    #[test]
    fn startup_waits_are_reported_only_if_slow_or_after_ready() {
        let started_at: Timestamp = "2026-11-23T12:00:00Z".parse().unwrap();
        let event = |reason, warning| Event {
            warning,
            reason,
            message: "m".into(),
        };
        let resource = |ready: &str| json!({ "metadata": { "creationTimestamp": "2026-11-23T11:00:00Z" }, "status": { "conditions": [{ "type": "Ready", "status": ready }] } });
        let quiet = |reason, ready, seconds: i64| {
            let now = started_at + SignedDuration::from_secs(seconds);
            is_startup_noise(&event(reason, false), &resource(ready), started_at, now)
        };
        for reason in [
            Refusal::MemberSilent.into(),
            Refusal::CachesBehind.into(),
            Refusal::ChangeInFlight.into(),
        ] {
            assert!(quiet(reason, "Unknown", 29), "{reason}");
            assert!(!quiet(reason, "Unknown", 30), "{reason}");
            assert!(!quiet(reason, "True", 1), "{reason}");
        }
        for reason in [Reason::FORMING, Reason::NO_LEADER, Reason::MEMBER_DAMAGED] {
            assert!(!quiet(reason, "Unknown", 1), "{reason}");
        }
        // A resource that is applied later has its own startup period.
        let mut late = resource("False");
        late["metadata"]["creationTimestamp"] = json!("2026-11-23T13:00:00Z");
        let now = started_at + SignedDuration::from_secs(3605);
        assert!(is_startup_noise(
            &event(Refusal::MemberSilent.into(), false),
            &late,
            started_at,
            now
        ));
    }

    #[test]
    fn repeated_events_are_counted_and_the_oldest_are_pruned() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(folder.path(), resource_types()).unwrap();
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "demo" },
        });
        let demo = store.create("raftclusters", resource).unwrap();
        let key = ObjectKey::new("raftclusters", "default", "demo");
        let emit_message = |message: String| {
            let event = Event {
                warning: true,
                reason: Reason::MEMBER_DAMAGED,
                message,
            };
            record(&store, &key, &demo, &event).unwrap()
        };
        assert!(emit_message("the log is torn".into()));
        assert!(emit_message("nothing answers".into()));
        assert!(!emit_message("the log is torn".into()));
        let events = store.list("events", None);
        let count = |message: &str| {
            let event = events.iter().find(|event| event["message"] == message);
            event.map(|event| event["count"].as_i64().unwrap())
        };
        assert_eq!(count("the log is torn"), Some(2));
        assert_eq!(count("nothing answers"), Some(1));

        for number in 0..MAX_EVENTS {
            emit_message(format!("number {number}"));
        }
        let events = store.list("events", None);
        assert_eq!(events.len(), MAX_EVENTS);
        let latest = json!(format!("number {}", MAX_EVENTS - 1));
        assert!(events.iter().any(|event| event["message"] == latest));
    }
}
