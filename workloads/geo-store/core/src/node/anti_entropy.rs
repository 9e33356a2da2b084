//! Merkle-tree anti-entropy in a GeoStore: a replica that is missing updates pulls the differing key ranges from a peer.
//!
//! The peer sends its tree and its version vector from the same moment. Once the differing leaves are merged, this replica has
//! everything that the vector covers, and adopts it.
//!
//! After an absence, it pulls only the rows of those leaves that have updates beyond its own version
//! vector. That is enough unless it has also missed a delete whose tombstone is pruned, as on an old
//! disk. A second exchange then pulls the leaves that still differ.

use std::time::Duration;

use quorate_store::Read;

use super::message::{Dots, Message, PageRequest, Rows, RowsResponse, TreeRequest, TreeResponse};
use super::partition::{Exchange, Pull, Transfer};
use super::state::Node;
use crate::causal::{Partition, VersionVector};
use crate::planted::planted;
use crate::replica::{KeyRange, ReplicaError};

const MAX_EXCHANGES: usize = 8;
/// A request is repeated after this long times its number of attempts.
const RETRY_AFTER: Duration = Duration::from_secs(1);
const MAX_ATTEMPTS: u32 = 4;

impl<S: Read> Node<S> {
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
        due.sort_unstable_by_key(|(at, partition, _)| (*at, *partition));
        let is_loading = !(self.uncopied() & self.owned).is_empty();
        if running == 0 && due.is_empty() && !is_loading {
            self.repair = None;
        }
        for (_, partition, pull) in due.into_iter().take(MAX_EXCHANGES - running) {
            self.start_exchange(partition, pull);
        }
    }

    fn start_exchange(&mut self, partition: Partition, pull: Pull) {
        let now = self.now.monotonic;
        let state = self.state_mut(partition);
        (state.exchanged_at, state.mismatch_since) = (now, None);
        if let Some(earlier) = state.interrupted.take()
            && let Message::PageRequest(request) = earlier.request
            && self.can_continue(partition, &earlier.pull, &pull)
        {
            self.counters.anti_entropy_continuations += 1;
            let peer = pull.peer;
            return self.pull(
                partition,
                Pull {
                    peer,
                    ..earlier.pull
                },
                request.ranges,
            );
        }
        if pull.transfer == Transfer::Leaves {
            self.state_mut(partition).verified_at = now;
        }
        let id = self.next_id();
        let request = Message::TreeRequest(TreeRequest {
            id,
            partition: partition.into(),
            root: self.replica.tree(partition).root(),
        });
        self.send_request(partition, pull, id, request);
    }

    /// Whether the next source can send the rest of an interrupted exchange. All rows of a
    /// collection share one leaf, so starting over could repeat any amount of data.
    fn can_continue(&self, partition: Partition, earlier: &Pull, next: &Pull) -> bool {
        let source = self.peers.iter().find(|peer| peer.id == next.peer);
        source.is_some_and(|peer| peer.version(partition).dominates(&earlier.version))
            && !self.replica.version(partition).dominates(&earlier.version)
            && self.in_transit().is_empty()
    }

    fn send_request(&mut self, partition: Partition, pull: Pull, id: u64, request: Message) {
        self.send(pull.peer.clone(), request.clone());
        let sent_at = self.now.monotonic;
        self.state_mut(partition).exchange = Some(Exchange {
            pull,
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
            .any(|peer| peer.id == exchange.pull.peer && !peer.is_disconnected);
        if is_reachable && exchange.attempts < MAX_ATTEMPTS {
            (exchange.sent_at, exchange.attempts) = (now, exchange.attempts + 1);
            self.send(exchange.pull.peer.clone(), exchange.request.clone());
            self.state_mut(partition).exchange = Some(exchange);
        } else {
            self.state_mut(partition).interrupted = Some(exchange);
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
            pruned: Some(Dots::of(self.replica.pruned(partition))),
        };
        self.send(self.peers[from].id.clone(), Message::TreeResponse(response));
        Ok(())
    }

    pub(super) fn on_tree_response(&mut self, response: &TreeResponse) -> Result<(), ReplicaError> {
        let Some((partition, mut pull)) = self.take_exchange(response.id) else {
            return Ok(());
        };
        let tree = self.replica.tree(partition);
        if !response.leaves.is_empty() && response.leaves.len() != tree.leaves().len() {
            return Err(ReplicaError::Malformed);
        }
        let pruned = response.pruned.as_ref().ok_or(ReplicaError::Malformed)?;
        let mut ranges: Vec<KeyRange> = Vec::new();
        // A peer that has only the rows that it moved here has deleted nothing in its empty leaves.
        let has_only_moved_rows = !self.in_transit().is_empty()
            && self.peers.iter().any(|peer| {
                peer.id == pull.peer && !peer.owns(partition) && !peer.has_copy(partition)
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
        let is_full = pull.transfer == Transfer::Leaves && !ranges.is_empty();
        self.counters.anti_entropy_full_transfers += u64::from(is_full);
        if is_full && let Some(cause) = pull.cause {
            self.state_mut(partition).full_transfers[cause as usize] += 1;
        }
        // The equal leaves are adopted too, without the tombstones that the peer has pruned.
        self.replica.note_pruned(partition, &pruned.version());
        pull.version = response.version.version();
        self.pull(partition, pull, ranges);
        Ok(())
    }

    pub(super) fn on_page_request(
        &mut self,
        from: usize,
        request: &PageRequest,
    ) -> Result<(), ReplicaError> {
        let partition = self.checked_partition(request.partition)?;
        let (rows, read_bytes) = if let Some(since) = &request.since {
            let (since, max_bytes) = (since.version(), self.config.batch_bytes);
            let changes =
                self.replica
                    .read_changes(partition, &request.ranges, &since, max_bytes)?;
            let mut rows = self.rows(partition, changes.page, changes.remaining);
            rows.has_only_changes = true;
            (rows, changes.read_bytes)
        } else {
            let rows = self.read_rows(partition, &request.ranges)?;
            let read_bytes = rows.page.rows.len();
            (rows, read_bytes)
        };
        self.counters.anti_entropy_read_bytes += read_bytes as u64;
        let response = RowsResponse {
            id: request.id,
            rows: Some(rows),
        };
        self.send(self.peers[from].id.clone(), Message::PageResponse(response));
        Ok(())
    }

    pub(super) fn on_page_response(&mut self, response: RowsResponse) -> Result<(), ReplicaError> {
        let Some((partition, mut pull)) = self.take_exchange(response.id) else {
            return Ok(());
        };
        self.postpone_retries(&pull, response.id);
        let rows = response.rows.ok_or(ReplicaError::Malformed)?;
        let theirs = rows.version.version();
        // A peer that has dropped the partition, or restarted on an older disk, no longer has what its tree described.
        if !theirs.dominates(&pull.version) {
            return Ok(());
        }
        if planted!(RestartsExchangeOnWrite) && theirs != pull.version {
            return Ok(());
        }
        if self.is_disk_full {
            // The deletes that would make room may be queued behind data that does not fit.
            self.replica.note_pruned(partition, &rows.pruned());
            self.replica
                .merge_removals(partition, &rows.page, &theirs, self.now.unix_ms)?;
            // Rows were skipped, so the peer's version must not be adopted.
            pull.version = VersionVector::default();
        } else {
            self.merge_rows(partition, &rows)?;
        }
        if rows.has_only_changes && self.has_missed_pruned(partition, &rows, &pull.version) {
            self.state_mut(partition).needs_leaves = true;
            pull.version = VersionVector::default();
        }
        let bytes = rows.page.rows.len() as u64;
        self.counters.anti_entropy_bytes += bytes;
        let progress = self.repair.get_or_insert_default();
        progress.pages += 1;
        progress.bytes += bytes;
        self.pull(partition, pull, rows.remaining);
        Ok(())
    }

    /// Restarts the timeouts of the later requests to a peer that has responded. On a slow link their
    /// pages are queued behind this one, and repeating them would only lengthen the queue.
    fn postpone_retries(&mut self, answered: &Pull, id: u64) {
        let states = self.partitions.iter_mut();
        for exchange in states.filter_map(|state| state.exchange.as_mut()) {
            if exchange.id > id && exchange.pull.peer == answered.peer {
                exchange.sent_at = self.now.monotonic;
            }
        }
    }

    /// Whether `target` has a delete that this replica lacks and that the page may not show.
    fn has_missed_pruned(&self, partition: Partition, rows: &Rows, target: &VersionVector) -> bool {
        if planted!(IgnoresPrunedDeletes) {
            return false;
        }
        let mut pruned = rows.pruned();
        pruned.meet(target);
        !self.replica.version(partition).dominates(&pruned)
    }

    fn take_exchange(&mut self, id: u64) -> Option<(Partition, Pull)> {
        let mut states = (0..).zip(&mut self.partitions);
        states.find_map(|(partition, state)| {
            Some((partition, state.exchange.take_if(|it| it.id == id)?.pull))
        })
    }

    /// Requests the next page, or completes the exchange.
    fn pull(&mut self, partition: Partition, pull: Pull, ranges: Vec<KeyRange>) {
        if ranges.is_empty() {
            self.replica.adopt(partition, &pull.version);
            self.state_mut(partition).needs_leaves &= pull.transfer == Transfer::Changes;
            self.counters.anti_entropy_exchanges += 1;
            return self.run_anti_entropy();
        }
        let id = self.next_id();
        let since = || Dots::of(self.replica.version(partition));
        let request = Message::PageRequest(PageRequest {
            id,
            partition: partition.into(),
            ranges,
            since: (pull.transfer == Transfer::Changes).then(since),
        });
        self.send_request(partition, pull, id, request);
    }
}
