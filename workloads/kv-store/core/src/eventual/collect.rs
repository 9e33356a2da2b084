//! Collection: a leader fetches pending writes from the replicas, page by page, and folds them.
//! A strong request collects its keys from a majority. A drain collects a range from all voters.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;
use quorate_raft::{MemberId, Now};
use quorate_replication::{Quorum, majority};
use quorate_store::StateError;

use super::Eventual;
use super::fold::Proposal;
use super::local_range::LocalRanges;
use super::message::{Barrier, Body, CollectRequest, CollectResponse, EntryPage, Span};
use super::page::PageBuilder;
use crate::api::{MAX_SCAN_ITEMS, Scan};
use crate::context::{Context, Token};
use crate::planted::planted;
use crate::range::{Entry, Fold, Op, Purge};

/// What waits for a collection.
pub(super) enum Purpose {
    StrongRequest(Token),
    Drain,
    Purge(Purge),
}

/// What to collect.
pub(super) struct Scope {
    pub purpose: Purpose,
    pub group: GroupId,
    pub spans: Vec<Span>,
    pub barrier: Option<Barrier>,
}

/// A collection in progress.
pub(super) struct Collection {
    pub scope: Scope,
    /// The replicas that have not finished.
    sources: BTreeMap<MemberId, Source>,
    quorum: Quorum<MemberId, ()>,
    fold: FoldState,
    retry_at: Now,
    deadline: Now,
}

#[derive(Default)]
struct Source {
    cursor: Bytes,
    /// What remains to be folded of the page at `cursor`, once it has arrived.
    page: Option<EntryPage>,
}

#[derive(Clone, Copy, PartialEq)]
enum FoldState {
    Idle,
    /// This source's page is proposed.
    Proposed(MemberId),
    /// The proposal has ended. If it left writes, as under a lock, the next tick proposes them.
    Ended(MemberId),
}

impl Scope {
    fn request(&self, id: u64, source: &Source) -> Body {
        // The first page has already passed the barrier.
        let barrier = self.barrier.clone().filter(|_| source.cursor.is_empty());
        Body::Collect(CollectRequest {
            id,
            spans: self.spans.clone(),
            cursor: source.cursor.clone(),
            barrier,
        })
    }
}

impl Eventual {
    /// Folds the pending writes that a majority of a range has in these spans. The result goes to
    /// [`Context::collected`].
    pub fn collect(
        &mut self,
        token: Token,
        group: GroupId,
        spans: Vec<(Bytes, Bytes)>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let Some(replica) = ctx.replicas.get(&group) else {
            ctx.collected(token, false);
            return Ok(());
        };
        let mut voters: Vec<_> = replica
            .configuration
            .voters
            .union(&replica.configuration.outgoing)
            .copied()
            .collect();
        if planted!(StrongSkipsCollect) {
            voters = vec![ctx.me];
        }
        let scope = Scope {
            purpose: Purpose::StrongRequest(token),
            group,
            spans: coalesce(spans),
            barrier: None,
        };
        self.start_collection(scope, &voters, majority(voters.len()), ctx);
        Ok(())
    }

    pub(super) fn start_collection(
        &mut self,
        scope: Scope,
        members: &[MemberId],
        required: usize,
        ctx: &Context,
    ) -> u64 {
        let id = self.next_id();
        let mut collection = Collection {
            scope,
            sources: members
                .iter()
                .map(|member| (*member, Source::default()))
                .collect(),
            quorum: Quorum::new(
                members.iter().map(|member| (*member, ())).collect(),
                required,
            ),
            fold: FoldState::Idle,
            retry_at: ctx.now,
            deadline: ctx.now + self.config.request_timeout,
        };
        self.request_pages(id, &mut collection, ctx);
        self.collections.insert(id, collection);
        id
    }

    fn request_pages(&mut self, id: u64, collection: &mut Collection, ctx: &Context) {
        collection.retry_at = ctx.now + self.config.retry_interval;
        for (member, source) in collection
            .sources
            .iter()
            .filter(|(_, source)| source.page.is_none())
        {
            self.send(*member, collection.scope.request(id, source));
        }
    }

    pub(super) fn on_collect_response(
        &mut self,
        from: MemberId,
        response: CollectResponse,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let source = self
            .collections
            .get_mut(&response.id)
            .and_then(|collection| collection.sources.get_mut(&from));
        let Some(source) =
            source.filter(|source| source.cursor == response.cursor && source.page.is_none())
        else {
            return Ok(());
        };
        source.page = Some(response.page);
        let collection = self
            .collections
            .remove(&response.id)
            .expect("the source has a collection");
        self.advance(response.id, collection, ranges, ctx)
    }

    pub(super) fn on_collection_folded(
        &mut self,
        id: u64,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let Some(mut collection) = self.collections.remove(&id) else {
            return Ok(());
        };
        let FoldState::Proposed(source) = collection.fold else {
            unreachable!("a proposal gets one reply");
        };
        collection.fold = FoldState::Ended(source);
        self.advance(id, collection, ranges, ctx)
    }

    pub(super) fn tick_collections(
        &mut self,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        for (id, mut collection) in std::mem::take(&mut self.collections) {
            if ctx.now >= collection.deadline || !ctx.is_leader(collection.scope.group) {
                self.finish_collection(id, collection.scope, false, ctx);
                continue;
            }
            if ctx.now >= collection.retry_at {
                self.request_pages(id, &mut collection, ctx);
            }
            if matches!(collection.fold, FoldState::Ended(_)) {
                collection.fold = FoldState::Idle;
            }
            self.advance(id, collection, ranges, ctx)?;
        }
        Ok(())
    }

    /// Moves past the pages that are folded, and proposes the next one.
    fn advance(
        &mut self,
        id: u64,
        mut collection: Collection,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let group = collection.scope.group;
        for (member, mut source) in std::mem::take(&mut collection.sources) {
            if let Some(page) = &mut source.page
                && !retain_unfolded(&mut page.entries, group, ranges)?
            {
                self.finish_collection(id, collection.scope, false, ctx);
                return Ok(());
            }
            if let Some(page) = source.page.take_if(|page| page.entries.is_empty()) {
                let Some(resume) = page.resume else {
                    collection.quorum.confirm(&member, |()| true);
                    continue;
                };
                source.cursor = resume;
                collection.deadline = ctx.now + self.config.request_timeout;
                self.send(member, collection.scope.request(id, &source));
            }
            collection.sources.insert(member, source);
        }
        if collection.quorum.missing() == 0 {
            self.finish_collection(id, collection.scope, true, ctx);
            return Ok(());
        }
        if let FoldState::Ended(member) = collection.fold
            && collection
                .sources
                .get(&member)
                .is_none_or(|source| source.page.is_none())
        {
            collection.fold = FoldState::Idle;
        }
        if collection.fold == FoldState::Idle
            && let Some((member, page)) = collection
                .sources
                .iter()
                .find_map(|(member, source)| Some((member, source.page.as_ref()?)))
        {
            collection.fold = FoldState::Proposed(*member);
            self.propose(
                group,
                Op::Fold(Fold {
                    entries: page.entries.clone(),
                }),
                Proposal::Collection(id),
                ctx,
            );
        }
        self.collections.insert(id, collection);
        Ok(())
    }

    fn finish_collection(&mut self, id: u64, scope: Scope, is_complete: bool, ctx: &mut Context) {
        match scope.purpose {
            Purpose::StrongRequest(token) => ctx.collected(token, is_complete),
            Purpose::Drain => self.finish_drain(scope.group, id, is_complete),
            Purpose::Purge(purge) if is_complete => self.propose_purge(purge, ctx),
            Purpose::Purge(_) => {}
        }
    }

    pub(super) fn on_collect(
        &mut self,
        from: MemberId,
        request: CollectRequest,
        ranges: &mut LocalRanges<'_>,
    ) -> Result<(), StateError> {
        let Some(barrier) = &request.barrier else {
            return self.respond_to_collect(from, request);
        };
        // Without the sync, a crash could make this replica confirm writes for the old voters again.
        if ranges
            .get(barrier.group)?
            .is_some_and(|range| range.applied >= barrier.index)
        {
            self.syncs.collect_after_state_sync(from, request);
        }
        Ok(())
    }

    pub(super) fn respond_to_collect(
        &mut self,
        to: MemberId,
        request: CollectRequest,
    ) -> Result<(), StateError> {
        let CollectRequest {
            id, spans, cursor, ..
        } = request;
        let limits = Scan {
            max_items: MAX_SCAN_ITEMS,
            max_bytes: self.config.batch_bytes as u32,
            ..Scan::default()
        };
        let mut page = PageBuilder::new(&limits, None);
        for (key, _) in spans.iter().flat_map(|span| {
            self.pending
                .unfolded((&span.start[..]).max(&cursor[..]), &span.end)
        }) {
            if !page.push(self.pending.load(key)?.entry) {
                break;
            }
        }
        self.send(
            to,
            Body::CollectResponse(CollectResponse {
                id,
                cursor,
                page: page.finish(),
            }),
        );
        Ok(())
    }
}

/// Removes the folded entries. Returns false if the range no longer holds all the keys.
fn retain_unfolded(
    entries: &mut Vec<Entry>,
    group: GroupId,
    ranges: &mut LocalRanges<'_>,
) -> Result<bool, StateError> {
    for entry in std::mem::take(entries) {
        let Some(range) = ranges
            .get(group)?
            .filter(|range| range.descriptor().contains(&entry.key))
        else {
            return Ok(false);
        };
        if !range.is_folded(&entry.key, entry.record.stamp)? {
            entries.push(entry);
        }
    }
    Ok(true)
}

fn coalesce(mut spans: Vec<(Bytes, Bytes)>) -> Vec<Span> {
    spans.sort_unstable();
    let mut disjoint: Vec<Span> = Vec::with_capacity(spans.len());
    for (start, end) in spans {
        match disjoint.last_mut() {
            Some(last) if start <= last.end => last.end = end.max(last.end.clone()),
            _ => disjoint.push(Span { start, end }),
        }
    }
    disjoint
}
