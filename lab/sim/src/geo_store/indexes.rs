//! Starts members on disks whose collections have no valid indexes, as after an upgrade, and
//! compares the indexes with the rows during and after the backfill.

use bytes::Bytes;
use quorate_geo_store_core::api::{Command, DataType, Operation};
use quorate_geo_store_core::causal::Dependencies;
use quorate_geo_store_core::write_back::WriteBackStore;
use quorate_store::{Batch, BatchWrite, StateStore as _};

use super::keys::{BULK_KEY, UNTYPED_KEYS, step};
use super::machine::{self, NO_IO_ERRORS};
use super::state::World;
use crate::harness::Phase;

impl World {
    /// In some seeds, deletes the checkpoints of the indexes before a process opens its store.
    pub(super) fn invalidate_indexes(&mut self, at: usize, store: &WriteBackStore) {
        let parameters = &self.kind.parameters;
        if !parameters.invalidates_indexes || self.phase != Phase::Faults || self.rng.u8(..4) == 0 {
            return;
        }
        let checkpoints = parameters.layout.index_checkpoints().into_iter();
        let batch = Batch {
            writes: checkpoints.map(BatchWrite::Delete).collect(),
        };
        let written = store.write(batch.clone()).and_then(|()| store.flush());
        written.expect(NO_IO_ERRORS);
        machine::commit(&self.kind.machines[at].disk.rows, batch);
    }

    /// A count from an index equals the count of the rows, which a request with a session reads.
    pub(super) fn audit_indexes(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let replica = process.node.replica();
        let names = self.kind.keys.iter().map(|key| key.name.clone());
        let others = UNTYPED_KEYS.into_iter().chain([BULK_KEY]).map(Bytes::from);
        for key in names.chain(others) {
            for data_type in [
                DataType::GSet,
                DataType::TwoPhaseSet,
                DataType::OrSet,
                DataType::OrMap,
            ] {
                let count = Command::Key {
                    key: key.clone(),
                    steps: vec![step(&[], Operation::Count(data_type))],
                };
                let [rows, index] = [Some(&Dependencies::default()), None].map(|session| {
                    let executed = replica.execute(&count, session, &|_, _| false, 0);
                    executed.ok().map(|it| it.outcomes)
                });
                assert_eq!(index, rows, "audit: the index of {key:?} on n-{at}");
            }
        }
    }
}
