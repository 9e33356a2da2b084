//! The Service Binding of a GeoStore.

use crate::binding::{BindingSpec, Protocol};

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[
        ("redis", Protocol::Redis("REDIS")),
        ("client", Protocol::Http),
    ],
    options: &["region"],
    ..BindingSpec::HTTP
};
