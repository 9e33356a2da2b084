//! The view service of primary-backup replication: the one authority on which node is the primary.

use std::collections::BTreeSet;

use super::protocol::{FAILURE_TIMEOUT, NodeId};
use crate::queue::Time;

/// The roles of the nodes. The default has no primary.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// Increases with every change.
    pub version: u64,
    /// Increases with every new primary.
    pub epoch: u64,
    pub primary: Option<NodeId>,
    /// The backups that may be promoted.
    pub in_sync: BTreeSet<NodeId>,
}

/// Detects a failed primary. Its node stores the current view.
pub struct ViewService {
    started_at: Time,
    pinged_at: Vec<Option<Time>>,
}

impl ViewService {
    pub fn new(nodes: usize, now: Time) -> Self {
        Self {
            started_at: now,
            pinged_at: vec![None; nodes],
        }
    }

    /// Handles a node's ping, and returns the view that holds afterwards.
    pub fn on_ping(
        &mut self,
        view: &View,
        from: NodeId,
        proposal: Option<View>,
        now: Time,
    ) -> View {
        let is_recent = |time: Time| now - time <= FAILURE_TIMEOUT;
        // A service that was paused or cut off has heard from no node, so it cannot judge one.
        if !self.pinged_at[from].replace(now).is_some_and(is_recent) {
            self.started_at = now;
        }
        let version = view.version + 1;
        let Some(primary) = view.primary else {
            let last = self.pinged_at.len() - 1;
            return View {
                version,
                epoch: 1,
                primary: Some(last),
                in_sync: (0..last).collect(),
            };
        };
        let is_alive = is_recent(self.started_at) || self.pinged_at[primary].is_some_and(is_recent);
        // The service's own node comes last, because a primary there could not be replaced.
        let successor = view
            .in_sync
            .iter()
            .rfind(|node| self.pinged_at[**node].is_some_and(is_recent));
        if !is_alive && successor == Some(&from) {
            let in_sync = &view.in_sync - &BTreeSet::from([from]);
            return View {
                version,
                epoch: view.epoch + 1,
                primary: Some(from),
                in_sync,
            };
        }
        // A proposal that is based on an older view may come from a deposed primary.
        proposal
            .filter(|next| next.version == version)
            .unwrap_or_else(|| view.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_in_sync_backup_is_promoted_and_the_old_primary_is_fenced() {
        let first = View {
            version: 1,
            epoch: 1,
            primary: Some(2),
            in_sync: [1].into(),
        };
        let (mut service, mut view) = (ViewService::new(3, 0), first.clone());
        for now in [0, FAILURE_TIMEOUT, 2 * FAILURE_TIMEOUT] {
            assert_eq!(service.on_ping(&view, 0, None, now), first);
            view = service.on_ping(&view, 1, None, now);
        }
        assert_eq!((view.epoch, view.primary), (2, Some(1)));
        let late = View {
            version: 2,
            in_sync: BTreeSet::new(),
            ..first
        };
        assert_eq!(
            service.on_ping(&view, 2, Some(late), 2 * FAILURE_TIMEOUT),
            view
        );
    }
}
