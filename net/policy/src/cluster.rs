//! The cluster's objects, reduced to the fields that policies depend on.

use std::collections::BTreeMap;

use crate::pod::{Labels, Name, Pod};
use crate::policy::{Direction, Policy};

/// The label that the API server sets on every namespace.
const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// The input of [`compile`](crate::compile) and [`explain`](crate::explain).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cluster {
    /// The pods of every node.
    pub pods: BTreeMap<Name, Pod>,
    /// The labels of each namespace. No selector but the empty one matches an unlisted namespace.
    pub namespaces: BTreeMap<String, Labels>,
    /// The NetworkPolicies.
    pub policies: BTreeMap<Name, Policy>,
}

impl Cluster {
    /// Adds or replaces a namespace, with the name label that a manifest lacks.
    pub fn insert_namespace(&mut self, name: &str, mut labels: Labels) {
        labels.insert(NAMESPACE_NAME_LABEL.into(), name.into());
        self.namespaces.insert(name.into(), labels);
    }

    /// The policies that isolate a pod in one direction.
    pub(crate) fn isolating<'a>(
        &'a self,
        name: &'a Name,
        pod: &'a Pod,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a Name, &'a Policy)> {
        self.policies
            .range(Name::new(&name.namespace, "")..)
            .take_while(|(policy, _)| policy.namespace == name.namespace)
            .filter(move |(_, policy)| policy.isolates(pod, direction))
    }
}
