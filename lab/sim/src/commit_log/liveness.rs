//! The liveness check after faults end: every partition accepts writes, every replica rejoins the ISR, the preferred leaders
//! return, and consumers read everything again.

use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

/// How long each phase may take without faults.
const LIVENESS_TIMEOUT: Time = ms(15_000);

impl World {
    pub(super) fn end_faults(&mut self) {
        self.enter(Phase::Healing);
        self.heal_all();
        self.clients
            .iter_mut()
            .for_each(|client| client.served.clear());
        self.queue.after(ms(20), Event::Check);
    }

    fn enter(&mut self, phase: Phase) {
        let now = self.now();
        self.trace
            .event(now, &[8, phase as u64], || format!("-- {phase:?}"));
        self.phase = phase;
        self.phase_since = now;
    }

    pub(super) fn check(&mut self) {
        let late = self.now() - self.phase_since > LIVENESS_TIMEOUT;
        let missing = match self.phase {
            Phase::Healing => self.not_healed(),
            _ => self.not_at_rest(),
        };
        match missing {
            Some(missing) => assert!(!late, "liveness: {missing}"),
            None if self.phase == Phase::Healing => {
                self.enter(Phase::Draining);
                for client in 0..self.clients.len() {
                    self.clients[client].rewind();
                    self.queue.after(1, Event::Client { client });
                }
            }
            None => self.enter(Phase::Over),
        }
        self.queue.after(ms(20), Event::Check);
    }

    fn not_healed(&self) -> Option<String> {
        for partition in 0..self.swarm.partitions {
            let mut clients = self.clients.iter();
            if !clients.any(|client| client.served.contains(&partition)) {
                return Some(format!("partition {partition} acknowledges nothing"));
            }
        }
        None
    }

    fn not_at_rest(&self) -> Option<String> {
        for (name, topic) in &self.group.state.topics {
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                if partition_state.isr.len() < partition_state.replicas.len() {
                    let isr = &partition_state.isr;
                    return Some(format!(
                        "partition {index} of {name} is under-replicated, with ISR {isr:?}"
                    ));
                }
                let leader = partition_state.leader;
                if partition_state.replicas.first() != Some(&leader) {
                    let replicas = &partition_state.replicas;
                    return Some(format!(
                        "partition {index} of {name} has replicas {replicas:?} but is led by {leader}"
                    ));
                }
            }
        }
        let open = self.clients.iter().position(|client| !client.is_done());
        open.map(|client| format!("client {client} is not done"))
    }
}
