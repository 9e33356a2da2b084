//! Watches on the members' change feeds. One stays with each member, and one follows the leader.
//! A watch gets every change once and in order, or an error that its revision is compacted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::{StateMachine, Txn};
use quorate_raft_cluster_core::{ChangeFeed, Compacted, KeyValue};
use quorate_store::StateError;

use super::model::KvModel;
use crate::counters::Counters;
use crate::raft::counters::Reached;

/// The size of every second member's feed. The others have no limit.
const SMALL_FEED_BYTES: usize = 1000;

#[derive(Debug)]
struct PublishingMachine(ChangeFeed);

impl StateMachine for PublishingMachine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        KeyValue.apply_and_publish(txn, command, &self.0)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        KeyValue.required_level(command)
    }
}

struct MemberFeed {
    machine: Arc<PublishingMachine>,
    is_small: bool,
    /// The store's revision after the latest restart or snapshot install.
    base: u64,
}

/// The feeds, and the revision that each watch has reached.
#[derive(Default)]
pub struct Watches {
    feeds: BTreeMap<usize, MemberFeed>,
    positions: BTreeMap<usize, u64>,
    leader: usize,
    leader_position: u64,
}

impl Watches {
    pub fn machine(&self, slot: usize) -> Option<Arc<dyn StateMachine>> {
        Some(self.feeds.get(&slot)?.machine.clone())
    }

    pub fn on_start(&mut self, slot: usize, base: u64) {
        let is_small = !slot.is_multiple_of(2);
        let max_bytes = if is_small {
            SMALL_FEED_BYTES
        } else {
            usize::MAX
        };
        let machine = Arc::new(PublishingMachine(ChangeFeed::new(max_bytes)));
        self.feeds.insert(
            slot,
            MemberFeed {
                machine,
                is_small,
                base,
            },
        );
    }

    pub fn on_install(&mut self, slot: usize, revision: u64) {
        self.feeds.get_mut(&slot).expect("the member runs").base = revision;
    }

    /// Advances the watches on a member whose store is at `revision`.
    pub fn poll(
        &mut self,
        slot: usize,
        is_leader: bool,
        revision: u64,
        model: &KvModel,
        counters: &mut Counters,
    ) {
        let feed = &self.feeds[&slot];
        feed.advance(
            self.positions.entry(slot).or_default(),
            revision,
            model,
            counters,
        );
        if is_leader && self.leader_position < revision {
            if std::mem::replace(&mut self.leader, slot) != slot {
                counters.hit(Reached::WatchMoved);
            }
            feed.advance(&mut self.leader_position, revision, model, counters);
        }
    }
}

impl MemberFeed {
    fn advance(&self, after: &mut u64, revision: u64, model: &KvModel, counters: &mut Counters) {
        let feed = &self.machine.0;
        feed.observe(revision);
        while *after < revision {
            let reached = match feed.read(*after, |_| true) {
                Ok((changes, reached)) => {
                    let found = Vec::from_iter(changes.into_iter().map(|change| {
                        let record = change.record().expect("the record decodes");
                        (change.revision, change.key, record.map(|it| it.value))
                    }));
                    assert_eq!(
                        found,
                        model.changes(*after, reached),
                        "watch: the changes after revision {after}"
                    );
                    reached
                }
                Err(Compacted(compacted)) if compacted == self.base => {
                    counters.hit(Reached::WatchReset);
                    compacted
                }
                Err(Compacted(compacted)) => {
                    assert!(
                        self.is_small && compacted < revision,
                        "watch: revision {compacted} is compacted early"
                    );
                    counters.hit(Reached::WatchEvicted);
                    compacted
                }
            };
            assert!(
                *after < reached && reached <= revision,
                "watch: it goes from {after} to {reached}, with the store at {revision}"
            );
            *after = reached;
        }
    }
}
