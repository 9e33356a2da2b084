//! The rows of the table, in the order of the manual.

mod basic;
mod drain;
mod endpoint;
mod full_disk;
mod lone_survivor;
mod lost_volume;
pub mod memory;
mod orphan;
mod outage;
mod password;
mod recovery;
mod refusals;
mod restore;
mod slow;
mod strangers;
mod tls;

use super::Row;

pub static ROWS: &[Row] = &[
    basic::ROW,
    strangers::ROW,
    lost_volume::ROW,
    lone_survivor::QUORUM,
    lone_survivor::DAMAGED_LOG,
    restore::ROW,
    full_disk::RESERVE,
    full_disk::NO_SPACE,
    recovery::REPLACEMENT,
    recovery::ABSENCE,
    recovery::RESTART,
    outage::ROW,
    refusals::ROW,
    memory::ROW,
    slow::CPU,
    slow::DISK,
    password::CHANGE,
    password::CAP,
    password::TURN_ON,
    tls::TURN_ON,
    tls::ISSUER,
    tls::INTERRUPTED,
    endpoint::ROW,
    drain::ROW,
    drain::BOUND_VOLUMES,
    orphan::ROW,
];
