//! This member's replicas, read from one view of the Raft state.

use std::collections::BTreeMap;
use std::rc::Rc;

use quorate_multi_raft_core::{GroupId, applied_meta};
use quorate_raft::{Index, MemberId};
use quorate_store::{Read, StateError};

use super::message::{Query, ReplicaSet};
use crate::api::Stamp;
use crate::context::{Context, Route};
use crate::range::{Descriptor, RangeView, Record};

/// A position that selects a range.
#[derive(Clone, Copy)]
pub(super) enum Position<'a> {
    At(&'a [u8]),
    /// The keys just below this one, where a reverse scan starts.
    Before(&'a [u8]),
}

impl<'a> Position<'a> {
    pub fn of(query: &'a Query) -> Self {
        match query {
            Query::Get(key) => Self::At(key),
            Query::Scan(scan) if scan.reverse => Self::Before(&scan.end),
            Query::Scan(scan) => Self::At(&scan.start),
        }
    }

    pub fn route(self, ctx: &Context) -> Option<&Route> {
        match self {
            Self::At(key) => ctx.routes.find(key),
            Self::Before(key) => ctx.routes.find_before(key),
        }
    }

    fn is_in(self, range: &Descriptor) -> bool {
        match self {
            Self::At(key) => range.contains(key),
            Self::Before(key) => *range.start < *key && *key <= *range.end,
        }
    }
}

/// A replica's committed data, with the voters at the same log index.
pub(super) struct LocalRange<'a> {
    pub view: RangeView<'a>,
    pub replicas: ReplicaSet,
    pub applied: Index,
}

impl LocalRange<'_> {
    pub fn descriptor(&self) -> &Descriptor {
        &self.view.state.descriptor
    }

    pub fn voters(&self) -> impl Iterator<Item = MemberId> {
        self.replicas.voters.iter().copied().map(MemberId)
    }

    /// The key's committed record. An absent key is a tombstone at the range's stamp floor.
    pub fn record(&self, key: &[u8]) -> Result<Record, StateError> {
        let absent = || Record {
            stamp: self.view.state.stamp_floor,
            ..Record::default()
        };
        Ok(self.view.record(key)?.unwrap_or_else(absent))
    }

    /// Whether this write, or one that supersedes it, is committed.
    pub fn is_folded(&self, key: &[u8], stamp: Stamp) -> Result<bool, StateError> {
        Ok(self.record(key)?.stamp >= stamp)
    }
}

/// Opens each replica at most once per batch of work.
pub(super) struct LocalRanges<'a> {
    state: &'a dyn Read,
    opened: BTreeMap<GroupId, Rc<LocalRange<'a>>>,
}

impl<'a> LocalRanges<'a> {
    pub fn new(state: &'a dyn Read) -> Self {
        Self {
            state,
            opened: BTreeMap::new(),
        }
    }

    /// `None` unless this member has the group's complete state.
    pub fn get(&mut self, group: GroupId) -> Result<Option<Rc<LocalRange<'a>>>, StateError> {
        if let Some(range) = self.opened.get(&group) {
            return Ok(Some(range.clone()));
        }
        let meta = applied_meta(self.state, group)?;
        if meta.index == 0 {
            return Ok(None);
        }
        let Some(view) = RangeView::open(self.state, group)? else {
            return Ok(None);
        };
        let voters = meta
            .configuration
            .voters
            .union(&meta.configuration.outgoing);
        let replicas = ReplicaSet {
            group,
            generation: view.state.descriptor.generation,
            configuration_index: meta.configuration_index,
            voters: voters.map(|voter| voter.0).collect(),
            is_frozen: view.state.is_frozen,
        };
        let range = Rc::new(LocalRange {
            view,
            replicas,
            applied: meta.index,
        });
        self.opened.insert(group, range.clone());
        Ok(Some(range))
    }

    /// The replica that holds a position, unless a restore has yet to fill it.
    pub fn find(
        &mut self,
        position: Position<'_>,
        ctx: &Context,
    ) -> Result<Option<Rc<LocalRange<'a>>>, StateError> {
        let group = match position.route(ctx) {
            Some(route) if ctx.replicas.contains_key(&route.descriptor.id) => {
                Some(route.descriptor.id)
            }
            Some(route) if !route.voters.contains(&ctx.me) => None,
            // This member has heard of a split that it has not applied, so the parent has the keys.
            _ => {
                let ranges = ctx
                    .replicas
                    .values()
                    .filter_map(|replica| replica.descriptor.as_ref());
                ranges
                    .filter(|range| position.is_in(range))
                    .max_by_key(|range| range.generation)
                    .map(|range| range.id)
            }
        };
        let Some(group) = group else {
            return Ok(None);
        };
        Ok(self.get(group)?.filter(|range| {
            position.is_in(range.descriptor()) && range.view.state.restore.is_none()
        }))
    }
}
