//! Starts the export of the reconcile spans of `quorate up`.

use std::sync::Arc;

use quorate_telemetry::Service;

use crate::node::Node;

pub(crate) fn init(node: &Arc<Node>) {
    let service = Service {
        name: "quorate-operator",
        instance: "local",
        version: env!("CARGO_PKG_VERSION"),
    };
    let node = Arc::downgrade(node);
    quorate_telemetry::init(service, move |message| {
        if let Some(node) = node.upgrade() {
            node.notify(message);
        }
    });
}
