//! Quorum reads with blocking read repair in a GeoStore.
//!
//! The coordinator sends the digest of the key's Merkle leaf. A replica with another digest returns the rows that the request
//! reads, page by page. The coordinator merges each page, and sends back its own if that still differs. A replica counts towards
//! the quorum once both have the same rows, so a later quorum read cannot return an older value.

use std::time::Duration;

use quorate_replication::Quorum;
use quorate_store::{Read as ReadStore, StateError};

use super::message::{Message, Read, RowsResponse};
use super::pending::{Accepted, QuorumRead};
use super::state::Node;
use crate::api::{Error, Request};
use crate::replica::ReplicaError;

/// A read that makes no progress for this long starts again.
const RETRY_AFTER: Duration = Duration::from_millis(400);
/// Elements that are compared beyond a page, so that a few repaired removals do not need another round.
const PAGE_MARGIN: usize = 64;

impl<S: ReadStore> Node<S> {
    /// Reads from `required` other replicas, and then runs the request.
    pub(super) fn start_quorum_read(
        &mut self,
        accepted: Accepted,
        required: usize,
    ) -> Result<(), StateError> {
        let (command, now_ms) = (&accepted.request.command, self.now.unix_ms);
        if let Err(error) = self.replica.validate(command, now_ms) {
            return self.fail_queued(accepted, error);
        }
        let rows = self.replica.read_set(command, PAGE_MARGIN, now_ms)?;
        let replicas = self.other_replicas(accepted.partition);
        let quorum = Quorum::new(
            replicas.map(|peer| (peer.id.ordinal, ())).collect(),
            required,
        );
        let (id, sent_at) = (self.next_id(), self.now.monotonic);
        let read = QuorumRead {
            accepted,
            rows,
            required,
            quorum,
            sent_at,
            is_repairing: false,
        };
        self.send_digests(id, &read);
        self.pending.reads.insert(id, read);
        Ok(())
    }

    /// Runs the request, unless it now needs rows that were not compared: removals move the end of a page.
    fn finish_quorum_read(&mut self, read: QuorumRead) -> Result<(), StateError> {
        let command = &read.accepted.request.command;
        let needed = self.replica.read_set(command, 0, self.now.unix_ms)?;
        match read.rows.contains(&needed) {
            true => self.execute_in_order(read.accepted),
            false => self.start_quorum_read(read.accepted, read.required),
        }
    }

    fn send_digests(&mut self, id: u64, QuorumRead { accepted, rows, .. }: &QuorumRead) {
        let read = Read {
            id,
            partition: accepted.partition.into(),
            ranges: rows.ranges().to_vec(),
            leaf: accepted.leaf.into(),
            // A scan reads more than one leaf.
            digest: accepted.request.operations().next().map(|_| {
                self.replica.tree(accepted.partition).leaves()[usize::from(accepted.leaf)]
            }),
            repair: None,
            accepts_recovering: accepts_recovering(&accepted.request),
        };
        let replicas: Vec<_> = self
            .other_replicas(accepted.partition)
            .map(|peer| peer.id.clone())
            .collect();
        for replica in replicas {
            self.send(replica, Message::Read(read.clone()));
        }
    }

    pub(super) fn on_read(&mut self, from: usize, read: &Read) -> Result<(), ReplicaError> {
        let partition = self.checked_partition(read.partition)?;
        let may_respond = self.serves(partition) || read.accepts_recovering;
        let repair_bytes = read.repair.as_ref().map_or(0, |rows| rows.page.rows.len());
        if !may_respond || self.is_disk_full && !self.overdraw(repair_bytes) {
            return Ok(());
        }
        if let Some(rows) = &read.repair {
            self.merge_rows(partition, rows)?;
        }
        let digest = self
            .replica
            .tree(partition)
            .leaves()
            .get(read.leaf as usize)
            .copied();
        let rows = match read.ranges.is_empty() || digest.is_some() && digest == read.digest {
            true => None,
            false => Some(self.read_rows(partition, &read.ranges)?),
        };
        self.send(
            self.peers[from].id.clone(),
            Message::ReadResponse(RowsResponse { id: read.id, rows }),
        );
        Ok(())
    }

    pub(super) fn on_read_response(
        &mut self,
        from: usize,
        response: RowsResponse,
    ) -> Result<(), ReplicaError> {
        let (id, peer) = (response.id, self.peers[from].id.clone());
        let Some(QuorumRead { accepted, .. }) = self.pending.reads.get(&id) else {
            return Ok(());
        };
        let partition = accepted.partition;
        let accepts_recovering = accepts_recovering(&accepted.request);
        // A put only has to observe the other replica's rows, because its delta then replaces them.
        let request = &accepted.request;
        let repairs = request.read.needs_quorum() || request.command.reads_before_writing();
        if !self.serves(partition) {
            return Ok(());
        }
        let (mut differs, mut next) = (false, None);
        if let Some(theirs) = response.rows {
            let (ranges, repair) = if repairs {
                let mut own = self.read_rows(partition, &theirs.page.ranges)?;
                differs = own.page.rows != theirs.page.rows || !own.remaining.is_empty();
                if differs {
                    self.merge_rows(partition, &theirs)?;
                    own = self.read_rows(partition, &theirs.page.ranges)?;
                }
                let ranges = [std::mem::take(&mut own.remaining), theirs.remaining].concat();
                (ranges, (own.page.rows != theirs.page.rows).then_some(own))
            } else {
                self.merge_rows(partition, &theirs)?;
                (theirs.remaining, None)
            };
            if repair.is_some() || !ranges.is_empty() {
                next = Some(Read {
                    id,
                    partition: partition.into(),
                    ranges,
                    leaf: 0,
                    digest: None,
                    repair,
                    accepts_recovering,
                });
            }
        }
        let Some(read) = self.pending.reads.get_mut(&id) else {
            return Ok(());
        };
        self.counters.read_repairs += u64::from(differs && !read.is_repairing);
        read.is_repairing |= differs;
        if let Some(next) = next {
            read.sent_at = self.now.monotonic;
            self.send(peer, Message::Read(next));
            return Ok(());
        }
        read.quorum.confirm(&peer.ordinal, |()| true);
        if read.quorum.missing() == 0
            && let Some(read) = self.pending.reads.remove(&id)
        {
            self.finish_quorum_read(read)?;
        }
        Ok(())
    }

    /// Restarts the quorum reads that are stuck, and fails those that have timed out.
    pub(super) fn retry_reads(&mut self) -> Result<(), StateError> {
        let now = self.now.monotonic;
        let timeout = self.config.request_timeout;
        let is_due = |_: &u64, read: &mut QuorumRead| {
            now >= (read.sent_at + RETRY_AFTER).min(read.accepted.at + timeout)
        };
        for (id, mut read) in self
            .pending
            .reads
            .extract_if(.., is_due)
            .collect::<Vec<_>>()
        {
            if now >= read.accepted.at + timeout {
                let error = format!(
                    "{} of the required replicas could not be read in time; retry, or use a lower consistency level",
                    read.quorum.missing()
                );
                self.fail_queued(read.accepted, Error::Unavailable(error))?;
                continue;
            }
            read.sent_at = now;
            self.send_digests(id, &read);
            self.pending.reads.insert(id, read);
        }
        Ok(())
    }
}

/// An overwrite stays as available as other writes while new replicas fill. Quorum reads and idempotency keys need complete ones.
fn accepts_recovering(request: &Request) -> bool {
    !request.read.needs_quorum() && !request.command.has_idempotency_key()
}
