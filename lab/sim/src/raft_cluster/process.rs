//! A member's process: its background tasks, and the audit of its store.

use quorate_etcd_proto::RangeRequest;
use quorate_multi_raft_core::{Request, TaskResult};
use quorate_raft::Role;
use quorate_raft_cluster_core::{HashAction, MemberFacts, Op, View};

use super::state::{Process, World};
use crate::harness::{GROUP, GroupEvent};

pub(super) const READABLE: &str = "the store is readable";

impl World {
    pub(super) fn view(&self, at: usize) -> View<'_> {
        View::new(&self.nodes[at].disk.raft.store, GROUP)
    }

    pub(super) fn process(&mut self, at: usize) -> &mut Process {
        self.nodes[at].process.as_mut().expect("the process runs")
    }

    pub(super) fn propose(&mut self, at: usize, request: Request) -> u64 {
        self.kind.last_request += 1;
        self.group_request(at, self.kind.last_request, request);
        self.kind.last_request
    }

    pub(super) fn maintain(&mut self, at: usize) {
        let Some(raft) = self.raft(at) else { return };
        let facts = MemberFacts {
            id: raft.id().0,
            leader_term: (raft.role() == Role::Leader).then_some(raft.term()),
            voters: raft.configuration().voters.iter().map(|id| id.0).collect(),
            free_bytes: u64::MAX,
            is_full: false,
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
        self.process(at).pending = op.map(|op| self.propose(at, op.into()));
    }

    pub(super) fn observe(&mut self, at: usize, event: GroupEvent<'_>) {
        let now = self.now();
        match event {
            GroupEvent::Reply(id, _) => _ = self.process(at).pending.take_if(|it| *it == id),
            GroupEvent::RoundEnded => {
                let term = self.raft(at).map_or(0, |raft| raft.term());
                self.kind.terms.entry(term).or_insert(now);
            }
            GroupEvent::Applied(applied) => {
                let changes = self.kind.machine.entries()[&applied.index].1.clone();
                self.process(at).unpublished.extend(changes);
            }
            GroupEvent::Committed(applied) => {
                let kind = &mut self.kind;
                let (term, changes) = &kind.machine.entries()[&applied.index];
                kind.model
                    .apply(applied, changes, kind.terms[term], now, &mut self.counters);
            }
            GroupEvent::TaskDone(TaskResult::Applied { .. } | TaskResult::Installed { .. }) => {
                let (revision, feed_bytes) = (
                    self.view(at).revision().expect(READABLE),
                    self.kind.feed_bytes,
                );
                let Process {
                    hub, unpublished, ..
                } = self.process(at);
                hub.publish(std::mem::take(unpublished), revision, feed_bytes);
            }
            _ => {}
        }
    }

    /// Compares the oldest, the newest and a random revision with the model.
    pub(super) fn audit_revisions(&mut self, at: usize) {
        let header = self.view(at).header().expect(READABLE);
        let oldest = header.compacted.max(1).min(header.revision);
        for revision in [
            oldest,
            self.rng.u64(oldest..=header.revision),
            header.revision,
        ] {
            let request = RangeRequest {
                range_end: "\0".into(),
                revision: revision as i64,
                ..Default::default()
            };
            let found = self.view(at).range(&request, usize::MAX).expect(READABLE);
            assert_eq!(
                found.kvs,
                self.kind.model.at(revision),
                "n-{at} at revision {revision}"
            );
            self.counters
                .add_if("reads at a past revision", revision < header.revision);
        }
    }
}
