//! The list of `quorate demo` scenarios for CommitLog, the Kafka-compatible log.

mod compaction;
mod consumer;
mod exactly_once;
mod groups;
mod load;
mod rebalance;
mod state_reconstruction;
mod topic;

use serde_json::{Value, json};

use super::harness::{Demo, Kind, PlanDemo, manifest};

pub(super) const KIND: Kind = Kind {
    name: "commitlog",
    plans: &[PlanDemo {
        name: "failover",
        about: "leaders are killed, paused and terminated: followers take over, and no record is lost or duplicated",
        plan: "commit-log-failover",
        brief_seconds: 14,
        evidence: None,
    }],
    demos: &[
        Demo {
            name: "groups",
            about: "consumers join, leave and crash under load: the group rebalances, and no record is skipped",
            resource,
            show: |harness| Box::pin(groups::show(harness)),
        },
        Demo {
            name: "compaction",
            about: "keys are updated repeatedly: compaction shrinks the log, and each broker still yields the same table",
            resource,
            show: |harness| Box::pin(compaction::show(harness)),
        },
        Demo {
            name: "exactly-once",
            about: "an application and its brokers crash in the middle of transactions: each result appears once",
            resource,
            show: |harness| Box::pin(exactly_once::show(harness)),
        },
        Demo {
            name: "rebalance",
            about: "a fourth broker joins under load: partitions move to it, and no record is lost",
            resource,
            show: |harness| Box::pin(rebalance::show(harness)),
        },
        Demo {
            name: "state-reconstruction",
            about: "a service's state is rebuilt from a snapshot and the rest of the log, after a broker has crashed",
            resource,
            show: |harness| Box::pin(state_reconstruction::show(harness)),
        },
    ],
};

fn resource() -> Value {
    manifest("CommitLog", json!({ "brokers": 3 }))
}
