//! The liveness check after faults end: every partition accepts writes, every replica rejoins the ISR, the preferred leaders
//! return, and consumers read everything again.

use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

/// How long each phase may take without faults.
const PATIENCE: Time = ms(15_000);

impl World {
    pub(super) fn end_faults(&mut self) {
        self.enter(Phase::Healing);
        self.mend_all();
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
        let late = self.now() - self.phase_since > PATIENCE;
        let missing = match self.phase {
            Phase::Healing => self.not_healed(),
            _ => self.not_at_rest(),
        };
        match missing {
            Some(missing) => assert!(!late, "liveness: {missing}"),
            None if self.phase == Phase::Healing => {
                self.enter(Phase::Draining);
                for client in 0..self.clients.len() {
                    self.clients[client].begin_again();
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
            for (index, keepers) in topic.partitions.iter().enumerate() {
                if keepers.in_sync.len() < keepers.replicas.len() {
                    let in_sync = &keepers.in_sync;
                    return Some(format!(
                        "partition {index} of {name} is under-replicated, with ISR {in_sync:?}"
                    ));
                }
                let leader = keepers.leader;
                if keepers.replicas.first() != Some(&leader) {
                    let replicas = &keepers.replicas;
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
