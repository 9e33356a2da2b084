//! The settings with which `quorate up` builds a resource's Kubernetes objects, such as the default image.

use quorate_plan::Env;

/// The DNS suffix of Services.
pub const CLUSTER_DOMAIN: &str = "cluster.local";
/// There is no registry. The name includes the version, so a new `quorate` rolls its members as a
/// new operator does.
const DEFAULT_IMAGE: &str = concat!("quorate:", env!("CARGO_PKG_VERSION"));

/// The environment that object builders need.
pub(crate) fn env() -> Env {
    Env {
        cluster_domain: CLUSTER_DOMAIN.to_owned(),
        default_image: DEFAULT_IMAGE.to_owned(),
        is_ipv6: false,
        operator_namespace: None,
        platform: quorate_plan::Platform::Local,
    }
}
