//! A member's process: its background tasks, and the audit of its store.

use quorate_etcd_proto::RangeRequest;
use quorate_multi_raft_core::{Reply, Request, TaskResult, applied_meta};
use quorate_raft::Role;
use quorate_raft_cluster_core::{HashAction, KvError, MemberFacts, Op, View};

use super::model::READABLE;
use super::state::{Pending, Process, World};
use crate::harness::{GROUP, GroupEvent};
use crate::queue::micros;

pub(super) const TICK: &str = "faults aimed at a lease or compaction tick";

impl World {
    pub(super) fn view(&self, at: usize) -> View<'_> {
        View::new(&self.nodes[at].disk.raft.store, GROUP).with_limits(&self.kind.machine.limits)
    }

    pub(super) fn process(&mut self, at: usize) -> &mut Process {
        self.nodes[at].process.as_mut().expect("the process runs")
    }

    pub(super) fn propose(&mut self, at: usize, request: Request) -> u64 {
        self.kind.last_request += 1;
        self.group_request(at, self.kind.last_request, request);
        self.kind.last_request
    }

    /// Fault: a member reports that its disk is full, or that it has space again.
    pub(super) fn toggle_full_disk(&mut self, at: usize) {
        self.kind.full_disk = self.kind.full_disk.xor(Some(at));
    }

    /// Fault: a member loses its volume. The other members have everything, so nothing may be lost.
    pub(super) fn lose_volume(&mut self, at: usize) {
        if self.lose_member_volume(at) {
            self.kind.full_disk.take_if(|full| *full == at);
        }
    }

    pub(super) fn maintain(&mut self, at: usize) {
        let Some(raft) = self.raft(at) else { return };
        let facts = MemberFacts {
            id: raft.id().0,
            leader_term: (raft.role() == Role::Leader).then_some(raft.term()),
            voters: raft.configuration().voters.iter().map(|id| id.0).collect(),
            free_bytes: u64::MAX,
            is_full: self.kind.full_disk == Some(at),
        };
        let (now, store) = (self.clock(at), self.nodes[at].disk.raft.store.clone());
        let (view, process) = (View::new(&store, GROUP), self.process(at));
        if process.pending.is_some() {
            return;
        }
        let op = match view.hash_action(facts.id, &|| false).expect(READABLE) {
            Some(HashAction::Repair(revision)) => panic!("n-{at} has another hash at {revision}"),
            Some(HashAction::Report(report)) => Some(Op::ReportHash(report)),
            None => process
                .maintenance
                .poll(now, &view, &facts)
                .expect(READABLE),
        };
        if let Some(Op::Tick(tick)) = &op {
            let retention = micros(self.kind.config.retention);
            let revision = tick.compact_to as usize;
            assert!(
                revision == 0
                    || (retention > 0
                        && self.kind.model.revision_times[revision] + retention <= self.now()),
                "compaction: revision {revision} is within the retention time"
            );
            self.in_progress(TICK, [at, at]);
        }
        self.process(at).pending = op.map(|op| Pending {
            is_tick: matches!(op, Op::Tick(_)),
            id: self.propose(at, op.into()),
        });
    }

    pub(super) fn observe(&mut self, at: usize, event: GroupEvent<'_>) {
        let now = self.now();
        match event {
            GroupEvent::Reply(id, reply) => {
                let answered = self.process(at).pending.take_if(|it| it.id == id);
                // As in the server: a tick does bounded work, so the next one follows at once.
                if answered.is_some_and(|it| it.is_tick) && matches!(reply, Reply::Outcome { .. }) {
                    self.wake_at(at, now);
                }
            }
            GroupEvent::Applied(applied) => {
                let changes = self.kind.machine.entries()[&applied.index].changes.clone();
                self.process(at).unpublished.extend(changes);
            }
            GroupEvent::Committed(applied) => {
                let kind = &mut self.kind;
                let entry = &kind.machine.entries()[&applied.index];
                kind.model.apply(applied, entry, now, &mut self.counters);
            }
            GroupEvent::TaskDone(TaskResult::Applied { .. } | TaskResult::Installed { .. }) => {
                self.kind.changed = Some(at);
                let (revision, feed_bytes) = (
                    self.view(at).revision().expect(READABLE),
                    self.kind.feed_bytes,
                );
                let Process {
                    hub, unpublished, ..
                } = self.process(at);
                let woken = hub.publish(std::mem::take(unpublished), revision, feed_bytes);
                for stream in woken {
                    self.kind.watchers[stream as usize].is_idle = false;
                }
            }
            GroupEvent::Recovered { .. } => {
                self.kind.changed = Some(at);
                self.check_applied_entries_survive();
            }
            GroupEvent::RoundEnded => self.check_applied_entries_survive(),
            _ => {}
        }
    }

    /// The compacted and the latest revision that a member must have.
    pub(super) fn readable(&self, at: usize) -> (u64, u64) {
        let applied = applied_meta(&self.nodes[at].disk.raft.store, GROUP).expect(READABLE);
        self.kind.model.readable_at(applied.index)
    }

    /// Compares reads with the model, within the readable revisions and just beyond them.
    pub(super) fn audit_revisions(&mut self, at: usize) {
        let (oldest, latest) = self.readable(at);
        let between = self.rng.u64(oldest..=latest);
        for revision in [
            oldest.saturating_sub(1),
            oldest,
            between,
            latest,
            latest + 1,
        ] {
            let request = RangeRequest {
                revision: revision as i64,
                ..self.random_range()
            };
            let found = self
                .view(at)
                .range(&request, usize::MAX)
                .map_err(|error| match error {
                    KvError::Etcd(error) => error,
                    KvError::State(error) => panic!("n-{at} fails {request:?}: {error}"),
                });
            assert_eq!(
                found,
                self.kind.model.keys.read(&request, oldest, latest),
                "n-{at} answers {request:?}"
            );
            if let Ok(response) = found {
                self.record_read(request, response.kvs);
            }
        }
        self.counters
            .add_if("reads at a past revision", oldest < latest);
    }
}
