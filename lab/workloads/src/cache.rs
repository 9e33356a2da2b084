//! A Cache runs the workloads of Redis, with the same client.

use crate::system::System;

pub(crate) const SYSTEM: System = System {
    name: "Cache",
    ..crate::redis::SYSTEM
};
