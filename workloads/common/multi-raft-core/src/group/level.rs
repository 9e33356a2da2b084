//! The group's feature level, and its raise to [`crate::StateMachine::min_level`].
//!
//! The raise is an ordinary log entry. Older entries therefore replay at the level that they were
//! written at, and a member of the previous release applies the raise like any other.

use quorate_raft::{Input as CoreInput, Role};

use super::Group;
use crate::command::{Body, Command};
use crate::io::Effect;
use crate::step_context::StepContext;

/// The feature level of a group that was never raised.
pub const FIRST_LEVEL: u32 = 1;

impl Group {
    /// Records the level in the state store, which is 0 if it was never raised.
    pub(super) fn set_level(&mut self, stored: u32, ctx: &mut StepContext<'_>) {
        let level = stored.max(FIRST_LEVEL);
        if std::mem::replace(&mut self.level, level) != level {
            ctx.replica_changed();
            if !self.is_data {
                ctx.out.push(Effect::Changed);
            }
        }
    }

    /// Proposes the minimum level if the group is below it, and again after each election timeout.
    /// A follower does so too, because a leader of the previous release has no minimum.
    pub(super) fn raise_to_min_level(&mut self, ctx: &mut StepContext<'_>) {
        let (level, config) = (ctx.shared.min_level, &ctx.shared.config);
        // A member that lags will probably find the raise in the log.
        if self.level >= level || self.is_quiescent() || !self.caught_up(config) {
            return;
        }
        let term = self.raft.term();
        let is_pending = self.raise_proposed.is_some_and(|(proposed_in, at)| {
            proposed_in == term && ctx.now < at + config.election_timeout
        });
        if is_pending {
            return;
        }
        self.raise_proposed = Some((term, ctx.now));
        // It is not admitted like a request: a full disk or queue must not keep the group from serving.
        let command = Command {
            leader_time_ms: self.leader_time_ms(ctx),
            body: Body::RaiseLevel(level),
        }
        .encode();
        let correlation_id = ctx.shared.next_request_id();
        if self.raft.role() == Role::Leader {
            let input = CoreInput::Propose {
                correlation_id,
                command,
            };
            self.step_raft(input, ctx);
        } else if let Some(leader) = self.raft.leader() {
            self.forward(leader, correlation_id, command, ctx);
        }
    }
}
