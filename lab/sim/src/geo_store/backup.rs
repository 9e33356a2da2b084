//! Backs up all members after they have converged, and restores their parts into one empty store.

use bytes::Bytes;
use quorate_geo_store_core::node::backup::{export, import, import_migrated};
use quorate_geo_store_core::replica::{Replica, ReplicaError};
use quorate_store::{MapStore, StateStore as _};

use super::machine;
use super::oracle::summarize;
use super::state::World;

impl World {
    /// `replicas` lists the nodes of each partition.
    pub(super) fn check_backup(&mut self, members: &[usize], replicas: &[Vec<usize>]) {
        members.iter().for_each(|at| self.commit(*at));
        let restored = self.back_up(members).and_then(|it| self.restore(it));
        let restored = restored.unwrap_or_else(|error| panic!("backup: {error}"));
        for (partition, nodes) in (0..).zip(replicas) {
            if let Some(&at) = nodes.first() {
                assert_eq!(
                    summarize(&restored, partition),
                    summarize(self.replica(at), partition),
                    "backup: partition {partition} is restored with other rows"
                );
            }
        }
    }

    fn back_up(&self, members: &[usize]) -> Result<Vec<(Bytes, Bytes)>, ReplicaError> {
        let config = self.kind.parameters.node_config(0, 0).replica;
        let mut records = Vec::new();
        for process in members.iter().flat_map(|at| &self.nodes[*at].process) {
            let mut replica = Replica::open(process.store.view()?, config)?;
            export(&mut replica, config.layout, |key, value| {
                records.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
                Ok::<_, ReplicaError>(())
            })?;
        }
        Ok(records)
    }

    /// One pass is enough, because the members have moved either all keys or none.
    fn restore(&mut self, records: Vec<(Bytes, Bytes)>) -> Result<Replica<MapStore>, ReplicaError> {
        let config = self.kind.parameters.node_config(0, 0).replica;
        let store = MapStore::default();
        let mut replica = Replica::open(store.clone(), config)?;
        let now_ms = self.unix_ms();
        for (key, value) in records {
            if import_migrated(&mut replica, &key, value.clone(), now_ms)? {
                self.counters.add("backup records restored with hash tags");
            } else {
                import(&mut replica, &key, value, now_ms)?;
                self.counters
                    .add("backup records restored without hash tags");
            }
            machine::commit(&store, replica.take_batch());
        }
        Ok(Replica::open(store, config)?)
    }
}
