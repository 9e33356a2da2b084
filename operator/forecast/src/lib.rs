//! Dry runs for `quorate plan`: the real engine and decisions run against fake objects and members. Existing failures
//! persist, and no new ones occur.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod act;
mod api;
mod changes;
mod forecast;
mod host;
mod pods;
mod world;

pub use act::{Act, Doing};
pub use api::{Api, set_of};
pub use changes::Changed;
pub use forecast::{Ending, Forecast, forecast};
pub use pods::{finish, pod_status, version};
pub use world::Before;
