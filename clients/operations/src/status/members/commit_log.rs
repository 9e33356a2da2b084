//! The roles and lag of a CommitLog's brokers.

use quorate_wire::Role;
use quorate_wire::commit_log::CommitLogMemberStatus;
use serde_json::Value;

use crate::status::fields::items;
use crate::status::member_row::{Lag, MemberRow};

pub(super) fn recorded_brokers(status: &Value) -> &[Value] {
    items(&status["brokers"])
}

pub(super) fn set_broker_lag(resource: &Value, rows: &mut [MemberRow]) {
    if resource["kind"] != "CommitLog" {
        return;
    }
    for row in rows {
        let Some(status) = row.kind_status::<CommitLogMemberStatus>() else {
            let entry = recorded_brokers(&resource["status"])
                .iter()
                .find(|it| it["name"] == row.name);
            row.lag = entry
                .and_then(|it| it["laggingPartitions"].as_u64())
                .map(Lag::Partitions);
            continue;
        };
        let is_controller = row.group().is_some_and(|group| group.role == Role::Leader);
        row.role = Some(
            if is_controller {
                "Controller"
            } else {
                "Broker"
            }
            .into(),
        );
        row.lag = Some(Lag::Partitions(status.lagging_partitions));
        if let Some(count) = row.gauge("quorate_commit_log_leader_partitions") {
            row.details.push(("leads".into(), count.to_string()));
        }
        if let Some(count @ 1..) = row.gauge("quorate_commit_log_under_replicated_partitions") {
            row.problems
                .push(format!("under-replicated partitions: {count}"));
        }
    }
}
