//! Support for quiescence. The caller stops the clock of an idle node, and detects failures itself.
//! Safety does not depend on time, so a wrong decision can only delay or cause an election.

use crate::state::{Raft, RoleState};
use crate::types::Now;

impl Raft {
    /// Whether the whole log is durable and committed, and nothing waits for a message or a timer.
    pub fn is_idle(&self) -> bool {
        let last = self.log.last_index();
        self.commit == last
            && self.disk.durable() == last
            && !self.is_joint()
            && self.transfer.is_none()
            && self.forwarded.deadline().is_none()
            && self
                .leader_state()
                .is_none_or(|leader| leader.reads.waiting() == 0)
    }

    /// Restarts the clock. `leader_heard` is when a follower last knew that its leader was alive.
    pub fn resume(&mut self, now: Now, leader_heard: Now) {
        let stopped_for = now.saturating_sub(self.now);
        self.now += stopped_for;
        let heartbeat = self.config.heartbeat_interval;
        if let RoleState::Leader(leader) = &mut self.role {
            leader.heartbeat_due = true;
            leader.next_heartbeat = self.now + heartbeat;
            for progress in leader.progress.values_mut() {
                progress.last_heard = progress.last_heard.map(|heard| heard + stopped_for);
            }
            return;
        }
        self.leader_heard = self.leader_heard.max(leader_heard);
        self.reset_election_timer();
        // The silence so far counts towards the timeout, but a live leader gets time to respond.
        let silence = self.now.saturating_sub(self.leader_heard);
        self.election_deadline -= silence.min(self.config.election_timeout - heartbeat * 2);
    }
}
