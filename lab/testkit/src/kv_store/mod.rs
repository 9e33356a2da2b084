//! The load and the stored data of KvStore tests.

pub(crate) mod fixture;
mod workload;

pub use workload::KvWorkload;
