//! The Service Binding of a RaftCluster.

use crate::binding::{BindingSpec, Protocol};

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[("etcd", Protocol::Etcd), ("client", Protocol::Http)],
    ..BindingSpec::HTTP
};
