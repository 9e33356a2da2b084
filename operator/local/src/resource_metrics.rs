//! The operator's series about each resource's state, for the Prometheus of `quorate up --observe`.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::routing::get;
use quorate_engine::Key;
use quorate_plan::slo::ResourceState;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::node::Node;

/// The last state of each resource, by the value of the label `resource`.
#[derive(Debug, Default)]
pub(crate) struct ResourceStates(Mutex<BTreeMap<String, ResourceState>>);

impl ResourceStates {
    pub fn set(&self, kind: &str, key: &Key, state: ResourceState) {
        self.lock().insert(label(kind, key), state);
    }

    pub fn remove(&self, kind: &str, key: &Key) {
        self.lock().remove(&label(kind, key));
    }

    /// In Prometheus' text format. Names and reasons contain nothing that needs escaping.
    fn text(&self) -> String {
        let mut lines = Vec::new();
        for (resource, state) in &*self.lock() {
            for sample in state.samples(resource) {
                let labels = sample.labels.iter();
                let labels: Vec<_> = labels
                    .map(|(name, it)| format!("{name}=\"{it}\""))
                    .collect();
                let labels = labels.join(",");
                lines.push(format!("{}{{{labels}}} {}\n", sample.metric, sample.value));
            }
        }
        // The lines of one metric must be adjacent.
        lines.sort_unstable();
        lines.concat()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, ResourceState>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn label(kind: &str, key: &Key) -> String {
    format!("{kind} {}/{}", key.namespace, key.name)
}

/// Serves the series at `/metrics` on a free loopback port, until it is dropped.
#[derive(Debug)]
pub struct MetricsServer {
    pub(crate) address: SocketAddr,
    task: JoinHandle<io::Result<()>>,
}

impl MetricsServer {
    /// Starts it on the current runtime.
    ///
    /// # Errors
    /// If no port can be bound.
    pub fn start(node: &Arc<Node>) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let listener = TcpListener::from_std(listener)?;
        let node = Arc::clone(node);
        let metrics = get(move || std::future::ready(node.resource_states.text()));
        let router = Router::new().route("/metrics", metrics);
        let task = tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(Self { address, task })
    }
}

impl Drop for MetricsServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_plan::Observed;
    use quorate_plan::slo::PodCounts;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_resource_has_series_until_it_is_removed() {
        let pods = PodCounts::of(&Observed::default(), None, Timestamp::UNIX_EPOCH);
        let status = json!({ "data": { "groupLost": true } });
        let key = Key {
            namespace: "n".into(),
            name: "a".into(),
        };
        let states = ResourceStates::default();
        states.set(
            "Store",
            &key,
            ResourceState::of(&Value::Null, &status, pods),
        );
        let expected = r#"quorate_operator_resource_availability{resource="Store n/a",state="Stopped",reason=""} 1
quorate_operator_resource_data_reset{resource="Store n/a"} 1
quorate_operator_resource_ready_pods{resource="Store n/a"} 0
quorate_operator_resource_wanted_pods{resource="Store n/a"} 0
"#;
        assert_eq!(states.text(), expected);
        states.remove("Store", &key);
        assert_eq!(states.text(), "");
    }
}
