//! Manages the Raft group of a pool, in which all members or the first few vote.

mod alarms;
mod bootstrap;
mod crew;
mod dashboard;
mod decide;
mod founder;
mod join;
mod lead;
mod level;
mod marking;
mod marks;
mod phases;
mod predicates;
mod repair;
mod restarts;
mod scale;
mod told;
mod view;

pub(crate) use alarms::{alarms, disk_fills, no_leader};
pub(crate) use dashboard::{metadata_quorum, raft_panels};
pub(crate) use decide::{Own, decide};
pub use lead::Lead;
pub use marks::{FOUNDER, GROUP_MARK, INCARNATION, LEFT, REMOVED, SET_ASIDE};
pub(crate) use phases::phases;
pub(crate) use restarts::RestartRules;
pub use view::{Group, GroupSpec, Voters, role};
