//! Fault injection on Kubernetes through Chaos Mesh, for the lab and `quorate chaos run`.

mod experiment;
mod injector;
mod manifest;
mod records;

pub use experiment::{
    API_VERSION, Experiment, INJECTION_TIMEOUT, POLL_INTERVAL, limit_duration, not_injected,
    unique_name,
};
pub use injector::ChaosMeshInjector;
pub use records::{describe, is_injected, is_kill};
