//! Online migration between the group protocols, like Kafka's `bidirectional` policy. The first
//! member with the consumer protocol upgrades a group, and it is downgraded after the last has left.

use quorate_kafka::ErrorCode;

use super::{GroupCoordinator, reply};
use crate::Millis;
use crate::clients::Clients;
use crate::groups::Group;
use crate::replica_manager::ReplicaManager;

impl GroupCoordinator {
    /// Converts a classic group, if there is one. The caller stores both groups.
    pub(super) fn upgrade_group(
        &mut self,
        replicas: &ReplicaManager,
        clients: &mut Clients,
        name: &str,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        let Some(classic) = self.groups.get_mut(name) else {
            return Ok(());
        };
        let group = self.consumer_groups.entry(name.into()).or_default();
        let members = classic.snapshot(|request| clients.host(request), now);
        // After a failover between the two records of a conversion, the classic group is a leftover.
        if group.is_empty() && !group.adopt(members, replicas.metadata(), now) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        reply(clients, classic.clear(ErrorCode::REBALANCE_IN_PROGRESS));
        Ok(())
    }

    /// Converts the groups that have only classic members left.
    pub(super) fn downgrade_groups(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        now: Millis,
    ) {
        let groups = self.consumer_groups.iter_mut();
        let converted = groups.filter_map(|(name, group)| {
            Some((name.clone(), group.take_classic(replicas.metadata())?))
        });
        for (name, members) in Vec::from_iter(converted) {
            self.groups
                .insert(name.clone(), Group::converted(members, now));
            self.store_group(replicas, clients, &name, now);
            // Only a member that knows it is the leader watches for new partitions.
            let group = self.groups.get_mut(&name).expect("it was inserted");
            reply(clients, group.prepare_rebalance(0, now));
        }
    }
}
