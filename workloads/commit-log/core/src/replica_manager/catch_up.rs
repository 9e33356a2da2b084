//! Reads old data for followers that catch up, off the event loop. The batches join the follower's next fetch response, so its
//! in-sync partitions never wait for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quorate_store::LogError;

use super::ReplicaManager;
use crate::cluster::PartitionId;
use crate::log::LogSnapshot;
use crate::{Millis, Offset};

/// Limit on one follower's reads that are in flight or not sent yet.
const MAX_READS: usize = 4;

/// A leader epoch and an offset.
type FetchOffset = (i32, Offset);

/// The reads for one follower.
#[derive(Debug, Default)]
pub struct CatchUp {
    queue: VecDeque<PartitionId>,
    /// The queue of partitions that move to this follower.
    throttled: VecDeque<PartitionId>,
    /// The partitions that are queued or being read.
    requested: BTreeSet<PartitionId>,
    /// The finished reads.
    pub ready: BTreeMap<PartitionId, (FetchOffset, Bytes)>,
}

impl CatchUp {
    /// Queues a read unless the partition has one.
    pub fn request(&mut self, id: PartitionId, is_throttled: bool) {
        let queue = if is_throttled {
            &mut self.throttled
        } else {
            &mut self.queue
        };
        if self.requested.insert(id) {
            queue.push_back(id);
        }
    }

    /// The next partition to read, and whether it is throttled.
    fn next(&mut self, may_move: bool) -> Option<(PartitionId, bool)> {
        let in_flight = self.requested.len() - self.queue.len() - self.throttled.len();
        if in_flight + self.ready.len() >= MAX_READS {
            return None;
        }
        let urgent = self.queue.pop_front().map(|id| (id, false));
        urgent.or_else(|| Some((self.throttled.pop_front_if(|_| may_move)?, true)))
    }
}

/// A read of one partition for one follower.
pub struct FollowerRead {
    follower: i32,
    is_throttled: bool,
    id: PartitionId,
    from: FetchOffset,
    end: Offset,
    max_bytes: usize,
    log: LogSnapshot,
    result: Result<Bytes, LogError>,
}

impl FollowerRead {
    pub fn run(&mut self) {
        self.result = self
            .log
            .reader()
            .read(self.from.1, self.end, self.max_bytes, true);
    }
}

impl ReplicaManager {
    pub(super) fn begin_follower_read(&mut self) -> Option<FollowerRead> {
        for (follower, state) in &mut self.followers {
            while let Some((id, is_throttled)) = state.catch_up.next(self.moves_resume_at.is_none())
            {
                if let Some(partition) = self.partitions.get(&id)
                    && let (Some(from), Ok(log)) =
                        (partition.follower_offset(*follower), partition.log())
                {
                    return Some(FollowerRead {
                        follower: *follower,
                        is_throttled,
                        id,
                        from,
                        end: log.end_offset(),
                        max_bytes: self.tuning.max_partition_bytes,
                        log: log.snapshot(),
                        result: Ok(Bytes::new()),
                    });
                }
                state.catch_up.requested.remove(&id);
            }
        }
        None
    }

    pub(super) fn end_follower_read(&mut self, read: FollowerRead, now: Millis) {
        if let (true, Ok(batches)) = (read.is_throttled, &read.result) {
            let pause = (batches.len() as u64 * 1000).div_ceil(self.settings.move_bytes_per_second);
            *self.moves_resume_at.get_or_insert(now) += pause as Millis;
        }
        let catch_up = &mut self.followers.entry(read.follower).or_default().catch_up;
        catch_up.requested.remove(&read.id);
        let Some(partition) = self.partitions.get_mut(&read.id) else {
            return;
        };
        if !partition.log().is_ok_and(|log| log.is_current(&read.log)) {
            return catch_up.request(read.id, read.is_throttled);
        }
        match partition.check_storage(read.result) {
            Ok(batches) => drop(catch_up.ready.insert(read.id, (read.from, batches))),
            // The next flush round fails the delayed operations of an offline log.
            Err(_) if partition.log().is_err() => drop(self.dirty.insert(read.id)),
            // Retrying at once would spin. The next append or position report retries.
            Err(_) => {}
        }
    }
}
