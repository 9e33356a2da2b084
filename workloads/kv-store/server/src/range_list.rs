//! The ranges in this member's routing table, for the admin API and the client API.

use quorate_kv_store_core::keys;
use quorate_kv_store_core::node::{Context, Node, Route};
use quorate_kv_store_core::range::RangeView;
use quorate_multi_raft_core::read_state;
use quorate_raft::MemberId;
use quorate_store::StateError;
use serde::Serialize;
use utoipa::ToSchema;

/// Consecutive ranges, in key order.
#[derive(Default, Serialize, ToSchema)]
pub struct RangeList {
    /// The number of ranges that this member knows.
    total: usize,
    ranges: Vec<RangeEntry>,
}

impl RangeList {
    /// Reads up to `limit` ranges, after the first `offset`.
    pub fn read(node: &Node, offset: usize, limit: usize) -> Result<Self, StateError> {
        let ctx = node.context();
        let routes = ctx.routes.iter().skip(offset).take(limit);
        let ranges = routes.map(|route| RangeEntry::read(route, ctx));
        Ok(Self {
            total: ctx.routes.iter().len(),
            ranges: ranges.collect::<Result<_, _>>()?,
        })
    }
}

/// A range as this member knows it.
#[derive(Serialize, ToSchema)]
struct RangeEntry {
    id: u64,
    start: String,
    end: String,
    generation: u64,
    leader: Option<String>,
    replicas: Vec<String>,
    /// Known only if this member has a replica.
    bytes: Option<u64>,
}

impl RangeEntry {
    fn read(route: &Route, ctx: &Context) -> Result<Self, StateError> {
        let name = |id: MemberId| {
            let address = if id == ctx.me {
                Some(&ctx.address)
            } else {
                ctx.peers.address(id)
            };
            address.map_or_else(|| id.to_string(), |address| address.name.clone())
        };
        let range = &route.descriptor;
        let mut replicas: Vec<_> = route.voters.iter().copied().map(name).collect();
        replicas.sort();
        let bytes = match read_state(&*ctx.state, range.id)? {
            Some(state) => RangeView::open(&*state, range.id)?.map(|view| view.state.bytes),
            None => None,
        };
        Ok(Self {
            id: range.id,
            start: keys::display(&range.start),
            end: keys::display(&range.end),
            generation: range.generation,
            leader: route.leader.map(name),
            replicas,
            bytes,
        })
    }
}
