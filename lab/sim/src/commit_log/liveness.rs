//! The CommitLog simulation's liveness check, after the faults end: every partition accepts writes, every replica rejoins the
//! ISR, the preferred leaders return, and consumers read everything again.

use quorate_commit_log_core::Tuning;

use super::committed_log::LogSlice;
use super::state::{Event, World};
use crate::harness::Phase;

impl World {
    /// Prepares the clients for the phase that has begun.
    pub(super) fn prepare_clients(&mut self) {
        for client in 0..self.kind.clients.len() {
            match self.phase {
                Phase::Healing => self.kind.clients[client].served.clear(),
                Phase::Draining => {
                    self.kind.clients[client].rewind();
                    self.after(1, Event::Client { client });
                }
                Phase::Faults | Phase::Over => {}
            }
        }
    }

    /// What must still happen before the current phase ends.
    pub(super) fn missing_progress(&mut self) -> Option<String> {
        match self.phase {
            Phase::Healing => self.not_healed(),
            _ => self
                .not_at_rest()
                .or_else(|| self.uncommitted_records())
                .or_else(|| self.unrepaired_replica())
                .or_else(|| self.unfinished_transactions())
                .or_else(|| self.unfinished_scaling())
                .or_else(|| self.unapplied_declaration())
                .or_else(|| self.unsettled_groups())
                .or_else(|| self.unsettled_classic_group()),
        }
    }

    fn not_healed(&self) -> Option<String> {
        for partition in 0..self.kind.parameters.partitions {
            let mut clients = self.kind.clients.iter();
            if !clients.any(|client| client.served.contains(&partition)) {
                return Some(format!("partition {partition} acknowledges no writes"));
            }
        }
        let mut ids = self.kind.transactions.model.ids.values();
        (self.kind.parameters.transactions && ids.all(|it| it.committed_at < self.phase_since))
            .then(|| "no transaction commits".into())
    }

    /// Describes a broker with stale metadata, or a leader that has not committed its whole log.
    fn uncommitted_records(&self) -> Option<String> {
        let mut brokers = self
            .nodes
            .iter()
            .flat_map(|it| &it.process)
            .map(|it| &it.broker);
        brokers.find_map(|broker| {
            if broker.version() < self.kind.metadata.version {
                return Some(format!("broker {} has stale metadata", broker.id()));
            }
            let (id, _) = broker.partitions().iter().find(|(_, it)| {
                it.epoch().is_ok() && it.high_watermark() != it.log().map(|log| log.end_offset())
            })?;
            Some(format!("broker {} does not commit {id:?}", broker.id()))
        })
    }

    fn unrepaired_replica(&self) -> Option<String> {
        let (at, id) = self.kind.faults.damaged.iter().find(|(at, id)| {
            self.log(*at, *id).is_some_and(|log| {
                LogSlice::read(log, log.start_offset()..log.end_offset()).is_none()
            })
        })?;
        Some(format!(
            "the corrupt replica {id:?} stays online on broker {at}"
        ))
    }

    /// With the smallest batches, a follower could never catch up under load.
    pub(super) fn restore_batch_sizes(&mut self) {
        let max = self.kind.parameters.max_response_bytes();
        let tuning = &mut self.kind.parameters.tuning;
        tuning.max_response_bytes = max;
        tuning.max_partition_bytes = Tuning::default().max_partition_bytes.min(max);
        for process in self.nodes.iter_mut().flat_map(|it| &mut it.process) {
            process.broker.set_tuning(*tuning);
        }
    }

    pub(super) fn under_replicated(&self) -> Option<String> {
        for (name, topic) in &self.kind.metadata.topics {
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                if partition_state.isr.len() < partition_state.replicas.len() {
                    let isr = &partition_state.isr;
                    return Some(format!(
                        "partition {index} of {name} is under-replicated, with ISR {isr:?}"
                    ));
                }
            }
        }
        None
    }

    fn not_at_rest(&self) -> Option<String> {
        // The repair of a damaged file restarts a broker after the faults have ended.
        if !self.are_all_registered() {
            return Some("a broker is not registered".into());
        }
        if let Some(missing) = self.under_replicated() {
            return Some(missing);
        }
        for (name, topic) in &self.kind.metadata.topics {
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                let leader = partition_state.leader;
                if self.kind.parameters.awaits_preferred_leaders
                    && partition_state.replicas.first() != Some(&leader)
                {
                    let replicas = &partition_state.replicas;
                    return Some(format!(
                        "partition {index} of {name} has replicas {replicas:?} but is led by {leader}"
                    ));
                }
            }
        }
        if self.kind.parameters.backups && !self.kind.backups.is_done {
            return Some("no backup succeeds".into());
        }
        let open = self
            .kind
            .clients
            .iter()
            .position(|client| !client.is_done());
        open.map(|client| format!("client {client} is not done"))
    }
}
