//! The CommitLog demos.

mod compaction;
mod failover;
mod groups;
mod load;
mod member;
mod topic;

use serde_json::{Value, json};

use super::scene::{Demonstration, Kind};

pub(super) const KIND: Kind = Kind {
    name: "commitlog",
    demonstrations: &[
        Demonstration {
            name: "failover",
            about: "leaders are killed, paused and terminated: followers take over, and no record is lost or duplicated",
            resource,
            show: |scene| Box::pin(failover::show(scene)),
        },
        Demonstration {
            name: "groups",
            about: "consumers join, leave and crash under load: the group rebalances, and no record is skipped",
            resource,
            show: |scene| Box::pin(groups::show(scene)),
        },
        Demonstration {
            name: "compaction",
            about: "keys are updated repeatedly: compaction shrinks the log, and each broker still yields the same table",
            resource,
            show: |scene| Box::pin(compaction::show(scene)),
        },
    ],
};

fn resource() -> Value {
    json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": { "brokers": 3 },
    })
}
