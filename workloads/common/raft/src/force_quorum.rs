//! Recovery from the permanent loss of a majority, like TiKV's unsafe recovery.
//!
//! The survivors replace the configuration in memory, and hold an ordinary election. The winner logs
//! the new configuration. Until then nothing durable has changed, and a restart undoes the step.
//!
//! The caller must know that no other member can return: a majority of those would elect a second
//! leader. Entries that only they had are lost, even committed ones.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::state::Raft;
use crate::types::{Configuration, Index, MemberId, Payload};

/// A majority of up to two voters includes all of them, so the winner has every entry that a
/// survivor has applied. With more, it might have to overwrite such an entry.
const MAX_SURVIVORS: usize = 2;

/// A configuration that is in force, but not in the log.
pub(crate) struct Forced {
    /// The index of the configuration that it replaces.
    replaces: Index,
    command: Bytes,
}

impl Raft {
    /// Makes the members in `survivors` the only voters, unless they are a quorum already. The next
    /// leader logs `command` before any proposal. Returns false if that would be unsafe.
    pub fn force_quorum(&mut self, survivors: &BTreeSet<MemberId>, command: Bytes) -> bool {
        let current = self.configuration();
        if current.is_quorum(|id| survivors.contains(&id)) {
            return true;
        }
        // A learner may be ahead of every voter, so it must take part in the election.
        let voters = &current.members() & survivors;
        if !voters.contains(&self.config.id) || voters.len() > MAX_SURVIVORS {
            return false;
        }
        let mut addresses = current.addresses.clone();
        addresses.retain(|id, _| voters.contains(id));
        self.configurations.replace_current(Configuration {
            voters,
            addresses,
            ..Configuration::default()
        });
        self.forced = Some(Forced {
            replaces: self.configurations.index(),
            command,
        });
        self.become_follower(self.vote.term, None);
        self.campaign_at_next_tick();
        true
    }

    /// Whether the configuration in force comes from [`Self::force_quorum`], and is not logged yet.
    pub fn is_quorum_forced(&self) -> bool {
        let forced = self.forced.as_ref();
        forced.is_some_and(|it| it.replaces == self.configurations.index())
    }

    /// Logs a forced configuration on a new leader, unless the other survivor has done so.
    pub(crate) fn log_forced_quorum(&mut self) {
        let is_due = self.is_quorum_forced();
        if let Some(forced) = self.forced.take().filter(|_| is_due) {
            // The command comes first. If only a part of this log survives a crash, and that part
            // had the configuration, no later leader would log the command.
            self.append(Payload::Command(forced.command));
            self.append(Payload::Configuration(self.configuration().clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Effect, Entry, Input, MemberAddress, Now, Restored};

    /// The log of member 1 after it has started with `entries`, forced a quorum and been elected.
    fn log_after_forcing(entries: &[Entry]) -> Vec<Entry> {
        let id = MemberId(1);
        let restored = Restored {
            entries: entries.to_vec(),
            ..Restored::default()
        };
        let mut raft = Raft::new(Config::new(id, 1), restored, Now::ZERO).unwrap();
        assert!(raft.force_quorum(&[id].into(), "rebuilt".into()));
        let mut effects = Vec::new();
        raft.step(Input::Tick, Now::ZERO, &mut effects);
        raft.flush(Now::ZERO, &mut effects);
        for effect in effects {
            if let Effect::Write(write) = effect {
                raft.step(Input::Written(write.id), Now::ZERO, &mut Vec::new());
            }
        }
        raft.entries()
    }

    #[test]
    fn the_command_is_logged_whichever_part_of_an_earlier_attempt_survives() {
        let ids = [1, 2, 3].map(MemberId);
        let configuration = Configuration {
            voters: ids.into(),
            addresses: ids.map(|id| (id, MemberAddress::default())).into(),
            ..Configuration::default()
        };
        let attempt = log_after_forcing(&[Entry {
            index: 1,
            term: 1,
            payload: Payload::Configuration(configuration),
        }]);
        let is_command = |entry: &Entry| matches!(entry.payload, Payload::Command(_));
        for length in 1..=attempt.len() {
            let log = log_after_forcing(&attempt[..length]);
            assert!(log.iter().any(is_command), "{log:?}");
        }
    }
}
