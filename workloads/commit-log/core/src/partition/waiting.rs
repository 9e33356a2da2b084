//! A partition's purgatory: delayed produce operations that wait for acks, and delayed fetches that wait for data.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;

use crate::Offset;
use crate::clients::Ticket;

/// The position of a partition's entry in a response: topic index and partition index.
pub type Place = (usize, usize);

/// The replicas that must have a record before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// `acks=1`: the leader's disk.
    OnDisk,
    /// `acks=all`: the disks of the whole ISR.
    Everywhere,
}

/// A delayed operation that waits for the records below an offset.
type Waiter = (Offset, Ticket, Place);

/// The delayed operations that can make progress.
#[derive(Debug, Default)]
pub struct Progress {
    /// The completed writes, each with its error code.
    pub acknowledged: Vec<(Ticket, Place, ErrorCode)>,
    /// The delayed fetches to retry.
    pub readers: BTreeSet<Ticket>,
}

/// The delayed operations of one partition.
#[derive(Debug, Default)]
pub struct Waiting {
    on_disk: BTreeSet<Waiter>,
    everywhere: BTreeSet<Waiter>,
    readers: BTreeSet<Ticket>,
}

impl Waiting {
    /// Parks a write until the records below `end` satisfy `acks`.
    pub fn wait(&mut self, end: Offset, until: Until, ticket: Ticket, place: Place) {
        let waiting = match until {
            Until::OnDisk => &mut self.on_disk,
            Until::Everywhere => &mut self.everywhere,
        };
        waiting.insert((end, ticket, place));
    }

    /// Registers or removes a delayed fetch.
    pub fn watch(&mut self, ticket: Ticket, watches: bool) {
        match watches {
            true => drop(self.readers.insert(ticket)),
            false => drop(self.readers.remove(&ticket)),
        }
    }

    /// Completes the writes covered by the leader's durable offset or the high watermark. Wakes fetches if `reads` is set.
    pub fn end(&mut self, on_disk: Offset, everywhere: Option<Offset>, reads: bool) -> Progress {
        let mut acknowledged = reached(&mut self.on_disk, on_disk);
        let everywhere = everywhere.map(|everywhere| reached(&mut self.everywhere, everywhere));
        acknowledged.extend(everywhere.into_iter().flatten());
        let readers = match reads {
            true => std::mem::take(&mut self.readers),
            false => BTreeSet::new(),
        };
        Progress {
            acknowledged,
            readers,
        }
    }

    /// Fails all delayed writes and wakes all delayed fetches.
    pub fn give_up(&mut self, error: ErrorCode) -> Progress {
        let waiting = [&mut self.on_disk, &mut self.everywhere].map(std::mem::take);
        let failed = waiting.into_iter().flatten();
        Progress {
            acknowledged: failed
                .map(|(_, ticket, place)| (ticket, place, error))
                .collect(),
            readers: std::mem::take(&mut self.readers),
        }
    }
}

fn reached(waiting: &mut BTreeSet<Waiter>, end: Offset) -> Vec<(Ticket, Place, ErrorCode)> {
    let mut over = Vec::new();
    while let Some(first) = waiting.first().copied().filter(|first| first.0 <= end) {
        waiting.pop_first();
        over.push((first.1, first.2, ErrorCode::NONE));
    }
    over
}
