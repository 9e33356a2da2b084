//! What the operator does: sends the job, adds and removes members, and restarts them.

use quorate_stream_processor_core::{Input, Request, coordinator};
use quorate_wire::stream_processor::{JobPhase, JobStatus};

use super::parameters::NODES;
use super::script::EXTRA_INSERT;
use super::state::{Event, Process, World};
use crate::queue::ms;

impl Process {
    fn is_drained(&self) -> bool {
        self.is_draining && self.long_poll.is_none() && self.worker.status().is_drained
    }
}

impl World {
    /// The leader's status, once it has the latest job.
    pub(super) fn job_status(&self) -> Option<&JobStatus> {
        let status = self.nodes[self.group_leader()?]
            .process
            .as_ref()?
            .status
            .as_deref()?;
        (status.generation == self.kind.job.generation).then_some(status)
    }

    pub(super) fn reconcile_job(&mut self) {
        self.after(ms(30), Event::Reconcile);
        self.force_quorum();
        let needed = self.job_status().map(|status| status.needed as usize);
        if let Some(leader) = self
            .group_leader()
            .filter(|at| needed.is_none() && !self.nodes[*at].is_paused())
        {
            self.controller_event(
                leader,
                coordinator::Event::Configure(Box::new(self.kind.job.clone())),
            );
        }
        let is_stopped = self
            .job_status()
            .is_some_and(|it| it.phase == JobPhase::Stopped);
        self.counters
            .add_if("stops at an unreadable checkpoint", is_stopped);
        if self
            .job_status()
            .is_some_and(|it| it.phase == JobPhase::Running)
        {
            self.on_job_running();
            self.renew_savepoint();
        }
        let kept = needed.unwrap_or(NODES).max(self.kind.parameters.voters);
        for at in 0..NODES {
            let node = &mut self.nodes[at];
            let process = node.process.as_ref();
            if !node.is_wanted && process.is_none() && at < self.kind.job.replicas as usize {
                node.is_wanted = true;
                self.start_after(ms(1), at);
            } else if node.is_wanted && at >= kept {
                self.remove_member(at);
            } else if process.is_some_and(Process::is_drained) {
                self.stop_drained(at, at >= kept);
            }
        }
    }

    /// Deletes a member's pod. Its process drains first, so the coordinator does not take it for
    /// available if the job is scaled out again at once.
    fn remove_member(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.is_wanted = false;
        if node.process.is_some() {
            self.counters.add("members removed");
            self.begin_drain(at);
        } else {
            self.kind.volumes.erase(at);
        }
    }

    fn begin_drain(&mut self, at: usize) {
        if let Some(process) = &mut self.nodes[at].process {
            process.is_draining = true;
            self.after_on(0, at, Event::Input(at, Input::Drain));
        }
    }

    /// Ends a drained process. A removed member keeps its volume if it is needed again by now.
    fn stop_drained(&mut self, at: usize, is_surplus: bool) {
        // A member also stops once it has missed its coordinator for a failure timeout.
        let mut process = self.nodes[at].process.iter();
        let is_cut_off = process.any(|it| it.worker.status().job.is_none());
        if is_cut_off && self.kind.parameters.has_failures {
            self.note_failure(0);
        }
        self.stop_cleanly(at);
        if self.nodes[at].is_wanted {
            self.counters.add("planned restarts");
            self.restart_later(at);
        } else if is_surplus {
            self.kind.volumes.erase(at);
        }
    }

    pub(super) fn is_restarting(&self) -> bool {
        self.nodes
            .iter()
            .any(|node| node.is_wanted && node.process.as_ref().is_none_or(|it| it.is_draining))
    }

    pub(super) fn scale_job(&mut self, _: usize) {
        if self.kind.parameters.shrinks_and_returns {
            // The members own key groups and have published output before they leave.
            if self.kind.fewest_replicas > 1
                && self.kind.metadata.assignment.owners.len() > 1
                && self.kind.metadata.checkpoint.epoch > 2
            {
                self.set_replicas(1, 0);
            }
        } else if self.kind.parameters.has_failures || !self.is_restarting() {
            // A draining member can be left without a successor.
            if self.is_restarting() {
                self.note_failure(0);
            }
            let replicas = self.kind.parameters.draw_replicas(&mut self.rng);
            let standby_copies = self.rng.u32(..3);
            self.set_replicas(replicas, standby_copies);
        }
    }

    pub(super) fn set_replicas(&mut self, replicas: u32, standby_copies: u32) {
        self.kind.job.generation += 1;
        self.kind.job.replicas = replicas;
        self.kind.job.standby_copies = standby_copies;
        self.kind.fewest_replicas = self.kind.fewest_replicas.min(replicas);
    }

    /// Restarts one member of a healthy cluster, as a rolling upgrade does.
    pub(super) fn drain_member(&mut self, at: usize) {
        let mut processes = self.nodes.iter().flat_map(|node| &node.process);
        let is_healthy = self
            .job_status()
            .is_some_and(|it| it.phase == JobPhase::Running && it.required_members.is_empty())
            && processes.all(|process| process.worker.status().job.is_some());
        if is_healthy && self.kind.job.replicas > 1 && !self.is_restarting() {
            self.begin_drain(at);
        }
    }

    pub(super) fn edit_script(&mut self, _: usize) {
        if self.kind.metadata.is_configured {
            self.kind.job.generation += 1;
            let parameters = &self.kind.parameters;
            // A restored job sees only the progress under its own transactional IDs.
            let sql = parameters
                .script
                .sql(self.rng.bool() && !parameters.restores_savepoint);
            self.kind.job.sql = match self.rng.u8(..3) {
                0 => sql,
                1 => sql + EXTRA_INSERT,
                _ => sql.replace("GROUP BY k", "GROUP BY id, k"),
            };
        }
    }

    /// Ends the probation of the members that have failed.
    pub(super) fn rebalance_job(&mut self, at: usize) {
        self.after_on(
            0,
            at,
            Event::Input(at, Input::Request(0, Request::Rebalance)),
        );
    }
}
