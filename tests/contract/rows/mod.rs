//! The rows of the table, in the order of the manual.

// mod 1-2

// mod 3

// mod 4-5

// mod 6

// mod 7-8

mod basic;

use super::Row;

pub static ROWS: &[Row] = &[
    basic::ROW,
    // 1-2
    //
    // 3
    //
    // 4-5
    //
    // 6
    //
    // 7-8
    //
    // 9-10
];
