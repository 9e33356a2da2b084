//! Kubernetes events. They are best effort.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Client, Resource, ResourceExt};

use crate::names::SCHEDULER_NAME;

/// Events expire after an hour, so those about a lasting state are repeated.
pub(crate) const EVENT_INTERVAL: Duration = Duration::from_secs(1800);
/// The API server's limit.
const MAX_NOTE_BYTES: usize = 1024;

/// The last note on each waiting object, by UID.
#[derive(Default)]
pub(crate) struct RecentEvents(BTreeMap<Option<String>, (String, Instant)>);

impl RecentEvents {
    /// Records a note, and returns whether it differs from the last one.
    pub fn is_new(&mut self, object: &impl Resource, note: &str) -> bool {
        let is_new = self
            .0
            .get(&object.meta().uid)
            .is_none_or(|(last, _)| last != note);
        if is_new {
            self.0.insert(object.uid(), (note.into(), Instant::now()));
        }
        is_new
    }

    pub fn expire(&mut self) {
        self.0.retain(|_, (_, at)| at.elapsed() < EVENT_INTERVAL);
    }
}

pub(crate) async fn publish(
    client: &Client,
    object: &impl Resource<DynamicType = ()>,
    type_: EventType,
    reason: &str,
    note: &str,
) {
    publish_on(client, &object.object_ref(&()), type_, reason, note).await;
}

/// A new recorder never patches an earlier event, which would need another right.
pub(crate) async fn publish_on(
    client: &Client,
    object: &ObjectReference,
    type_: EventType,
    reason: &str,
    note: &str,
) {
    let note = Some(note[..note.floor_char_boundary(MAX_NOTE_BYTES)].to_owned());
    let event = Event {
        type_,
        reason: reason.into(),
        note,
        action: "Scheduling".into(),
        secondary: None,
    };
    if let Err(error) = Recorder::new(client.clone(), SCHEDULER_NAME.into())
        .publish(&event, object)
        .await
    {
        tracing::warn!(%error, "cannot create an event");
    }
}
