//! Checks the transaction coordinator's responses: it acknowledges only what is committed, and
//! nothing to a fenced producer (a zombie).

use quorate_commit_log_core::coordinator_partition;

use super::producer::{Producer, Step, TOPIC};
use crate::commit_log::state::World;

impl World {
    /// Checks a step that has succeeded. `epoch` is the producer's epoch before it.
    pub(super) fn check_acknowledged_step(&mut self, client: usize, step: Step, epoch: i16) {
        let state = &self.kind.transactions;
        let producer = &state.producers[client];
        let known = state.model.ids.get(&producer.name);
        let known = known.expect("transactions: an id is acknowledged before it is committed");
        let record = &known.record;
        let is_added =
            |topic: &str, index: i32| record.has_partition(topic, index) || record.epoch > epoch;
        let is_valid = match step {
            Step::Init => {
                self.kind.oracle.new_producer(producer.identity);
                record.is_idle()
            }
            Step::AddPartition(index) | Step::Produce(index, _) => is_added(TOPIC, index),
            Step::CommitAsMember { is_fenced: true } => {
                panic!("fencing: {producer:?} commits for a fenced consumer")
            }
            Step::AddOffsets
            | Step::CommitOffset
            | Step::AddMemberOffsets
            | Step::CommitAsMember { is_fenced: false } => is_added(
                "__consumer_offsets",
                coordinator_partition(producer.group(step)),
            ),
            Step::End(commits) => {
                commits == (known.committed_at > producer.begun_at)
                    && producer.bumps == (producer.identity.1 > epoch)
            }
        };
        assert!(
            is_valid && producer.identity <= (record.producer, record.epoch),
            "transactions: {step:?} of {producer:?} is acknowledged, but the log has {known:?}"
        );
    }

    /// Sends a request of an earlier instance of a producer.
    pub(super) fn send_as_zombie(&mut self, client: usize) -> Option<()> {
        let name = self.kind.transactions.producers.get(client)?.name.clone();
        let at = self.current_leader("__transaction_state", coordinator_partition(&name))?;
        let state = &mut self.kind.transactions;
        let record = &state.model.ids.get(&name)?.record;
        // The holder of the previous epoch may repeat the request that has raised it.
        let (step, bumps, age) = self.rng.choice([
            (Step::AddPartition(0), false, 1),
            (Step::AddOffsets, false, 1),
            (Step::End(true), false, 1),
            (Step::End(false), false, 1),
            (Step::End(true), true, 2),
            (Step::End(false), true, 2),
            (Step::Init, true, 2),
        ])?;
        let mut zombie = Producer::new(name, bumps);
        zombie.identity = (
            record.producer,
            Some(record.epoch - age).filter(|it| *it >= 0)?,
        );
        zombie.is_zombie = true;
        let frame = zombie.request(step, self.kind.parameters.transaction_timeout);
        state.last_connection += 1;
        let connection = state.last_connection;
        state.zombies.insert(connection, (step, zombie));
        self.deliver_request(connection, at, frame);
        Some(())
    }
}
