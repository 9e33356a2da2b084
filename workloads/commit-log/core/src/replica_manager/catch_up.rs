//! Reads old data for followers that catch up, off the event loop. The batches join the follower's next fetch response, so its
//! in-sync partitions never wait for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quorate_store::LogError;

use super::ReplicaManager;
use crate::Offset;
use crate::cluster::PartitionId;
use crate::log::LogSnapshot;

/// The size limit per partition and response, unless a batch is larger.
pub const MAX_PARTITION_BYTES: usize = 1 << 20;
/// Limit on one follower's reads that are in flight or not sent yet.
const MAX_READS: usize = 4;

/// A leader epoch and an offset.
type FetchOffset = (i32, Offset);

/// The reads for one follower.
#[derive(Debug, Default)]
pub struct CatchUp {
    queue: VecDeque<PartitionId>,
    /// The partitions that are queued or being read.
    requested: BTreeSet<PartitionId>,
    /// The finished reads.
    pub ready: BTreeMap<PartitionId, (FetchOffset, Bytes)>,
}

impl CatchUp {
    /// Queues a read unless the partition has one.
    pub fn request(&mut self, id: PartitionId) {
        if self.requested.insert(id) {
            self.queue.push_back(id);
        }
    }

    fn next(&mut self) -> Option<PartitionId> {
        let in_flight = self.requested.len() - self.queue.len();
        (in_flight + self.ready.len() < MAX_READS).then(|| self.queue.pop_front())?
    }
}

/// A read of one partition for one follower.
pub struct FollowerRead {
    follower: i32,
    id: PartitionId,
    from: FetchOffset,
    end: Offset,
    log: LogSnapshot,
    result: Result<Bytes, LogError>,
}

impl FollowerRead {
    pub fn run(&mut self) {
        self.result = self
            .log
            .reader()
            .read(self.from.1, self.end, MAX_PARTITION_BYTES, true);
    }
}

impl ReplicaManager {
    pub(super) fn begin_follower_read(&mut self) -> Option<FollowerRead> {
        for (follower, state) in &mut self.followers {
            while let Some(id) = state.catch_up.next() {
                if let Some(partition) = self.partitions.get(&id)
                    && let (Some(from), Ok(log)) =
                        (partition.follower_offset(*follower), partition.log())
                {
                    return Some(FollowerRead {
                        follower: *follower,
                        id,
                        from,
                        end: log.end_offset(),
                        log: log.snapshot(),
                        result: Ok(Bytes::new()),
                    });
                }
                state.catch_up.requested.remove(&id);
            }
        }
        None
    }

    pub(super) fn end_follower_read(&mut self, read: FollowerRead) {
        let catch_up = &mut self.followers.entry(read.follower).or_default().catch_up;
        catch_up.requested.remove(&read.id);
        let Some(partition) = self.partitions.get_mut(&read.id) else {
            return;
        };
        if !partition.log().is_ok_and(|log| log.is_current(&read.log)) {
            return catch_up.request(read.id);
        }
        match partition.check_storage(read.result) {
            Ok(batches) => drop(catch_up.ready.insert(read.id, (read.from, batches))),
            // The next flush round fails the delayed operations of an offline log.
            Err(_) => drop(self.dirty.insert(read.id)),
        }
    }
}
