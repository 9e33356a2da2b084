//! Converts a running group between the classic protocol and the consumer protocol. Its members
//! keep their ids, their generation and their partitions.

use quorate_kafka::apis::JoinProtocol;
use quorate_kafka::{
    CONSUMER_PROTOCOL_TYPE, Nullable, assigned_partitions, has_assignor_data, subscribed_topics,
};

use super::ConsumerGroup;
use super::assignor::Partitions;
use super::classic::{assignment, reported_partitions, resolve};
use super::member::{ClassicMember, MemberRecord};
use crate::Millis;
use crate::cluster::ClusterMetadata;
use crate::groups::{GroupMetadata, MemberMetadata};

/// The clients' own assignors. They need no user data in an assignment, though some send it.
const STANDARD_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

impl ConsumerGroup {
    /// Takes over the members of a classic group. Returns false if only its own assignor can serve them.
    pub fn adopt(
        &mut self,
        classic: GroupMetadata,
        metadata: &ClusterMetadata,
        now: Millis,
    ) -> bool {
        let is_custom = !STANDARD_ASSIGNORS.contains(&classic.protocol.as_str());
        if !classic.is_encodable()
            || classic.members.iter().any(|it| {
                classic.protocol_type != CONSUMER_PROTOCOL_TYPE
                    || is_custom && has_assignor_data(&it.assignment)
            })
        {
            return false;
        }
        let assigned = |member: &MemberMetadata| -> Partitions {
            assigned_partitions(&member.assignment)
                .iter()
                .filter_map(|(topic, index)| resolve(topic, *index, metadata))
                .collect()
        };
        let mut owned: Partitions = classic.members.iter().flat_map(assigned).collect();
        for member in classic.members {
            // Between the two rounds of a cooperative rebalance, a partition is owned but unassigned.
            let mut revoking = reported_partitions(&member.subscription, metadata);
            revoking.retain(|it| owned.insert(*it));
            let record = MemberRecord {
                epoch: classic.generation,
                revoked_in: classic.generation - 1,
                assigned: assigned(&member),
                revoking,
                names: subscribed_topics(&member.subscription)
                    .into_iter()
                    .collect(),
                instance: member.instance,
                client: member.client,
                host: member.host,
                rebalance_timeout_ms: member.rebalance_timeout,
                classic: Nullable(Some(ClassicMember {
                    session_timeout_ms: member.session_timeout,
                    protocols: vec![JoinProtocol {
                        name: classic.protocol.clone(),
                        metadata: member.subscription,
                    }],
                })),
                ..Default::default()
            };
            self.unstored.insert(member.id.clone());
            self.restore(member.id, Some(record), now);
        }
        self.assigned_at = None;
        true
    }

    /// Hands all members to a classic group, once they are all classic and share an assignor. It waits
    /// until they have one generation, because the others would lose their uncommitted offsets.
    pub fn take_classic(&mut self, metadata: &ClusterMetadata) -> Option<GroupMetadata> {
        let (leader, first) = self.members.first_key_value()?;
        let classic =
            first.record.protocols().find_map(|protocol| {
                let members = self.members.iter().map(|(id, member)| {
                    let record = Some(&member.record)
                        .filter(|it| it.epoch == self.epoch && self.assigned_at.is_some())?;
                    Some((
                        id,
                        record,
                        record.protocols().find(|it| it.name == protocol.name)?,
                    ))
                });
                let members = members.collect::<Option<Vec<_>>>()?.into_iter().map(
                    |(id, record, protocol)| MemberMetadata {
                        id: id.clone(),
                        instance: record.instance.clone(),
                        client: record.client.clone(),
                        host: record.host.clone(),
                        rebalance_timeout: record.rebalance_timeout_ms,
                        session_timeout: record.session_timeout() as i32,
                        subscription: protocol.metadata.clone(),
                        assignment: assignment(record, metadata),
                    },
                );
                Some(GroupMetadata {
                    protocol_type: CONSUMER_PROTOCOL_TYPE.into(),
                    generation: self.epoch,
                    protocol: protocol.name.clone(),
                    leader: leader.clone(),
                    members: members.collect(),
                    ..Default::default()
                })
            })?;
        for member in &classic.members {
            self.remove(&member.id);
        }
        Some(classic)
    }
}
