//! Tests of the steps of an overlap.
