//! Checks the preconditions of every step of one Raft member. They are computed from the messages
//! that the member has received, so a missing guard fails at once, without the rare sequence of
//! faults that would turn it into lost data.

mod checker;
mod election;
mod membership;
mod reads;
mod replication;
mod step;

pub(super) use checker::RuleChecker;
