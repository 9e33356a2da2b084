//! Watch requests to the API server of `quorate up`.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::node::Node;
use crate::store::ObjectKey;

/// Streams the selected changes after `version`, until the timeout or until the client leaves.
pub(crate) fn watch(
    node: Arc<Node>,
    mut version: u64,
    timeout: Duration,
    selects: impl Fn(&ObjectKey) -> bool + Send + Sync + 'static,
) -> Body {
    let (sender, events) = mpsc::channel::<Result<String, Infallible>>(1);
    tokio::spawn(tokio::time::timeout(timeout, async move {
        let mut changes = node.store.changes();
        while let Some((lines, newest)) = node.store.events_after(version, &selects) {
            version = newest;
            if !lines.is_empty() {
                let _ = sender.send(Ok(lines)).await;
            }
            tokio::select! {
                _ = changes.changed() => {}
                () = sender.closed() => return,
            }
        }
        let status = json!({ "apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "Expired", "code": 410 });
        let event = json!({ "type": "ERROR", "object": status });
        let _ = sender.send(Ok(format!("{event}\n"))).await;
    }));
    Body::from_stream(ReceiverStream::new(events))
}
