//! The cache of range locations. Any entry can be stale: each range checks its own bounds.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;
use quorate_raft::{Index, MemberId, Term};

use crate::keys;
use crate::range::{Descriptor, Request};

/// The location of a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The range.
    pub descriptor: Descriptor,
    /// The members that vote in its group.
    pub voters: Vec<MemberId>,
    /// The log index at which `voters` was committed.
    pub configuration_index: Index,
    /// The leader of `term`, if known.
    pub leader: Option<MemberId>,
    /// The highest known term.
    pub term: Term,
}

impl Route {
    /// Keeps the newer bounds, the newer voters and the newer leader.
    fn merge(&mut self, other: Self) {
        if other.descriptor.generation > self.descriptor.generation {
            self.descriptor = other.descriptor;
        }
        if other.configuration_index > self.configuration_index {
            (self.voters, self.configuration_index) = (other.voters, other.configuration_index);
        }
        if (other.term, other.leader.is_some()) > (self.term, self.leader.is_some()) {
            (self.term, self.leader) = (other.term, other.leader);
        }
    }
}

/// Routes by their start key, which never changes. A route with a stale end may overlap later ones,
/// which then take precedence.
#[derive(Debug, Default)]
pub struct RoutingTable {
    by_start: BTreeMap<Bytes, Route>,
    starts: BTreeMap<GroupId, Bytes>,
}

impl RoutingTable {
    /// The range that holds `key`.
    pub fn find(&self, key: &[u8]) -> Option<&Route> {
        self.last(Included(key))
            .filter(|route| route.descriptor.contains(key))
    }

    /// The range that holds the keys just below `key`. An empty key gives the last range.
    pub fn find_before(&self, key: &[u8]) -> Option<&Route> {
        let max = keys::MAX;
        let key = if key.is_empty() { &max } else { key };
        self.last(Excluded(key))
            .filter(|route| *key <= *route.descriptor.end)
    }

    /// The range for a request. In a gap it is the preceding one, whose replicas know its splits.
    pub(crate) fn nearest(&self, request: &Request) -> Option<&Route> {
        let key = request.key();
        self.last(if request.is_before_key() {
            Excluded(key)
        } else {
            Included(key)
        })
    }

    /// The route of a group.
    pub fn get(&self, group: GroupId) -> Option<&Route> {
        self.by_start.get(self.starts.get(&group)?)
    }

    /// All routes in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Route> + ExactSizeIterator {
        self.by_start.values()
    }

    /// How many ranges hold a span of keys, which must not be empty.
    pub fn count(&self, keys: std::ops::Range<Bytes>) -> usize {
        1 + self
            .by_start
            .range((Excluded(keys.start), Excluded(keys.end)))
            .count()
    }

    /// Adds what is new in `route`, and drops the ranges that were merged into it.
    pub fn insert(&mut self, route: Route) {
        let Descriptor {
            id,
            start,
            end,
            generation,
        } = route.descriptor.clone();
        let is_merged = self.find(&start).is_some_and(|known| {
            known.descriptor.id != id && known.descriptor.generation >= generation
        });
        if is_merged || start >= end {
            return;
        }
        let covered = self
            .by_start
            .range(start.clone()..end)
            .map(|(_, known)| &known.descriptor);
        let merged: Vec<_> = covered
            .filter(|known| known.id != id && known.generation < generation)
            .cloned()
            .collect();
        for descriptor in merged {
            self.starts.remove(&descriptor.id);
            self.by_start.remove(&descriptor.start);
        }
        if let Some(known) = self.by_start.get_mut(&start) {
            known.merge(route);
        } else {
            self.starts.insert(id, start.clone());
            self.by_start.insert(start, route);
        }
    }

    fn last(&self, bound: Bound<&[u8]>) -> Option<&Route> {
        Some(
            self.by_start
                .range::<[u8], _>((Unbounded, bound))
                .next_back()?
                .1,
        )
    }
}
