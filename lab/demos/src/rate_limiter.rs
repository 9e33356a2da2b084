//! The list of `quorate demo` scenarios for RateLimiter, the rate limit service.

mod client;
mod global;
mod overload;
mod partition;
mod shaping;
mod spec;
mod tenants;

use super::harness::{Demo, Kind, PlanDemo};

pub(super) const KIND: Kind = Kind {
    name: "ratelimiter",
    plans: &[PlanDemo {
        name: "handover",
        about: "members restart one at a time under load, and no counter is reset",
        plan: "rate-limiter-handover",
        brief_seconds: 6,
        evidence: None,
    }],
    demos: &[
        Demo {
            name: "global",
            about: "three members enforce one limit, in each of the three sharing modes",
            resource: global::resource,
            show: |harness| Box::pin(global::show(harness)),
        },
        Demo {
            name: "tenants",
            about: "a noisy tenant exceeds its limit without affecting the others",
            resource: tenants::resource,
            show: |harness| Box::pin(tenants::show(harness)),
        },
        Demo {
            name: "partition",
            about: "a member is partitioned from the others (needs root), and follows each rule's onPartition policy",
            resource: partition::resource,
            show: |harness| Box::pin(partition::show(harness)),
        },
        Demo {
            name: "shaping",
            about: "a leaky bucket delays a burst of requests, so that they proceed at an even rate",
            resource: shaping::resource,
            show: |harness| Box::pin(shaping::show(harness)),
        },
        Demo {
            name: "overload",
            about: "three times a service's capacity through Envoy (needs envoy), with and without load shedding",
            resource: overload::resource,
            show: |harness| Box::pin(overload::show(harness)),
        },
    ],
};
