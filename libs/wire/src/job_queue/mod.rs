//! The documents that the operator and a JobQueue's schedulers exchange.

mod amounts;
mod policy;
mod rollout;
mod status;

pub use amounts::*;
pub use policy::*;
pub use rollout::*;
pub use status::*;
