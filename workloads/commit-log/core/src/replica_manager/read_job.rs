//! Schedules the reads of data that may not be in the page cache, for consumers and followers. They run off the event loop.

use super::ReplicaManager;
use super::catch_up::FollowerRead;
use super::fetch::ConsumerRead;
use crate::Millis;

/// A read that may wait for the disk.
pub struct ReadJob(Read);

enum Read {
    Consumer(Box<ConsumerRead>),
    Follower(Box<FollowerRead>),
}

impl ReadJob {
    /// Whether it reads for a consumer, and not for a follower.
    pub fn is_for_consumer(&self) -> bool {
        matches!(self.0, Read::Consumer(_))
    }

    /// Makes a consumer's read give way to writes. Followers are exempt: the ISR waits for them.
    pub fn throttle(&mut self) {
        if let Read::Consumer(read) = &mut self.0 {
            read.is_throttled = true;
        }
    }

    /// Reads and verifies the batches. Blocks.
    pub fn run(&mut self) {
        match &mut self.0 {
            Read::Consumer(read) => read.run(),
            Read::Follower(read) => read.run(),
        }
    }
}

impl ReplicaManager {
    /// Starts the next queued read. Followers come first, and each has only a few reads in flight.
    pub fn begin_read(&mut self, now: Millis) -> Option<ReadJob> {
        let read = self
            .begin_follower_read()
            .map(|read| Read::Follower(Box::new(read)));
        read.or_else(|| Some(Read::Consumer(Box::new(self.begin_consumer_read(now)?))))
            .map(ReadJob)
    }

    /// Applies the result of a read.
    pub fn end_read(&mut self, job: ReadJob, now: Millis) {
        match job.0 {
            Read::Consumer(read) => self.end_consumer_read(*read, now),
            Read::Follower(read) => self.end_follower_read(*read, now),
        }
    }
}
