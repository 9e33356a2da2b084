//! The embedded host: runs Quorate resources as processes on this machine.
//!
//! It replaces the parts of Kubernetes that the operator needs: the API server ([`Node`]'s store behind a control socket), the
//! StatefulSet controller (the pure model), the kubelet (a supervisor and a loopback address per pod) and DNS (a hosts file). The
//! engine and the kinds are the same as on Kubernetes.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admission;
mod api;
mod backoff;
mod blueprint;
mod control;
mod difference;
mod dry_run;
mod events;
mod fields;
mod followed;
mod forecast;
mod health;
mod host;
mod images;
mod launch;
mod limits;
mod logs;
mod members;
mod network;
mod node;
mod operator;
mod ownership;
mod place;
mod probe;
mod process;
mod report;
mod resources;
mod rows;
mod schema;
mod sets;
mod start_time;
mod state_dir;
mod store;
mod supervisor;
mod up;

pub use admission::Applied;
pub use control::{Authority, Control, ControlError};
pub use difference::Difference;
pub use dry_run::dry_run;
pub use events::START;
pub use followed::{Followed, followed, heed, scraped, told};
pub use forecast::from_nothing;
pub use images::{ImageError, Images};
pub use launch::become_member;
pub use node::{Node, Notice, Run};
pub use place::PlaceError;
pub use quorate_forecast::{Act, Changed, Doing, Ending, Forecast};
pub use quorate_plan::{ROLLOUT, Word};
pub use quorate_wire::SummaryPair;
pub use report::PID_ANNOTATION;
pub use resources::{Column, ResourceType, Sorts, Writers, sorts};
pub use rows::{MemberRow, ResourceRow, member_rows, resource_rows};
pub use schema::Schemas;
pub use state_dir::{StateDir, StateDirError, UpLock, default_state_dir};
pub use store::{ObjectKey, Store, StoreError};
pub use up::{Options, Up};
