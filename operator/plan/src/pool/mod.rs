//! Pools: the members of one StatefulSet. Rollout, repair, volume expansion and status are shared by all kinds.
//! Each pool's [`MemberSet`] decides when a member may be disrupted.

mod adoption;
mod analysis;
pub(crate) mod build;
mod census;
pub(crate) mod claims;
mod conclude;
mod conditions;
pub(crate) mod course;
mod crew;
mod gate;
mod independent;
mod pace;
mod predicates;
pub(crate) mod repair;
mod report;
pub(crate) mod revision;
pub(crate) mod rollout;
mod runs;
mod spec;
mod spread;
mod steer;
mod step;
mod stuck;
mod view;
pub(crate) mod volumes;

pub(crate) use census::VOLUME;
pub use census::{Census, Member};
pub(crate) use conclude::conclude;
pub(crate) use conditions::{finish, invalid, tell};
pub use course::{ROLLOUT, Word, is_analysed};
pub use crew::{Crew, Loss, Outage};
pub(crate) use gate::{Round, before_all, before_scaling, before_upgrades, round};
pub use independent::Independent;
pub(crate) use pace::pace;
pub(crate) use predicates::{is_idle, may_populate, spares_clients};
pub(crate) use report::report;
pub(crate) use spec::Given;
pub use spec::{Basics, IGNORE_BLOCKERS, LiveFile, Pool, Problem, Program, Secret};
pub(crate) use step::refuse;
pub use step::{Change, Phase, Reason, Refusing, Step, Told};
pub use view::View;

pub use crate::common::names::{Audience, KindNames, PoolName, Port};
