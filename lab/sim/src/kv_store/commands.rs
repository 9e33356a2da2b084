//! Follows what the ranges commit: checks it, counts it, and aims faults at its steps.

use prost::Message as _;
use quorate_kv_store_core::api::Request;
use quorate_kv_store_core::keys::{Class, is_in_changelog};
use quorate_kv_store_core::range::{Command, Op, Outcome, Prepare, Responses};
use quorate_multi_raft_core::{GroupId, ReplicaChange};

use super::parameters::COMMIT_STEPS;
use super::state::{Event, FOLD, MERGE, SPLIT, TRANSACTION, World};
use crate::harness::{Applied, GROUP, Phase};
use crate::trace::fingerprint;

impl World {
    pub(super) fn on_applied(&mut self, at: usize, applied: &Applied) {
        let (group, index) = (applied.group, applied.index);
        let found = [
            fingerprint(&applied.command),
            fingerprint(&applied.response),
        ];
        if let Some(first) = self.kind.log.applied.insert((group, index), found) {
            assert!(
                first == found,
                "divergence: n-{at} has another command or result at {index} of g{group}"
            );
            return;
        }
        if group == GROUP {
            return;
        }
        let command = Command::decode(applied.command.clone()).expect("an applied command decodes");
        let responses = Responses::decode(applied.response.clone()).expect("its result decodes");
        for (request, response) in command.requests.into_iter().zip(responses.responses) {
            let (now, outcome) = (
                self.now(),
                response.outcome.expect("a response has an outcome"),
            );
            self.trace.event(now, &[4, group, index], || {
                format!("g{group} commits {index} on n-{at}: {request:?} => {outcome:?}")
            });
            if self.kind.model.is_retry(&request, &outcome) {
                self.counters.add("retries deduplicated");
                self.counters.add_if(
                    "retries answered from a response's own row",
                    self.kind.parameters.machine.max_inline_responses == 0,
                );
                continue;
            }
            let op = request.op.expect("a request has an operation");
            self.update_model(group, command.now_ms, &op, &outcome);
            self.on_committed(at, op, outcome);
        }
        // A plan's ranges are too large to read after each command.
        if !self.is_scripted() {
            self.compare_with_model(at, group, index);
        }
    }

    fn update_model(&mut self, group: GroupId, now_ms: u64, op: &Op, outcome: &Outcome) {
        let machine = self.kind.parameters.machine;
        if let Op::Seal(expected) = op
            && self
                .kind
                .model
                .abandon_merge(group, expected, outcome, machine)
        {
            self.counters.add("merges abandoned");
            return self.check_quorums(group);
        }
        let mut writes = self.kind.model.apply(group, now_ms, op, outcome);
        if matches!(op, Op::Restore(_)) {
            self.check_loaded(&writes, outcome);
        }
        self.on_dynamodb_commit(&writes);
        writes.retain(|it| !is_in_changelog(&it.key));
        if !writes.is_empty() {
            self.kind.timeline.push(&writes);
        }
        for write in writes
            .into_iter()
            .filter(|it| Class::of(&it.key) != Some(Class::DynamoDb))
        {
            self.kind.oracle.on_commit(write);
        }
        if matches!(op, Op::Merge(_) | Op::Purge(_)) {
            self.check_quorums(group);
        }
    }

    fn on_committed(&mut self, at: usize, op: Op, outcome: Outcome) {
        let participants = [at, self.rng.usize(..self.nodes.len())];
        let [first_prepare, later_prepare, decision, resolve] = COMMIT_STEPS;
        match (op, outcome) {
            (Op::Prepare(prepare), Outcome::Prepared(_)) => {
                self.find_coordinator(&prepare);
                let step = if prepare.all_keys.is_empty() {
                    later_prepare
                } else {
                    first_prepare
                };
                self.after_step(at, prepare.transaction.nonce, step);
            }
            (Op::Decide(decide), Outcome::Decided(decided)) => {
                let (nonce, commits) = (decide.transaction.nonce, decided.commit.is_some());
                assert!(
                    commits || decide.commit.is_none() || self.kind.parameters.slowness == 0,
                    "progress: recovery aborts {decide:?}, whose coordinator is only slow"
                );
                self.counters.add(match (decide.commit.is_some(), commits) {
                    (true, true) => "transactions committed",
                    (true, false) => "commits refused after recovery",
                    (false, true) => "transactions completed by recovery",
                    (false, false) => "transactions aborted",
                });
                self.after_step(at, nonce, decision);
            }
            (Op::Resolve(it), Outcome::Count(_)) => {
                self.after_step(at, it.transaction.nonce, resolve)
            }
            (Op::Split(_), Outcome::Done(())) => {
                self.counters.add("splits");
                self.in_progress(SPLIT, participants);
            }
            (Op::Freeze(_) | Op::Seal(_), _) => self.in_progress(MERGE, participants),
            (Op::Merge(merge), Outcome::Done(())) => {
                self.counters.add_if(
                    "merges",
                    self.kind.log.merged.insert(merge.state.descriptor.id),
                );
                let mut keys = merge.rows.iter().map(|row| &row.key[1..]);
                self.counters
                    .add_if("merges with changelogs", keys.any(is_in_changelog));
                self.counters
                    .add_if("merges with intents", merge.state.intents > 0);
                self.counters.add_if(
                    "merges during a backup",
                    merge.state.backup_started_ms.is_some(),
                );
                self.in_progress(MERGE, participants);
            }
            (Op::Fold(_), Outcome::Count(_)) => self.in_progress(FOLD, participants),
            (Op::Expire(_), Outcome::Done(())) => self.counters.add("expiries"),
            (Op::Purge(_), Outcome::Done(())) => self.counters.add("purges of tombstones"),
            (_, Outcome::WrongRange(_)) => self.counters.add("writes overtaken by a split"),
            (_, Outcome::Frozen(())) => self.counters.add("writes to a frozen range"),
            (_, Outcome::Locked(_)) => self.counters.add("writes that met an intent"),
            _ => {}
        }
    }

    fn find_coordinator(&mut self, prepare: &Prepare) {
        let has_operations = |request: &Request| matches!(request, Request::Batch(batch) if prepare.batch.operations.iter().all(|it| batch.operations.contains(it)));
        if let Some(open) = self
            .kind
            .requests
            .values()
            .find(|it| has_operations(&it.request))
        {
            let process = (open.at, self.nodes[open.at].generation);
            self.kind
                .log
                .coordinators
                .entry(prepare.transaction.nonce)
                .or_insert(process);
        }
    }

    /// A step of a transaction is committed, and its coordinator does not know that yet.
    fn after_step(&mut self, at: usize, nonce: u64, step: &'static str) {
        let Some(&(coordinator, generation)) = self.kind.log.coordinators.get(&nonce) else {
            return;
        };
        self.in_progress(TRANSACTION, [at, coordinator]);
        let is_fatal = self.phase == Phase::Faults && self.kind.parameters.fatal_step == Some(step);
        if is_fatal && self.is_running(coordinator, generation) && self.rng.u8(..4) == 0 {
            self.counters.add(step);
            self.after(0, Event::Crash(coordinator));
        } else if is_fatal && COMMIT_STEPS[..2].contains(&step) && self.rng.u8(..4) == 0 {
            // It asks to commit after recovery has aborted its transaction.
            self.after(0, Event::Pause(coordinator));
        }
    }

    pub(super) fn observe_replica(&mut self, at: usize, change: &ReplicaChange) {
        let (now, group) = (self.now(), change.group);
        self.trace.event(now, &[5, at as u64, group], || {
            format!("n-{at} reports g{group}: {:?}", change.status)
        });
        // A replica that still waits for its first state has no status either.
        let process = self.nodes[at].process.as_ref();
        let is_destroyed = change.status.is_none()
            && process.is_some_and(|it| it.node.context().replicas.contains_key(&group));
        self.counters.add_if("replicas destroyed", is_destroyed);
        let factor = self.kind.parameters.replication_factor;
        // A surplus voter can be the first to apply its own removal.
        if is_destroyed
            && !self.kind.log.merged.contains(&group)
            && let Some((_, voters)) = self.kind.log.voters.get(&group)
            && let Some(id) = self.nodes[at].disk.raft.identity
        {
            assert!(
                voters.len() > factor || !voters.contains(&id),
                "placement: n-{at} destroys its replica of g{group}, in which it votes"
            );
        }
        let Some(status) = change.status.as_ref().filter(|_| group != GROUP) else {
            return;
        };
        let (log, voters) = (&mut self.kind.log, &status.configuration.voters);
        let known = log.voters.entry(group).or_default();
        if known.0 <= status.configuration_index {
            for id in known.1.difference(voters) {
                self.counters.add("moves");
                log.former_voters.insert((group, *id));
            }
            let returns = voters
                .difference(&known.1)
                .any(|id| log.former_voters.contains(&(group, *id)));
            self.counters
                .add_if("moves back to a former member", returns);
            let previous = known.1.len();
            *known = (status.configuration_index, voters.clone());
            assert!(
                (previous.min(factor)..=previous.max(factor + 1)).contains(&voters.len())
                    || previous == 0,
                "placement: g{group} goes from {previous} voters to {voters:?}"
            );
            if voters.len() != previous {
                self.check_quorums(group);
            }
        }
    }
}
