//! Fault injection: one [`Injector`] for each host, and the mechanisms behind them.
//!
//! | Injector | Nodes |
//! |---|---|
//! | [`LocalInjector`] | members under `quorate up` |
//! | [`kubernetes::ChaosMeshInjector`] | pods |
//! | [`ExternalCluster`] | processes of another system |
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod crash_fs;
mod crashes;
mod disk;
mod external;
mod injector;
mod journal;
pub mod kubernetes;
mod local;
mod partition;
mod pause;
mod proxy;
mod resource;
mod rules;
mod signals;
mod watchdog;

pub use crash_fs::{Crash, CrashFs, FolderFault};
pub use crashes::{CrashCause, CrashLog, CrashWatch, MemberCrash};
pub use disk::{FaultFs, unmount_if_stale};
pub use external::ExternalCluster;
pub use injector::{ActiveFault, Effect, Injector};
pub use journal::revert_abandoned;
pub use local::{Instrumentation, LocalInjector, LocalSetup};
pub use partition::NetworkPartition;
pub use resource::ResourceInjector;
pub use signals::signal;
pub use watchdog::Watchdog;
