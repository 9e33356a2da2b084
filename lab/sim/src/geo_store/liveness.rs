//! What must hold after the faults end: clients make progress, the replicas converge, and the history explains their values.

use bytes::Bytes;
use quorate_check::geo_store::Checker;
use quorate_geo_store_core::api::Command;
use quorate_geo_store_core::causal::Partition;
use quorate_geo_store_core::replica::Replica;
use quorate_geo_store_core::write_back::WriteBackStore;

use super::expiry::has_first;
use super::keys::UNTYPED_KEYS;
use super::oracle::read;
use super::state::{Ring, World};
use crate::queue::ms;

/// The successful requests that each client needs after the faults.
pub(super) const MIN_SUCCESSES: u32 = 3;
/// The longest time to live that a client sets.
const MAX_TTL_MS: u64 = 1000;

impl World {
    pub(super) fn not_healed(&self) -> Option<String> {
        if let Some(region) = (0..self.kind.regions.len()).find(|it| !self.is_reconciled(*it)) {
            return Some(format!("region {region} is not scaled"));
        }
        let stuck = self
            .kind
            .clients
            .iter()
            .position(|it| it.successes < MIN_SUCCESSES);
        stuck.map(|client| format!("client {client} makes no progress"))
    }

    pub(super) fn not_converged(&mut self) -> Option<String> {
        if !self.kind.pending.is_empty() || self.now() - self.phase_since <= ms(MAX_TTL_MS) {
            return Some("requests are pending".to_owned());
        }
        let members: Vec<_> = (0..self.nodes.len())
            .filter(|at| self.nodes[*at].is_wanted)
            .collect();
        if let Some(why) = members.iter().find_map(|at| self.not_idle(*at)) {
            return Some(why);
        }
        let mut replicas = Vec::new();
        for partition in 0..self.kind.parameters.layout.partitions() {
            match self.equal_replicas(&members, partition) {
                Ok(nodes) => replicas.push(nodes),
                Err(why) => return Some(why),
            }
        }
        let missing = self.check_values(&replicas);
        // A plan's final reads still need the members.
        if missing.is_none() && !self.is_scripted() {
            self.check_expiries(&replicas);
            members.iter().for_each(|at| self.audit_indexes(*at));
            if self.rng.u8(..8) == 0 {
                self.check_backup(&members, &replicas);
            }
            if self.corrupt_store(&replicas) {
                return Some("a store is corrupt".into());
            }
            members.iter().for_each(|at| self.kill(*at));
        }
        missing
    }

    fn not_idle(&self, at: usize) -> Option<String> {
        let is_current = self.nodes[at]
            .process
            .as_ref()
            .is_some_and(|it| it.revision == self.kind.revisions.len() - 1);
        let Some(status) = self.status(at).filter(|_| is_current) else {
            return Some(format!("n-{at} does not run with the latest topology"));
        };
        // An actor's updates after a lost one never become stable, so their tombstones stay.
        let has_losses = self.kind.updates.iter().any(|it| it.has_losses);
        let counts = [
            ("recovering partitions", status.recovering_partitions.into()),
            ("handoff partitions", status.handoff_partitions.into()),
            (
                "unmigrated partitions",
                u64::from(status.allows_migration) * u64::from(status.unmigrated_partitions),
            ),
            ("unindexed partitions", status.unindexed_partitions.into()),
            ("unreachable members", status.unreachable.len() as u64),
            ("bytes of hints", status.hint_bytes as u64),
            (
                "ms of divergence",
                status.divergence.iter().map(|it| it.age_ms).sum(),
            ),
            (
                "ms of stability lag",
                status.stability_lag.as_millis() as u64,
            ),
            (
                "tombstones",
                if has_losses {
                    0
                } else {
                    status.replica.tombstones
                },
            ),
        ];
        let (what, count) = counts.into_iter().find(|(_, count)| *count > 0)?;
        Some(format!("n-{at} has {count} {what}"))
    }

    pub(super) fn replica(&mut self, at: usize) -> &mut Replica<WriteBackStore> {
        self.nodes[at]
            .process
            .as_mut()
            .expect("all members run")
            .node
            .replica()
    }

    /// The nodes that have a partition, if they are as many as the topology says and have the same rows.
    fn equal_replicas(
        &mut self,
        members: &[usize],
        partition: Partition,
    ) -> Result<Vec<usize>, String> {
        let mut states = Vec::new();
        for &at in members {
            let replica = self.replica(at);
            let state = (
                replica.tree(partition).root(),
                replica.version(partition).clone(),
            );
            states.extend((state != Default::default()).then_some((at, state)));
        }
        if let Some([one, other]) = states.windows(2).find(|pair| pair[0].1 != pair[1].1) {
            return Err(format!(
                "partition {partition} differs: {one:?} and {other:?}"
            ));
        }
        for region in 0..self.kind.regions.len() {
            let nodes = self.kind.parameters.nodes_of(region);
            let found = states.iter().filter(|(at, _)| nodes.contains(at)).count();
            if !states.is_empty()
                && found != self.kind.ring(region).map_or(0, Ring::copies) as usize
            {
                return Err(format!(
                    "region {region} has {found} copies of partition {partition}"
                ));
            }
        }
        Ok(states.into_iter().map(|(at, _)| at).collect())
    }

    /// A renewal keeps a key, and no concurrent write undoes a shortened expiry.
    fn check_expiries(&mut self, replicas: &[Vec<usize>]) {
        let now_ms = self.unix_ms();
        for (key, is_renewed) in self.kind.expiring.expected() {
            let command = Command::Key {
                key: key.clone(),
                steps: Vec::new(),
            };
            let partition = self.kind.final_partition(&command);
            if self.kind.may_have_lost_updates(&command) {
                continue;
            }
            // The partition may be empty if the key was pruned before it could move there.
            let at = replicas[partition].first();
            let item = at.and_then(|at| read(self.replica(*at), key.clone(), now_ms));
            let change = if is_renewed { "renewed" } else { "shortened" };
            assert_eq!(
                has_first(item.as_ref()),
                is_renewed,
                "expiry: {key:?} was {change}, and ends as {item:?}"
            );
            self.counters.add("changed expiries checked");
        }
    }

    /// Checks the history and the final values, unless an expired key is still stored.
    fn check_values(&mut self, replicas: &[Vec<usize>]) -> Option<String> {
        let names = self.kind.keys.iter().map(|key| key.name.clone());
        let names: Vec<_> = names.chain(UNTYPED_KEYS.map(Bytes::from)).collect();
        let mut values = Vec::new();
        for key in names {
            let command = Command::Key {
                key: key.clone(),
                steps: Vec::new(),
            };
            let nodes = &replicas[self.kind.final_partition(&command)];
            // At time 0, no key is hidden by its expiry.
            let mut items: Vec<_> = nodes
                .iter()
                .map(|at| read(self.replica(*at), key.clone(), 0))
                .collect();
            items.dedup();
            assert!(
                items.len() <= 1,
                "{key:?} has equal digests, but the values {items:?}"
            );
            let item = items.pop().flatten();
            if item
                .as_ref()
                .is_some_and(|it| it.description.expires_at_ms.is_some())
            {
                return Some(format!("{key:?} has expired and is not deleted"));
            }
            values.push(item);
        }
        self.record_losses_before_move();
        self.kind.exempt_moved_operations();
        self.kind.exempt_deferred_resets();
        let checker = Checker::new(&self.kind.history);
        let mut keys = (0..).zip(self.kind.keys.iter_mut().zip(values));
        let result = checker.check_reads().and_then(|()| {
            keys.try_for_each(|(number, (key, item))| {
                checker.check_convergence(number, &[key.tags(item.as_ref())])
            })
        });
        if let Err(anomaly) = result {
            for (index, operation) in self.kind.history.iter().enumerate() {
                self.trace
                    .event(0, &[], || format!("operation {index}: {operation:?}"));
            }
            panic!("{anomaly}");
        }
        None
    }
}
