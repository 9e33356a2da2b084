//! The online migration that moves the keys of an older store to the partitions of their hash tags.
//!
//! It handles a few source partitions at a time. Each passes these stages on every member:
//!
//! | stage | meaning | allows |
//! |---|---|---|
//! | moved | the member has moved its own rows, as [`Replica::move_keys`](crate::replica::Replica) describes | |
//! | imported | it has the rows that a majority of the source's replicas in its region moved | requests for these keys |
//! | settled | it has the rows that all members moved | those of sessions, and reads that span regions |
//! | migrated | all members have settled | the next sources |
//!
//! Any member starts a move once all are reachable and allow it. The others follow at its next
//! report, and until then ignore its replication messages. From the move until the last stage a
//! source is *in transit*. Stability, maintenance and handoff pause meanwhile, because they assume
//! that only a partition's own replicas can have updates of its keys.

use quorate_replication::majority;
use quorate_store::{Read, StateError};

use super::message::{Dots, Envelope, Message, MigrationReport};
use super::peer::Peer;
use super::pending::Accepted;
use super::progress::Import;
use super::state::Node;
use crate::api::{Error, ReadLevel, Request};
use crate::causal::Partition;
use crate::partition_set::PartitionSet;
use crate::replica::{Elsewhere, KeyHash, ReplicaError};

/// A member starts the move of sources with about this many anti-entropy pages at a time.
const START_PAGES: u64 = 16;
/// A member that lags by many sources moves about this many bytes per fsync.
const MAX_FOLLOW_BYTES: u64 = 64 << 20;

impl Peer {
    fn migration(&self, field: fn(&MigrationReport) -> u64) -> PartitionSet {
        PartitionSet(self.report.migration.as_ref().map_or(0, field))
    }
}

impl<S: Read> Node<S> {
    /// Allows the migration although the topology does not. A new store has no earlier release to
    /// return to.
    pub fn allow_migration(&mut self) {
        self.migration.is_allowed = true;
    }

    pub(super) fn allows_migration(&self) -> bool {
        self.migration.is_allowed || self.topology.hash_tags || !self.replica.moved().is_empty()
    }

    pub(super) fn in_transit(&self) -> PartitionSet {
        self.replica.moved() - self.migration.migrated
    }

    pub(super) fn unmigrated(&self) -> PartitionSet {
        self.all_partitions().collect::<PartitionSet>() - self.migration.migrated
    }

    pub(super) fn mark_migrated(&mut self, sources: PartitionSet) {
        for source in (sources & self.in_transit()).iter() {
            self.migration.migrated.insert(source);
            self.state_mut(source).is_migrated = true;
        }
    }

    /// Completes and starts moves. Runs first in each report round.
    pub(super) fn advance_migration(&mut self) -> Result<(), StateError> {
        if self.in_transit().is_empty() {
            self.start_moves()?;
        } else {
            self.advance_imports();
            let before = self.migration.migrated;
            let settled = self
                .peers
                .iter()
                .map(|peer| peer.migration(|it| it.settled));
            let migrated = self
                .peers
                .iter()
                .map(|peer| peer.migration(|it| it.migrated));
            let by_all = settled.fold(self.migration.settled, |all, it| all & it);
            self.mark_migrated(migrated.fold(by_all, |any, it| any | it));
            if self.migration.migrated != before {
                self.save_state();
            }
        }
        self.migration.reported = self.replica.moved();
        Ok(())
    }

    fn start_moves(&mut self) -> Result<(), StateError> {
        let (moved, unmoved) = (self.replica.moved(), self.unmigrated());
        let is_ready = |peer: &Peer| {
            let report = &peer.report;
            peer.is_reachable(self.now.monotonic)
                && peer.acked_round >= self.topology_since.1
                && !report.is_yielding
                && report.owned & !report.serving == 0
                && report.migration.as_ref().is_some_and(|it| it.is_allowed)
                && peer.migration(|it| it.migrated) == moved
        };
        if unmoved.is_empty()
            || !self.allows_migration()
            || self.is_yielding()
            || self.has_unknown_replicas()
            || !self.owned.iter().all(|it| self.serves(it))
            || !self.peers.iter().all(is_ready)
        {
            return Ok(());
        }
        let mut sources = PartitionSet::default();
        let mut budget = START_PAGES * self.config.batch_bytes as u64;
        for source in unmoved.iter() {
            // Only a replica knows the size of a source.
            let is_empty = || self.peers.iter().all(|it| it.version(source).is_empty());
            if budget > 0 && (self.owned.contains(source) || is_empty()) {
                sources.insert(source);
                budget = budget.saturating_sub(self.replica.bytes_to_move(source));
            }
        }
        self.move_sources(sources)
    }

    /// Follows the moves in a peer's report. Returns whether this member may handle the message.
    pub(super) fn follow_moves(
        &mut self,
        from: usize,
        envelope: &Envelope,
    ) -> Result<bool, ReplicaError> {
        self.peers[from].moved = envelope.moved.map(PartitionSet);
        let Some(theirs) = self.peers[from].moved else {
            // Its sender is too old to know where the keys are.
            self.counters.ignored_messages += 1;
            return Ok(false);
        };
        if let Some(Message::Report(report)) = &envelope.message
            && let Some(report) = &report.migration
        {
            self.follow_report(report)?;
        }
        let has_no_replica_data = matches!(
            envelope.message,
            Some(Message::Gossip(_) | Message::Forward(_) | Message::ForwardResponse(_))
        );
        Ok(has_no_replica_data || (theirs - self.replica.moved()).is_empty())
    }

    fn follow_report(&mut self, report: &MigrationReport) -> Result<(), ReplicaError> {
        let mut sources = PartitionSet::default();
        for (source, stable) in &report.stable {
            let source = self.checked_partition(*source)?;
            if !self.replica.moved().contains(source)
                && self.migration.moved_bytes < MAX_FOLLOW_BYTES
            {
                self.migration.moved_bytes += self.replica.bytes_to_move(source);
                self.state_mut(source).stable.join(&stable.version());
                sources.insert(source);
            }
        }
        // The others did not wait for this member, which has a new or a restored disk. It gets the
        // moved keys by catching up, like any other updates that it has missed.
        if sources.intersects(PartitionSet(report.migrated)) {
            for partition in self.all_partitions() {
                self.restart_recovery(partition);
            }
        }
        Ok(self.move_sources(sources)?)
    }

    fn move_sources(&mut self, sources: PartitionSet) -> Result<(), StateError> {
        if sources.is_empty() {
            return Ok(());
        }
        let is_replicated = |it: &Partition| self.peers.iter().any(|peer| peer.replicates(*it));
        let replicated: PartitionSet = self.all_partitions().filter(is_replicated).collect();
        let mut destinations = PartitionSet::default();
        for source in sources.iter() {
            let elsewhere = Elsewhere {
                stable: self.state(source).stable.clone(),
                destinations: replicated,
            };
            if self.serves(source) && self.replica.version(source).dominates(&elsewhere.stable) {
                self.migration.served.insert(source);
            }
            let now_ms = self.now.unix_ms;
            destinations = destinations | self.replica.move_keys(source, &elsewhere, now_ms)?;
        }
        self.save_state();
        self.advance_imports();
        // The peers follow at this report, so it precedes every message that they would ignore.
        if self.round > 0 {
            (0..self.peers.len()).for_each(|index| self.send_report(index));
        }
        // A barrier for a source would pass without the updates of the keys that have left it.
        for peer in &mut self.peers {
            peer.barriers = Default::default();
        }
        self.reroute_requests(sources);
        self.extend_writes(sources, destinations);
        Ok(())
    }

    /// Routes the requests again that were reading keys of these sources, or waiting for such reads.
    fn reroute_requests(&mut self, sources: PartitionSet) {
        let (replica, pending) = (&self.replica, &mut self.pending);
        let reads = pending.reads.extract_if(.., |_, read| {
            let command = &read.accepted.request.command;
            replica.sources_of(command).intersects(sources)
        });
        let mut requests: Vec<_> = reads
            .map(|(_, mut read)| (read.accepted.ticket.take(), read.accepted))
            .collect();
        let queued = pending.queues.extract_if(.., |(key, _), _| {
            replica.place(KeyHash::of(key)).1.intersects(sources)
        });
        requests.extend(queued.filter_map(|(ticket, it)| Some((Some(ticket), it?))));
        requests.sort_by(|a, b| a.0.cmp(&b.0));
        let requests = requests.into_iter().map(|(_, accepted)| accepted);
        pending.parked.splice(..0, requests);
        // No new request may overtake them before the next retry.
        pending.blocked = PartitionSet::ALL;
    }

    /// Starts the imports again, because this member may own other partitions now.
    pub(super) fn restart_imports(&mut self) {
        self.migration.imported = PartitionSet::default();
        self.migration.incomplete = self.migration.incomplete - self.owned;
        for peer in &mut self.peers {
            peer.import = Import::default();
        }
        self.advance_imports();
    }

    /// Updates which sources in transit are imported and settled.
    pub(super) fn advance_imports(&mut self) {
        let in_transit = self.in_transit();
        if in_transit.is_empty() {
            return;
        }
        self.migration.incomplete = PartitionSet::ALL - self.owned;
        let ring = (self.placement.members, self.placement.replication_factor);
        let mut settled = self.replica.moved();
        for peer in &mut self.peers {
            let (mut import, moved) = (
                std::mem::take(&mut peer.import),
                peer.migration(|it| it.moved),
            );
            if import.targets.is_empty() && moved != import.done {
                let target = |partition| (partition, peer.version(partition).clone());
                (import.next, import.targets) = (moved, self.owned.iter().map(target).collect());
            }
            import.targets.retain_mut(|(partition, target)| {
                target.meet(peer.version(*partition));
                !self.replica.version(*partition).dominates(target)
            });
            if import.targets.is_empty() {
                import.done = import.next;
            }
            // While the rings differ, a partition may have no owner that imports its keys.
            let has_other_ring = peer.id.region == self.config.me.region
                && (peer.report.ring_members, peer.report.replication_factor) != ring;
            settled = if has_other_ring {
                PartitionSet::default()
            } else {
                settled & import.done
            };
            peer.import = import;
        }
        let from_quorum = in_transit.iter().filter(|it| self.has_imported(*it));
        self.migration.imported = self.migration.imported | settled | from_quorum.collect();
        self.migration.settled = settled;
    }

    /// Whether a quorum read of the source's keys now sees the region's acknowledged quorum writes.
    fn has_imported(&self, source: Partition) -> bool {
        let has_own = self.owned.contains(source) && self.migration.served.contains(source);
        // If the replicas stay the same, so do the quorums.
        if has_own && self.placement.replication_factor >= self.placement.members {
            return true;
        }
        let others = self
            .other_replicas(source)
            .filter(|peer| (peer.import.done & peer.migration(|it| it.served)).contains(source));
        usize::from(has_own) + others.count() >= majority(self.placement.replicas(source).len())
    }

    /// The sources whose keys a request may not use yet.
    pub(super) fn awaited_sources(&self, accepted: &Accepted) -> PartitionSet {
        let spans_regions = matches!(
            accepted.request.read,
            ReadLevel::MajorityRegions | ReadLevel::AllRegions
        );
        if self.migration.incomplete.contains(accepted.partition) {
            self.replica.moved()
        } else if spans_regions || has_token(&accepted.request) {
            self.in_transit() - self.migration.settled
        } else {
            self.in_transit() - self.migration.imported
        }
    }

    /// Whether a request's key, or its first one, has left one of these sources.
    pub(super) fn uses_sources(&self, request: &Request, sources: PartitionSet) -> bool {
        !sources.is_empty()
            && self
                .replica
                .sources_of(&request.command)
                .intersects(sources)
    }

    /// Parks a request until its keys have arrived. It holds up no request for other keys.
    pub(super) fn await_import(&mut self, accepted: Accepted) {
        let (timeout, error) = if has_token(&accepted.request) {
            (self.config.session_timeout, Error::SessionTimeout)
        } else {
            let reason = "this key is moving to the partition of its hash tag";
            (
                self.config.request_timeout,
                Error::Unavailable(reason.into()),
            )
        };
        if self.now.monotonic < accepted.at + timeout {
            self.pending.parked.push(accepted);
        } else {
            self.respond(accepted.origin, Err(error));
        }
    }

    pub(super) fn migration_report(&self, to: &Peer) -> MigrationReport {
        let moved = self.replica.moved();
        let stable = |source: Partition| (source.into(), Dots::of(&self.state(source).stable));
        let lacking = moved - to.moved.unwrap_or(moved);
        MigrationReport {
            is_allowed: self.allows_migration(),
            moved: self.migration.reported.0,
            served: self.migration.served.0,
            settled: (self.migration.settled | self.migration.migrated).0,
            migrated: self.migration.migrated.0,
            stable: lacking.iter().map(stable).collect(),
        }
    }
}

fn has_token(request: &Request) -> bool {
    request.session.as_ref().is_some_and(|it| !it.is_empty())
}
