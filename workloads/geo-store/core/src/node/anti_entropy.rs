//! Merkle-tree anti-entropy in a GeoStore: a replica that is missing updates pulls the differing key ranges from a peer.
//!
//! The peer sends its tree and its version vector from the same moment. Once the differing leaves are merged, this replica has
//! everything that the vector covers, and adopts it. Version vectors decide when to start, so writes in flight cause no exchange.

use std::time::Duration;

use quorate_store::Read;

use super::io::MemberId;
use super::message::{Dots, Message, PageRequest, RowsResponse, TreeRequest, TreeResponse};
use super::partition::{Exchange, Lag, Recovery};
use super::peer::Peer;
use super::state::{Node, reported};
use crate::causal::{Dot, Partition, VersionVector};
use crate::replica::{KeyRange, ReplicaError};

/// An exchange starts if no delta of an actor arrives for this long although peers have later ones.
const STALL_TIMEOUT: Duration = Duration::from_millis(400);
/// How long Merkle roots may differ at equal version vectors. Replicas prune at slightly different times.
const MISMATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Under constant writes version vectors are never equal, so each partition is also compared this often.
const VERIFY_INTERVAL: Duration = Duration::from_secs(3600);
/// A full member takes only removals, so each exchange fetches the same missing data again.
const FULL_DISK_INTERVAL: Duration = Duration::from_secs(30);
const MAX_EXCHANGES: usize = 8;
/// A request is repeated after this long times its number of attempts.
const RETRY_AFTER: Duration = Duration::from_secs(1);
const MAX_ATTEMPTS: u32 = 4;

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

    /// Repeats unanswered requests, and starts exchanges for the partitions that have waited longest.
    pub(super) fn run_anti_entropy(&mut self) {
        self.all_partitions()
            .for_each(|partition| self.retry_exchange(partition));
        let running = self
            .partitions
            .iter()
            .filter(|state| state.exchange.is_some())
            .count();
        if running >= MAX_EXCHANGES {
            return;
        }
        let is_idle = |partition: &Partition| {
            self.owned.contains(*partition) && self.state(*partition).exchange.is_none()
        };
        let with_source = |partition| {
            Some((
                self.state(partition).exchanged_at,
                partition,
                self.choose_source(partition)?,
            ))
        };
        let mut due: Vec<_> = self
            .all_partitions()
            .filter(is_idle)
            .filter_map(with_source)
            .collect();
        due.sort_unstable();
        for (_, partition, peer) in due.into_iter().take(MAX_EXCHANGES - running) {
            let (id, now) = (self.next_id(), self.now.monotonic);
            let root = self.replica.tree(partition).root();
            let request = Message::TreeRequest(TreeRequest {
                id,
                partition: partition.into(),
                root,
            });
            let state = self.state_mut(partition);
            (state.exchanged_at, state.mismatch_since) = (now, None);
            self.send_request(partition, peer, VersionVector::default(), id, request);
        }
    }

    /// The peer to pull from, if an exchange is due. One in this region is preferred.
    fn choose_source(&self, partition: Partition) -> Option<MemberId> {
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
        let is_verification_due = now >= state.exchanged_at + VERIFY_INTERVAL;
        if missing.is_empty() && !is_mismatch_due && !is_verification_due {
            return None;
        }
        let is_source = |peer: &&Peer| {
            let has_more = |dot: &Dot| peer.version(partition).get(dot.actor) > own.get(dot.actor);
            missing.iter().any(has_more)
                || is_mismatch_due && self.is_mismatched(peer, partition)
                || is_verification_due && peer.owns(partition)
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
        Some(candidates[pick.checked_rem(candidates.len())?].id.clone())
    }

    fn send_request(
        &mut self,
        partition: Partition,
        peer: MemberId,
        version: VersionVector,
        id: u64,
        request: Message,
    ) {
        self.send(peer.clone(), request.clone());
        let sent_at = self.now.monotonic;
        self.state_mut(partition).exchange = Some(Exchange {
            peer,
            version,
            request,
            id,
            sent_at,
            attempts: 1,
        });
    }

    fn retry_exchange(&mut self, partition: Partition) {
        let now = self.now.monotonic;
        let is_due = |it: &mut Exchange| now >= it.sent_at + RETRY_AFTER * it.attempts;
        let Some(mut exchange) = self.state_mut(partition).exchange.take_if(is_due) else {
            return;
        };
        let is_reachable = self
            .reachable_peers()
            .any(|peer| peer.id == exchange.peer && !peer.is_disconnected);
        if is_reachable && exchange.attempts < MAX_ATTEMPTS {
            (exchange.sent_at, exchange.attempts) = (now, exchange.attempts + 1);
            self.send(exchange.peer.clone(), exchange.request.clone());
            self.state_mut(partition).exchange = Some(exchange);
        }
    }

    pub(super) fn on_tree_request(
        &mut self,
        from: usize,
        request: &TreeRequest,
    ) -> Result<(), ReplicaError> {
        let partition = self.checked_partition(request.partition)?;
        let tree = self.replica.tree(partition);
        let response = TreeResponse {
            id: request.id,
            version: Dots::of(self.replica.version(partition)),
            leaves: if tree.root() == request.root {
                Vec::new()
            } else {
                tree.leaves().to_vec()
            },
        };
        self.send(self.peers[from].id.clone(), Message::TreeResponse(response));
        Ok(())
    }

    pub(super) fn on_tree_response(&mut self, response: &TreeResponse) -> Result<(), ReplicaError> {
        let Some((partition, exchange)) = self.take_exchange(response.id) else {
            return Ok(());
        };
        let tree = self.replica.tree(partition);
        if !response.leaves.is_empty() && response.leaves.len() != tree.leaves().len() {
            return Err(ReplicaError::Malformed);
        }
        let mut ranges: Vec<KeyRange> = Vec::new();
        // A peer that has only the rows that it moved here has deleted nothing in its empty leaves.
        let has_only_moved_rows = !self.in_transit().is_empty()
            && self.peers.iter().any(|peer| {
                peer.id == exchange.peer && !peer.owns(partition) && !peer.has_copy(partition)
            });
        for leaf in tree.diff(&response.leaves) {
            if has_only_moved_rows && response.leaves[leaf] == 0 {
                continue;
            }
            let range = self.replica.leaf_range(partition, leaf as u16);
            match ranges.last_mut() {
                Some(last) if last.end == range.start => last.end = range.end,
                _ => ranges.push(range),
            }
        }
        self.pull(partition, exchange.peer, response.version.version(), ranges);
        Ok(())
    }

    pub(super) fn on_page_request(
        &mut self,
        from: usize,
        request: &PageRequest,
    ) -> Result<(), ReplicaError> {
        let partition = self.checked_partition(request.partition)?;
        let rows = Some(self.read_rows(partition, &request.ranges)?);
        self.send(
            self.peers[from].id.clone(),
            Message::PageResponse(RowsResponse {
                id: request.id,
                rows,
            }),
        );
        Ok(())
    }

    pub(super) fn on_page_response(&mut self, response: RowsResponse) -> Result<(), ReplicaError> {
        let Some((partition, exchange)) = self.take_exchange(response.id) else {
            return Ok(());
        };
        let rows = response.rows.ok_or(ReplicaError::Malformed)?;
        // A peer that has dropped the partition, or restarted on an older disk, no longer has what its tree described.
        if !rows.version.version().dominates(&exchange.version) {
            return Ok(());
        }
        let version = if self.is_disk_full {
            // The deletes that would make room may be queued behind data that does not fit.
            self.replica.merge_removals(
                partition,
                &rows.page,
                &rows.version.version(),
                self.now.unix_ms,
            )?;
            // Rows were skipped, so the peer's version must not be adopted.
            VersionVector::default()
        } else {
            self.merge_rows(partition, &rows)?;
            exchange.version
        };
        self.counters.anti_entropy_bytes += rows.page.rows.len() as u64;
        self.pull(partition, exchange.peer, version, rows.remaining);
        Ok(())
    }

    fn take_exchange(&mut self, id: u64) -> Option<(Partition, Exchange)> {
        let mut states = (0..).zip(&mut self.partitions);
        states.find_map(|(partition, state)| {
            Some((partition, state.exchange.take_if(|it| it.id == id)?))
        })
    }

    /// Requests the next page, or completes the exchange.
    fn pull(
        &mut self,
        partition: Partition,
        peer: MemberId,
        version: VersionVector,
        ranges: Vec<KeyRange>,
    ) {
        if ranges.is_empty() {
            self.replica.adopt(partition, &version);
            self.counters.anti_entropy_exchanges += 1;
            return self.run_anti_entropy();
        }
        let id = self.next_id();
        let request = Message::PageRequest(PageRequest {
            id,
            partition: partition.into(),
            ranges,
        });
        self.send_request(partition, peer, version, id, request);
    }
}

/// The reported dots that are still missing, of actors from which nothing has arrived since the sample.
fn stalled<'a>(lag: &'a Lag, own: &'a VersionVector) -> impl Iterator<Item = Dot> + 'a {
    let is_stalled = |dot: &Dot| !own.covers(*dot) && own.get(dot.actor) == lag.own.get(dot.actor);
    lag.reported.dots().filter(is_stalled)
}
