//! The nodes of a cluster, as far as the placement of members depends on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, Pod, PodSpec, Taint, Toleration};

use crate::{ZONE, ZONE_ANNOTATION};

/// The value of [`ZONE_ANNOTATION`] on a node without a zone. No label value can be `-`.
pub const NO_ZONE: &str = "-";

/// By name. Empty if the operator may not read nodes.
pub type Nodes = Arc<BTreeMap<String, NodeInfo>>;

#[derive(Clone, Debug, PartialEq)]
pub struct NodeInfo {
    labels: BTreeMap<String, String>,
    /// Kubernetes also taints a node that is not ready.
    taints: Vec<Taint>,
    is_cordoned: bool,
}

impl From<Node> for NodeInfo {
    fn from(node: Node) -> Self {
        let spec = node.spec.unwrap_or_default();
        Self {
            labels: node.metadata.labels.unwrap_or_default(),
            taints: spec.taints.unwrap_or_default(),
            is_cordoned: spec.unschedulable == Some(true),
        }
    }
}

impl NodeInfo {
    pub(crate) fn zone(&self) -> Option<&str> {
        self.labels.get(ZONE).map(String::as_str)
    }

    pub(crate) fn is_selected_by(&self, pod: &PodSpec) -> bool {
        let mut selector = pod.node_selector.iter().flatten();
        selector.all(|(key, value)| self.labels.get(key) == Some(value))
    }

    /// Whether the pod could be scheduled here, apart from its resources, affinities and volumes.
    pub(crate) fn admits(&self, pod: &PodSpec) -> bool {
        let is_tolerated = |taint: &Taint| {
            let mut tolerations = pod.tolerations.iter().flatten();
            taint.effect == "PreferNoSchedule" || tolerations.any(|it| tolerates(it, taint))
        };
        !self.is_cordoned && self.is_selected_by(pod) && self.taints.iter().all(is_tolerated)
    }
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    fn text(field: &Option<String>) -> &str {
        field.as_deref().unwrap_or_default()
    }
    ["", taint.key.as_str()].contains(&text(&toleration.key))
        && ["", taint.effect.as_str()].contains(&text(&toleration.effect))
        && (text(&toleration.operator) == "Exists" || text(&toleration.value) == text(&taint.value))
}

/// The zone that Kubernetes or the operator has copied to the pod.
pub(crate) fn zone_of(pod: &Pod) -> Option<&str> {
    let label = pod.metadata.labels.as_ref().and_then(|it| it.get(ZONE));
    let zone = label.or_else(|| pod.metadata.annotations.as_ref()?.get(ZONE_ANNOTATION))?;
    (!zone.is_empty() && zone != NO_ZONE).then_some(zone.as_str())
}
