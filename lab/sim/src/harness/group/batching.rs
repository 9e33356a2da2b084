//! Runs a member's [`quorate_multi_raft_core::BatchQueue`] and its
//! [`quorate_multi_raft_core::CommitNotices`], as the production driver does.

use quorate_multi_raft_core::{Addressed, Input};

use crate::harness::world::{Kind, World};

impl<K: Kind> World<K> {
    pub(super) fn push_proposal(&mut self, at: usize, proposal: Input) {
        let clock = self.clock(at);
        if let Some(member) = &mut self.nodes[at].member
            && member.batch_queue.push(clock, proposal)
        {
            self.wake_member(at);
        }
    }

    /// Adds the queued proposals to a round's inputs, if their batch is due.
    pub(super) fn take_due_batch(&mut self, at: usize, inputs: &mut Vec<Input>) {
        let clock = self.clock(at);
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        let Some(due) = member.batch_queue.schedule(member.proposals.len()) else {
            return;
        };
        if clock < due {
            return self
                .counters
                .add("rounds in which proposals waited for a batch");
        }
        let first = inputs.len();
        member.batch_queue.take(inputs, member.max_batch);
        for input in &inputs[first..] {
            if let Input::Request { correlation_id, .. } = input {
                member.proposals.insert(*correlation_id);
            }
        }
    }

    /// Sends a message, unless it is a commit notice that may wait.
    pub(super) fn send_or_delay(&mut self, at: usize, addressed: Addressed) {
        if !self.group().config.delays_commit_notices {
            return self.send_all(at, [addressed]);
        }
        let (clock, mut ready) = (self.clock(at), Vec::new());
        if let Some(member) = &mut self.nodes[at].member {
            member.notices.push(addressed, clock, &mut ready);
            self.counters
                .add_if("delayed commit notices", ready.is_empty());
        }
        self.send_all(at, ready);
    }

    pub(super) fn send_due_notices(&mut self, at: usize) {
        let (clock, mut ready) = (self.clock(at), Vec::new());
        if let Some(member) = &mut self.nodes[at].member {
            member.notices.expire(clock, &mut ready);
        }
        self.send_all(at, ready);
    }

    fn send_all(&mut self, at: usize, messages: impl IntoIterator<Item = Addressed>) {
        for (to, member_address, message) in messages {
            self.send_to_peer(at, to, &member_address, &message);
        }
    }
}
