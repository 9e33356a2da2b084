//! The JSON documents of a GeoStore member: its topology file and its status.

mod status;
mod topology;

pub use status::*;
pub use topology::*;
