//! The GeoStore demos.

mod conflict;
mod convergence;
mod crdt;
mod partition;
mod regions;

use super::harness::{Demo, Kind};

pub(super) const KIND: Kind = Kind {
    name: "geostore",
    plans: &[],
    demos: &[
        Demo {
            name: "crdt",
            about: "three regions update a key of each data type, and all read the merged value",
            resource: regions::resource,
            show: |harness| Box::pin(crdt::show(harness)),
        },
        Demo {
            name: "partition",
            about: "a region is cut off (needs root), both sides accept writes, and none is lost",
            resource: regions::resource,
            show: |harness| Box::pin(partition::show(harness)),
        },
        Demo {
            name: "convergence",
            about: "a region is paused under load, and the divergence rises and returns to zero",
            resource: regions::resource,
            show: |harness| Box::pin(convergence::show(harness)),
        },
        Demo {
            name: "conflict",
            about: "two partitioned regions (needs root) make conflicting updates, which are resolved and logged",
            resource: regions::resource,
            show: |harness| Box::pin(conflict::show(harness)),
        },
    ],
};
