//! What a CommitLog does.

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
            about: "leaders are killed, stopped and asked to end: others take over, and each record is there once",
            resource,
            show: |scene| Box::pin(failover::show(scene)),
        },
        Demonstration {
            name: "groups",
            about: "consumers come, go and die under load: they share the partitions anew, and no record is left out",
            resource,
            show: |scene| Box::pin(groups::show(scene)),
        },
        Demonstration {
            name: "compaction",
            about: "a table is changed again and again: its log shrinks, and gives the same table on any broker",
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
