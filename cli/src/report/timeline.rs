//! Merges events, rollouts, restarts, logs, alerts and budget burn into one list, oldest first.

use jiff::Timestamp;
use quorate_operations::rollout::status_line;
use quorate_operations::status::fields::{items, name, text};
use quorate_resource_client::{event_time, main_container};
use serde::Serialize;
use serde_json::Value;

use super::history::History;
use super::log_events::notable;
use super::logs::Log;
use super::objects::Objects;

#[derive(Debug, Serialize)]
pub(super) struct Entry {
    pub time: Timestamp,
    pub source: &'static str,
    pub message: String,
}

pub(super) struct Timeline {
    pub start: Timestamp,
    pub entries: Vec<Entry>,
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

fn created(object: &Value) -> Option<Timestamp> {
    time(&object["metadata"]["creationTimestamp"])
}

impl Timeline {
    pub fn new(
        start: Timestamp,
        resource: &Value,
        objects: &Objects,
        logs: &[Log],
        history: &History,
    ) -> Self {
        let mut timeline = Self {
            start,
            entries: Vec::new(),
        };
        let list = |plural: &str| objects.get(plural).into_iter().flatten();
        // Most times are whole seconds. Within one, this order puts causes before effects.
        timeline.add(
            created(resource),
            "resource",
            format!("{} was created", name(resource)),
        );
        list("controllerrevisions").for_each(|revision| timeline.add_revision(revision));
        list("pods").for_each(|pod| timeline.add_pod(pod));
        list("events").for_each(|event| timeline.add_event(event));
        for log in logs {
            for (time, message) in notable(&log.text) {
                timeline.add(Some(time), "log", format!("{}: {message}", log.pod));
            }
        }
        timeline.add_status(&resource["status"]);
        timeline.add_history(history);
        timeline.entries.sort_by_key(|entry| entry.time.as_second());
        timeline
    }

    fn add(&mut self, time: Option<Timestamp>, source: &'static str, message: String) {
        if let Some(time) = time.filter(|time| time.as_second() >= self.start.as_second()) {
            self.entries.push(Entry {
                time,
                source,
                message,
            });
        }
    }

    /// Revisions outlive the events of their rollouts.
    fn add_revision(&mut self, revision: &Value) {
        let mut message = format!("revision {} was created", name(revision));
        if let Some(image) = main_container(&revision["data"]["spec"]["template"])["image"].as_str()
        {
            message += &format!(" with image {image}");
        }
        self.add(created(revision), "rollout", message);
    }

    fn add_pod(&mut self, pod: &Value) {
        let revision = text(&pod["metadata"]["labels"]["controller-revision-hash"]);
        self.add(
            created(pod),
            "pod",
            format!("{} was created at revision {revision}", name(pod)),
        );
        for container in items(&pod["status"]["containerStatuses"]) {
            let mut subject = name(pod).to_owned();
            if container["name"] != main_container(pod)["name"] {
                subject += &format!("/{}", text(&container["name"]));
            }
            for state in ["lastState", "state"] {
                let exit = &container[state]["terminated"];
                let (code, reason) = (&exit["exitCode"], text(&exit["reason"]));
                let message = format!("{subject} exited with code {code} ({reason})");
                self.add(time(&exit["finishedAt"]), "pod", message);
            }
        }
    }

    fn add_event(&mut self, event: &Value) {
        let subject = &event["involvedObject"];
        let is_warning = event["type"] == "Warning";
        // Pulling, Created, Started and the like would bury the rest.
        let is_routine = matches!(
            text(&event["reason"]),
            "Scheduled" | "Pulling" | "Pulled" | "Created" | "Started" | "SuccessfulCreate"
        );
        if is_routine && !text(&subject["apiVersion"]).starts_with("quorate.dev/") {
            return;
        }
        let source = if is_warning { "warning" } else { "event" };
        let message = [&subject["name"], &event["reason"], &event["message"]]
            .map(text)
            .join(": ");
        let last = event_time(event);
        let first = time(&event["firstTimestamp"])
            .or(time(&event["eventTime"]))
            .or(last);
        self.add(first, source, message.clone());
        if let Some(count @ 2..) = event["series"]["count"]
            .as_u64()
            .or(event["count"].as_u64())
            && last != first
        {
            self.add(
                last,
                source,
                format!("{message} (the last of {count} times)"),
            );
        }
    }

    fn add_status(&mut self, status: &Value) {
        for condition in items(&status["conditions"]) {
            let [kind, value, reason] = ["type", "status", "reason"].map(|it| text(&condition[it]));
            if kind == "Ready" || value == "True" {
                let message = format!("{kind} became {value} (the reason is now {reason})");
                self.add(time(&condition["lastTransitionTime"]), "condition", message);
            }
        }
        let (progress, image) = (
            &status["rollout"]["progress"],
            text(&status["rollout"]["target"]["image"]),
        );
        self.add(
            time(&progress["startedAt"]),
            "rollout",
            format!("the rollout of {image} began"),
        );
        self.add(time(&progress["since"]), "rollout", status_line(status));
        for backup in items(&status["backup"]["backups"]) {
            self.add(
                time(&backup["time"]),
                "backup",
                format!("{} was taken", text(&backup["name"])),
            );
        }
    }

    fn add_history(&mut self, history: &History) {
        let start = Some(self.start);
        for burn in history.burns.iter().flatten() {
            let (name, peak) = (&burn.name, burn.peak);
            let verb = if burn.start.is_some() {
                "rose"
            } else {
                "was already"
            };
            let message = format!("{name}: the burn rate {verb} above 1, and peaked at {peak:.1}");
            self.add(burn.start.or(start), "budget", message);
            self.add(
                burn.end,
                "budget",
                format!("{name}: the burn rate was no longer above 1"),
            );
        }
        for alert in history.alerts.iter().flatten() {
            let verb = if alert.start.is_some() {
                "started"
            } else {
                "was already"
            };
            self.add(
                alert.start.or(start),
                "alert",
                format!("{} {verb} firing", alert.name),
            );
            self.add(alert.end, "alert", format!("{} stopped firing", alert.name));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn entries_are_sorted_and_limited_to_the_period() {
        let at = |hour: u8| format!("2026-01-01T0{hour}:00:00Z");
        let event = |reason: &str, first, last| {
            json!({
                "involvedObject": { "name": "a" }, "reason": reason, "message": "m",
                "firstTimestamp": at(first), "lastTimestamp": at(last), "count": 1 + last - first,
            })
        };
        let events = vec![
            event("Old", 1, 2),
            event("Lasting", 1, 6),
            event("New", 4, 4),
        ];
        let objects = Objects::from([("events", events)]);
        let timeline = Timeline::new(
            at(3).parse().unwrap(),
            &json!({}),
            &objects,
            &[],
            &History::default(),
        );
        assert_eq!(
            Vec::from_iter(timeline.entries.into_iter().map(|entry| entry.message)),
            ["a: New: m", "a: Lasting: m (the last of 6 times)"]
        );
    }
}
