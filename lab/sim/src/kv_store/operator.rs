//! A model of the operator: scaling, and restarts that the members' status allows.

use quorate_kv_store_core::node::Input;
use quorate_wire::kv_store::KvStorePlacement;

use super::state::{Event, World};
use crate::queue::{Time, ms};

const DRAIN_TIMEOUT: Time = ms(5000);
/// How long a stopping member waits for its leaders and hints to move.
const HANDOVER_TIMEOUT: Time = ms(500);

impl World {
    pub(super) fn resize(&mut self, members: usize) {
        self.kind.size.generation += 1;
        self.kind.size.replicas = members as u32;
        let now = self.now();
        self.trace.event(now, &[3, members as u64], || {
            format!("-- scale to {members}")
        });
    }

    /// The controller's report, if it knows the desired size.
    pub(super) fn placement(&self) -> Option<KvStorePlacement> {
        let status = self.nodes[self.group_leader()?]
            .process
            .as_ref()?
            .node
            .status();
        status
            .ranges
            .placement
            .filter(|it| it.generation == self.kind.size.generation)
    }

    pub(super) fn reconcile(&mut self) {
        self.after(ms(40), Event::Reconcile);
        let size = self.kind.size;
        for at in 0..size.replicas as usize {
            if !std::mem::replace(&mut self.nodes[at].is_wanted, true) {
                self.counters.add("members added");
                self.start_after(ms(5), at);
            }
        }
        let Some(placement) = self.placement() else {
            if let Some(leader) = self.group_leader() {
                self.push_node_input(leader, Input::Resize(size));
            }
            return;
        };
        for at in placement.needed.max(size.replicas) as usize..self.nodes.len() {
            if std::mem::take(&mut self.nodes[at].is_wanted) {
                self.check_is_drained(at);
                self.counters.add("members removed");
                self.terminate(at);
            }
        }
    }

    fn check_is_drained(&self, at: usize) {
        let Some(id) = self.nodes[at].disk.raft.identity else {
            return;
        };
        let log = &self.kind.log;
        for (group, (_, voters)) in log
            .voters
            .iter()
            .filter(|(group, _)| !log.merged.contains(group))
        {
            assert!(
                !voters.contains(&id),
                "scale-in: n-{at} is removed, but votes in g{group}"
            );
        }
    }

    /// One step of a rolling upgrade.
    pub(super) fn restart(&mut self, at: usize) {
        if self.unready_member().is_some() {
            return;
        }
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let name = self.nodes[at].name.to_string();
        let mut all = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let is_required = all.any(|it| it.node.status().ranges.required_members.contains(&name));
        if !is_required && process.node.status().restart_blockers.is_empty() {
            self.counters.add("planned restarts");
            if self.not_replicated().is_some() {
                self.kind.early_restart = Some((at, self.now() + DRAIN_TIMEOUT));
            }
            self.terminate(at);
        }
    }

    pub(super) fn unready_member(&self) -> Option<usize> {
        (0..self.nodes.len()).find(|at| self.nodes[*at].is_wanted && !self.is_ready(*at))
    }

    /// SIGTERM.
    pub(super) fn terminate(&mut self, at: usize) {
        let deadline = self.now() + DRAIN_TIMEOUT;
        if let Some(process) = &mut self.nodes[at].process {
            process.exit_by.get_or_insert(deadline);
            self.push_node_input(at, Input::Shutdown);
        }
    }

    pub(super) fn exit_if_drained(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let Some(left) = process.exit_by.map(|time| time.saturating_sub(self.now())) else {
            return;
        };
        let has_handed_over =
            process.node.is_idle() && process.node.status().ranges.leader_ranges == 0;
        let has_requests =
            self.kind.requests.values().any(|it| it.at == at) || self.unanswered_call(at).is_some();
        if left == 0
            || !has_requests && (has_handed_over || left < DRAIN_TIMEOUT - HANDOVER_TIMEOUT)
        {
            let now = self.now();
            if let Some((_, until)) = self.kind.early_restart.as_mut().filter(|it| it.0 == at) {
                *until = now.min(*until);
            }
            self.kill(at);
            self.start_after(ms(50), at);
        }
    }
}
