//! The documents that the operator and a JobQueue's schedulers exchange.

mod amounts;
mod policy;
mod status;

pub use amounts::*;
pub use policy::*;
pub use status::*;
