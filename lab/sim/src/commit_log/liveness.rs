//! The CommitLog simulation's liveness check, after the faults end: every partition accepts writes, every replica rejoins the
//! ISR, the preferred leaders return, and consumers read everything again.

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
                .or(self.unfinished_transactions())
                .or_else(|| self.unfinished_scaling())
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
        (self.kind.parameters.transactions && !self.kind.metadata.has_transactions)
            .then(|| "transactions are not enabled".into())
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
                if partition_state.replicas.first() != Some(&leader) {
                    let replicas = &partition_state.replicas;
                    return Some(format!(
                        "partition {index} of {name} has replicas {replicas:?} but is led by {leader}"
                    ));
                }
            }
        }
        let open = self
            .kind
            .clients
            .iter()
            .position(|client| !client.is_done());
        open.map(|client| format!("client {client} is not done"))
    }
}
