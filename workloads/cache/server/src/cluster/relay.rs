//! Forwards pub/sub messages to the other members of a cluster, in one batch per event-loop iteration.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use prometheus::IntCounter;
use quorate_cache_core::Publication;
use quorate_cache_core::cluster::member::Node;
use quorate_cache_core::cluster::{Envelope, Message, Name};
use quorate_member_runtime::bus::Bus;

use crate::reservation::Reservation;

/// A batch is sent early at this size.
const MAX_BATCH_BYTES: usize = 64 << 10;

pub struct Relay {
    pending: Vec<Publication>,
    pending_bytes: usize,
    /// The bytes that wait in the bus, per member. A member that is `max_unsent` behind misses messages.
    unsent: BTreeMap<Name, Arc<AtomicUsize>>,
    max_unsent: usize,
    dropped: IntCounter,
}

impl Relay {
    pub fn new(max_unsent: usize, dropped: IntCounter) -> Self {
        Self {
            pending: Vec::new(),
            pending_bytes: 0,
            unsent: BTreeMap::new(),
            max_unsent,
            dropped,
        }
    }

    /// Adds a message to the batch. Returns whether the batch is full.
    pub fn push(&mut self, publication: Publication) -> bool {
        self.pending_bytes +=
            size_of::<Publication>() + publication.channel.len() + publication.message.len();
        self.pending.push(publication);
        self.pending_bytes >= MAX_BATCH_BYTES
    }

    pub fn flush(&mut self, node: &Node, bus: &mut Bus) {
        if std::mem::take(&mut self.pending_bytes) == 0 {
            return;
        }
        let all = std::mem::take(&mut self.pending);
        let global: Vec<_> = all.iter().filter(|it| !it.is_sharded).cloned().collect();
        let batches = [global, all].map(|batch| {
            (
                batch.len(),
                Envelope {
                    from: node.id().clone(),
                    message: Message::Publish(batch),
                }
                .encode(),
            )
        });
        for name in node
            .map()
            .nodes
            .keys()
            .filter(|name| **name != node.id().name)
        {
            let (count, bytes) = &batches[usize::from(
                node.shard()
                    .is_some_and(|shard| shard.members.contains(name)),
            )];
            let unsent = self.unsent.entry(name.clone()).or_default();
            if unsent.load(Relaxed) > self.max_unsent {
                self.dropped.inc_by(*count as u64);
            } else if *count > 0 {
                let mut reservation = Reservation::default();
                reservation.grow(unsent, bytes.len());
                bus.send(name, reservation.attach(bytes.clone()));
            }
        }
    }
}
