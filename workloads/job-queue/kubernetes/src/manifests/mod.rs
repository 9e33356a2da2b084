//! The objects that the backend creates for `image` jobs.

mod files;
mod network;
mod placement;
mod pod;
mod template;

pub(crate) use network::{network_policy, service};
pub(crate) use pod::pod;
pub(crate) use template::{Binding, PodTemplate};
