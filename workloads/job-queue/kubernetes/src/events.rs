//! Events on Pods. They are best effort.

use k8s_openapi::api::core::v1::Pod;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Client, Resource};

use crate::manifests::SCHEDULER_NAME;

/// The API server's limit.
const MAX_NOTE_BYTES: usize = 1024;

/// Creates an event. A new recorder never patches an earlier event, which would need another right.
pub(crate) async fn publish(
    client: &Client,
    pod: &Pod,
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
        .publish(&event, &pod.object_ref(&()))
        .await
    {
        tracing::warn!(%error, "cannot create an event");
    }
}
