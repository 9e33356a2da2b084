//! The StreamProcessor demos.

mod job;
mod late_data;
mod rescale;

use super::harness::{Demo, Kind, PlanDemo};

pub(super) const KIND: Kind = Kind {
    name: "streamprocessor",
    plans: &[PlanDemo {
        name: "exactly-once",
        about: "workers and the coordinator are killed, and the output has each record once",
        plan: "stream-processor-crashes",
        brief_seconds: 12,
        evidence: None,
    }],
    demos: &[
        Demo {
            name: "rescale",
            about: "key groups move to new members and back, and the job never restarts",
            resource: rescale::resource,
            show: |harness| Box::pin(rescale::show(harness)),
        },
        Demo {
            name: "late-data",
            about: "a window accepts records out of order, and late or undecodable ones go to a dead-letter topic",
            resource: late_data::resource,
            show: |harness| Box::pin(late_data::show(harness)),
        },
    ],
};
