//! The last steps of some seeds, after the cluster has converged: moves that lower and raise the
//! replication factor while a broker crashes, or the expiry of idle transactional IDs.

use std::collections::BTreeSet;

use quorate_commit_log_core::cluster::{Command, Reassign};
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::ListTransactionsRequest;

use super::client::state::TOPIC;
use super::state::{Event, Maintenance, MaintenanceStep as Step, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

const DAY_MS: i64 = 86_400_000;
/// How long a step's goal must hold, so that its crash has happened and the timers have run.
const SETTLE_TIME: Time = ms(200);

impl World {
    /// Extends the liveness check, whose own result is `missing`.
    pub(super) fn step_maintenance(&mut self, missing: Option<String>) -> Option<String> {
        let now = self.now();
        let step = if let Some(Maintenance { step, .. }) = &self.kind.maintenance {
            let step = step.clone();
            let missing = self.pursue_goal(&step).or(missing);
            let unmet_at = &mut self.kind.maintenance.as_mut()?.unmet_at;
            if missing.is_some() {
                *unmet_at = now;
            }
            if now < *unmet_at + SETTLE_TIME {
                return Some(format!(
                    "{step:?}: {}",
                    missing.as_deref().unwrap_or("not settled")
                ));
            }
            self.next_maintenance_step(&step)?
        } else if missing.is_none() && self.phase == Phase::Draining && !self.is_scripted() {
            self.first_maintenance_step()?
        } else {
            return missing;
        };
        self.trace.event(now, &[30], || format!("-- {step:?}"));
        self.kind.maintenance = Some(Maintenance {
            step,
            unmet_at: now,
        });
        self.phase_since = now;
        Some("a maintenance step has begun".into())
    }

    fn first_maintenance_step(&mut self) -> Option<Step> {
        // The checks of the groups assume that nothing fails in this phase.
        if self.kind.parameters.group.is_some() || self.rng.u8(..8) > 0 {
            return None;
        }
        // The steps delete replicas and records, which could hide earlier damage.
        (0..self.nodes.len()).for_each(|at| self.audit_broker(at));
        self.check_transactions();
        (0..self.nodes.len()).for_each(|at| self.check_bulk_replica(at));
        if self.kind.parameters.transactions && self.rng.u8(..3) > 0 {
            let ids = self.transactional_ids().filter(|ids| !ids.is_empty())?;
            self.kind.skipped_ms += 6 * DAY_MS;
            return Some(Step::KeepIds(ids));
        }
        let factor = self.rng.usize(1..=2);
        // A declaration would undo the moves.
        (self.nodes.len() >= 3 && self.kind.declared_factor.is_none())
            .then(|| Step::Shrink(self.begin_move(factor)))
    }

    fn next_maintenance_step(&mut self, done: &Step) -> Option<Step> {
        match done {
            Step::Shrink(_) => {
                self.counters.add("replication factors lowered");
                (0..self.nodes.len()).for_each(|at| self.audit_broker(at));
                let factor = self.rng.usize(3..=self.nodes.len());
                Some(Step::Grow(self.begin_move(factor)))
            }
            Step::Grow(_) => {
                self.counters.add("replication factors raised");
                None
            }
            Step::KeepIds(_) => {
                // A change of leader may have restarted the timers.
                self.kind.skipped_ms += 7 * DAY_MS;
                Some(Step::ExpireIds)
            }
            Step::ExpireIds => {
                (0..self.nodes.len()).for_each(|at| self.crash(at));
                Some(Step::ReloadIds)
            }
            Step::ReloadIds => {
                self.counters
                    .add("expired transactional IDs checked after a crash");
                None
            }
        }
    }

    /// Draws up to `factor` target brokers, and schedules a crash during the move.
    fn begin_move(&mut self, factor: usize) -> Vec<i32> {
        let (at, delay) = (self.rng.usize(..self.nodes.len()), self.rng.u64(..ms(150)));
        let generation = self.nodes[at].generation;
        self.after(delay, Event::Crash { at, generation });
        let size = &self.kind.metadata.size;
        let mut brokers =
            Vec::from_iter((0..self.nodes.len() as i32).filter(|it| size.includes(*it)));
        self.rng.shuffle(&mut brokers);
        brokers.truncate(factor);
        brokers
    }

    /// Sends a step's requests, and describes what it still lacks.
    fn pursue_goal(&mut self, step: &Step) -> Option<String> {
        let expected = match step {
            Step::Shrink(target) | Step::Grow(target) => return self.move_topic(target),
            Step::KeepIds(ids) => ids,
            Step::ExpireIds | Step::ReloadIds => &BTreeSet::new(),
        };
        let ids = self.transactional_ids();
        (ids.as_ref() != Some(expected)).then(|| format!("the transactional IDs are {ids:?}"))
    }

    fn move_topic(&mut self, target: &[i32]) -> Option<String> {
        let metadata = self.kind.metadata.clone();
        let topic = &metadata.topics[TOPIC];
        let mut missing = None;
        for (index, state) in (0..).zip(&topic.partitions) {
            assert!(
                topic.min_isr as usize <= state.replicas.len(),
                "replication factor: the minimum ISR of {} exceeds {state:?}",
                topic.min_isr
            );
            if state.replicas == target && state.target.is_empty() {
                continue;
            }
            missing = Some(format!("partition {index} is still {state:?}"));
            if state.target != target {
                self.administer(Command::Reassign(Reassign {
                    topic: topic.id,
                    index,
                    target: Some(target.to_vec()),
                }));
            }
        }
        assert!(
            missing.is_some() || topic.replicas as usize == target.len(),
            "replication factor: it is {} after a move to {target:?}",
            topic.replicas
        );
        missing
    }

    /// The IDs that the brokers list. `None` while one is down or loading.
    fn transactional_ids(&mut self) -> Option<BTreeSet<String>> {
        if !self.are_all_registered() {
            return None;
        }
        let mut ids = BTreeSet::new();
        for at in 0..self.nodes.len() {
            let listed = self.query(at, 1, &ListTransactionsRequest::default())?;
            if listed.error != ErrorCode::NONE {
                return None;
            }
            ids.extend(listed.transactions.into_iter().map(|it| it.transaction));
        }
        Some(ids)
    }
}
