//! When an anti-entropy exchange is due, and with which peer. Version vectors decide, so writes in
//! flight cause no exchange.

use std::time::Duration;

use quorate_store::Read;

use super::io::FullTransfer;
use super::partition::{Lag, Pull, Recovery, Transfer};
use super::peer::Peer;
use super::state::{Node, reported};
use crate::causal::{Dot, Partition, VersionVector};
use crate::planted::planted;

/// An exchange starts if no delta of an actor arrives for this long although peers have later ones.
const STALL_TIMEOUT: Duration = Duration::from_millis(400);
/// How long Merkle roots may differ at equal version vectors. Replicas prune at slightly different times.
const MISMATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// A full member takes only removals, so each exchange fetches the same missing data again.
const FULL_DISK_INTERVAL: Duration = Duration::from_secs(30);
/// A peer that lacks an older update is catching up.
const MAX_VERIFY_LAG_MS: i64 = 3000;

impl<S: Read> Node<S> {
    /// Samples an owned partition's lag and Merkle root. Runs once per report round.
    pub(super) fn observe_lag(&mut self, partition: Partition) {
        let (now, own) = (self.now.monotonic, self.replica.version(partition));
        // A sample whose updates no reachable peer has any longer must make way for a new one.
        let is_available = |dot: Dot| {
            self.reachable_peers()
                .any(|peer| peer.version(partition).get(dot.actor) > own.get(dot.actor))
        };
        let is_sampled = self
            .state(partition)
            .lag
            .as_ref()
            .is_some_and(|lag| stalled(lag, own).any(is_available));
        let is_behind = self
            .reachable_peers()
            .any(|peer| !own.dominates(peer.version(partition)));
        let sample = || Lag {
            at: now,
            own: own.clone(),
            reported: reported(self.reachable_peers(), partition),
        };
        let lag = (!is_sampled || !is_behind).then(|| is_behind.then(sample));
        let is_mismatched = self
            .reachable_peers()
            .any(|peer| self.is_mismatched(peer, partition));
        let state = self.state_mut(partition);
        if !is_behind {
            state.needs_leaves = false;
        }
        if let Some(lag) = lag {
            state.lag = lag;
        }
        state.mismatch_since = is_mismatched.then(|| state.mismatch_since.unwrap_or(now));
    }

    fn is_mismatched(&self, peer: &Peer, partition: Partition) -> bool {
        let root = peer.report.merkle_roots.get(usize::from(partition));
        peer.owns(partition)
            && root.is_some_and(|root| *root != self.replica.tree(partition).root())
            && peer.version(partition) == self.replica.version(partition)
    }

    /// The peer to pull from, if an exchange is due. One in this region is preferred.
    pub(super) fn choose_source(&self, partition: Partition) -> Option<Pull> {
        let (now, state, own) = (
            self.now.monotonic,
            self.state(partition),
            self.replica.version(partition),
        );
        if self.is_disk_full && now < state.exchanged_at + FULL_DISK_INTERVAL {
            return None;
        }
        let mut missing = Vec::new();
        for recovery in [
            &state.first_copy,
            &state.region_recovery,
            &state.global_recovery,
        ] {
            if let Recovery::CatchingUp(target) = recovery
                && missing.is_empty()
            {
                missing.extend(target.dots().filter(|dot| !own.covers(*dot)));
            }
        }
        // No deltas bring the rows that a peer has moved.
        let imports = self.peers.iter().flat_map(|peer| &peer.import.targets);
        for (_, target) in imports.filter(|(it, _)| *it == partition) {
            missing.extend(target.dots().filter(|dot| !own.covers(*dot)));
        }
        if let Some(lag) = state
            .lag
            .as_ref()
            .filter(|lag| now >= lag.at + STALL_TIMEOUT)
        {
            missing.extend(stalled(lag, own));
        }
        let is_mismatch_due = state
            .mismatch_since
            .is_some_and(|since| now >= since + MISMATCH_TIMEOUT);
        let is_verification_due = now >= state.verified_at + self.config.verify_interval;
        if missing.is_empty() && !is_mismatch_due && !is_verification_due {
            return None;
        }
        let has_missing = |peer: &Peer| {
            let has_more = |dot: &Dot| peer.version(partition).get(dot.actor) > own.get(dot.actor);
            missing.iter().any(has_more)
        };
        let is_source = |peer: &&Peer| {
            has_missing(peer)
                || is_mismatch_due && self.is_mismatched(peer, partition)
                || is_verification_due && self.is_in_step(peer, partition)
        };
        let sources: Vec<_> = self
            .reachable_peers()
            .filter(|peer| !peer.is_disconnected)
            .filter(is_source)
            .collect();
        let local: Vec<_> = sources
            .iter()
            .copied()
            .filter(|peer| self.is_local(peer))
            .collect();
        let candidates = if local.is_empty() || missing.is_empty() {
            sources
        } else {
            local
        };
        let pick = crate::ring::hash(&(self.last_id + u64::from(partition)).to_be_bytes()) as usize;
        let peer = candidates[pick.checked_rem(candidates.len())?];
        let cause = if !self.in_transit().is_empty() {
            Some(FullTransfer::Migration)
        } else if !has_missing(peer) {
            Some(FullTransfer::Verification)
        } else if own.is_empty() {
            Some(FullTransfer::FirstCopy)
        } else {
            state.needs_leaves.then_some(FullTransfer::PrunedDeletes)
        };
        let transfer = match cause {
            Some(_) => Transfer::Leaves,
            None if planted!(PullsWholeLeaves) => Transfer::Leaves,
            None => Transfer::Changes,
        };
        Some(Pull {
            peer: peer.id.clone(),
            transfer,
            cause,
            version: VersionVector::default(),
        })
    }

    /// Whether neither replica has to catch up with the other. A verification would otherwise pull
    /// every leaf that has a missed write.
    fn is_in_step(&self, peer: &Peer, partition: Partition) -> bool {
        let state = self.state(partition);
        let own = self.replica.version(partition);
        let theirs = peer.version(partition);
        let oldest_missing = state.history.oldest(|dot| theirs.covers(dot));
        let mut stable = state.stable.dots();
        peer.owns(partition)
            && own.dominates(theirs)
            && stable.all(|dot| theirs.covers(dot) || !own.covers(dot))
            && oldest_missing.is_none_or(|at_ms| self.now_ms() - at_ms <= MAX_VERIFY_LAG_MS)
    }
}

/// The reported dots that are still missing, of actors from which nothing has arrived since the sample.
fn stalled<'a>(lag: &'a Lag, own: &'a VersionVector) -> impl Iterator<Item = Dot> + 'a {
    let is_stalled = |dot: &Dot| !own.covers(*dot) && own.get(dot.actor) == lag.own.get(dot.actor);
    lag.reported.dots().filter(is_stalled)
}
