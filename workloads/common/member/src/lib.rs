//! The runtime that the members of every kind share. Each part is optional.

pub mod metadata;
