//! The rows of the table, in the order of the manual.

mod lost_volume;
mod restore;

// mod 3

mod outage;
mod slow;

// mod 6

// mod 7-8

mod basic;
mod drain;
mod orphan;

use super::Row;

pub static ROWS: &[Row] = &[
    basic::ROW,
    lost_volume::ROW,
    restore::ROW,
    //
    // 3
    //
    outage::ROW,
    slow::CPU,
    slow::DISK,
    //
    // 6
    //
    // 7-8
    //
    drain::ROW,
    drain::BOUND_VOLUMES,
    orphan::ROW,
];
