//! Reports the state of the metadata Raft group to the brokers, for Kafka's DescribeQuorum.

use std::time::Duration;

use quorate_kafka::apis::{Quorum, QuorumReplica};
use quorate_multi_raft::{GroupAccess, GroupHandle};
use quorate_wire::{Role, Suffrage};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Waits for the next report. Only the leader knows the members' progress, so other members have none.
pub async fn next_quorum(group: &GroupHandle, own: i32) -> Quorum {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let Some(status) = group.status().filter(|status| status.role == Role::Leader) else {
            continue;
        };
        let mut quorum = Quorum {
            leader: own,
            leader_epoch: status.term as i32,
            high_watermark: status.commit as i64,
            ..Quorum::default()
        };
        for member in status.configuration.members {
            let id = member
                .name
                .rsplit('-')
                .next()
                .and_then(|id| id.parse().ok())
                .unwrap_or(-1);
            let end = if id == own {
                Some(status.last)
            } else {
                member.match_index
            };
            let list = match member.suffrage {
                Suffrage::Learner => &mut quorum.observers,
                _ => &mut quorum.voters,
            };
            list.push(QuorumReplica {
                id,
                end: end.map_or(-1, |end| end as i64),
                ..QuorumReplica::default()
            });
        }
        return quorum;
    }
}
