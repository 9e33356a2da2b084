//! Tracks the current Raft membership configuration and the earlier ones that log truncation can restore.

use crate::log::Log;
use crate::planted::planted;
use crate::types::*;

/// The last committed configuration and all later ones; the latest is current. A configuration takes effect as soon as it
/// is in the log, and is rolled back if its entry is truncated.
pub(crate) struct Configurations {
    /// By index, never empty. The first is committed.
    history: Vec<(Index, Configuration)>,
}

impl Configurations {
    /// Rebuilds the history from the applied configuration and the log entries after `applied`.
    pub(crate) fn restore(
        index: Index,
        configuration: Configuration,
        applied: Index,
        log: &Log,
    ) -> Self {
        let mut configurations = Self {
            history: vec![(index, configuration)],
        };
        for entry in log.slice(applied + 1, log.last_index(), usize::MAX) {
            if let Payload::Configuration(configuration) = entry.payload {
                configurations.push(entry.index, configuration);
            }
        }
        configurations
    }

    fn latest(&self) -> &(Index, Configuration) {
        self.history
            .last()
            .unwrap_or_else(|| unreachable!("the committed configuration is never dropped"))
    }

    pub(crate) fn current(&self) -> &Configuration {
        &self.latest().1
    }

    pub(crate) fn index(&self) -> Index {
        self.latest().0
    }

    pub(crate) fn push(&mut self, index: Index, configuration: Configuration) {
        assert!(
            index > self.index(),
            "configurations come in the order of the log"
        );
        self.history.push((index, configuration));
    }

    /// Replaces the current configuration without a log entry; see [`crate::force_quorum`].
    pub(crate) fn replace_current(&mut self, configuration: Configuration) {
        let latest = self.history.last_mut();
        latest.expect("the history is never empty").1 = configuration;
    }

    /// Rolls back the configurations at or after index `from`.
    pub(crate) fn truncate(&mut self, from: Index) {
        if planted!(ConfigurationNotRolledBack) {
            let in_force = self.current().clone();
            self.history.retain(|(index, _)| *index < from);
            if let Some(last) = self.history.last_mut() {
                last.1 = in_force;
            }
            return;
        }
        self.history.retain(|(index, _)| *index < from);
        assert!(
            !self.history.is_empty(),
            "a committed configuration is never truncated"
        );
    }

    /// Whether the member is a voter in any configuration that may end up as the last committed one. A member removed by
    /// an uncommitted configuration still campaigns: it may be the only one that can replicate that entry, while the others
    /// keep refusing each other's votes (thesis, section 4.2.2). Its own vote does not count then.
    pub(crate) fn may_campaign(&self, id: MemberId) -> bool {
        self.history
            .iter()
            .any(|(_, configuration)| configuration.is_voter(id))
    }

    /// Drops the configurations that a later committed one supersedes.
    pub(crate) fn committed(&mut self, commit: Index) {
        let settled = self
            .history
            .iter()
            .filter(|(index, _)| *index <= commit)
            .count();
        self.history.drain(..settled.saturating_sub(1));
    }

    /// Drops the uncommitted configurations, because the whole log was discarded.
    pub(crate) fn forget_log(&mut self) {
        self.history.truncate(1);
    }

    /// Adopts a snapshot's configuration and keeps those after the snapshot.
    pub(crate) fn installed(&mut self, snapshot: &SnapshotMeta) {
        self.history.retain(|(index, _)| *index > snapshot.index);
        self.history.insert(
            0,
            (snapshot.configuration_index, snapshot.configuration.clone()),
        );
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<MemberId> {
        ids.iter().copied().map(MemberId).collect()
    }

    fn configuration(voters: &[u64], learners: &[u64]) -> Configuration {
        let mut configuration = Configuration {
            voters: ids(voters),
            learners: ids(learners),
            ..Configuration::default()
        };
        for id in configuration.members() {
            configuration.addresses.insert(id, MemberAddress::default());
        }
        configuration
    }

    #[test]
    fn truncation_restores_the_previous_configuration() {
        let log = Log::new(Position::default());
        let mut configurations = Configurations::restore(2, configuration(&[1], &[]), 2, &log);
        configurations.push(5, configuration(&[1], &[2]));
        configurations.push(7, configuration(&[1, 2], &[]));
        configurations.truncate(7);
        assert_eq!(configurations.index(), 5);
        configurations.truncate(3);
        assert_eq!(
            (configurations.index(), configurations.current()),
            (2, &configuration(&[1], &[]))
        );
    }
}
