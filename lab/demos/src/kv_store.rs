//! The KvStore demos.

mod cap;
mod client;
mod split;

use super::harness::{Demo, Kind};

pub(super) const KIND: Kind = Kind {
    name: "kvstore",
    plans: &[],
    demos: &[
        Demo {
            name: "cap",
            about: "a member is cut off (needs root), and each consistency level shows its availability, latency and stale reads",
            resource: cap::resource,
            show: |harness| Box::pin(cap::show(harness)),
        },
        Demo {
            name: "split",
            about: "ranges split, move to new members and merge again, and no request fails",
            resource: split::resource,
            show: |harness| Box::pin(split::show(harness)),
        },
    ],
};
