//! The Service Binding of a RateLimiter.

use crate::binding::{BindingSpec, Protocol};

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[
        ("client", Protocol::Http),
        ("redis", Protocol::Redis("RATE_LIMITER_REDIS")),
    ],
    ..BindingSpec::HTTP
};
