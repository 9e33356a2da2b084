//! Eventual and local reads: the coordinator with read repair, and the replica's side.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_raft::{MemberId, Now};
use quorate_store::StateError;

use super::Eventual;
use super::local_range::{LocalRange, LocalRanges, Position};
use super::message::{Body, EntryPage, PendingWrite, Query, ReadRequest, ReadResponse};
use super::page::{self, PageBuilder};
use super::quorum::RangeQuorum;
use crate::api::{Error, Page, ReadLevel, Response, Scan};
use crate::context::{Context, Token};
use crate::keys;
use crate::range::Entry;

/// A read that waits for its quorum.
pub(super) struct QuorumRead {
    client: Token,
    query: Query,
    bound: Option<usize>,
    /// A local read takes any replica's response, also during a move or a merge.
    is_local: bool,
    quorum: RangeQuorum,
    asked: BTreeSet<MemberId>,
    awaited: usize,
    responses: BTreeMap<MemberId, ReadResponse>,
    retry_at: Now,
    deadline: Now,
}

impl ReadResponse {
    /// Orders the responses for a key by how recent their committed state is.
    fn progress(&self) -> (Option<u64>, u64) {
        (
            self.replicas.as_ref().map(|set| set.generation),
            self.applied,
        )
    }
}

impl Eventual {
    pub(super) fn start_read(
        &mut self,
        client: Token,
        query: Query,
        level: ReadLevel,
        bound: Option<usize>,
        ctx: &mut Context,
    ) {
        if matches!(&query, Query::Scan(scan) if scan.start >= scan.end) {
            return ctx.reply(client, Ok(Response::Page(Page::default())));
        }
        let r = match level {
            ReadLevel::Eventual { r } => r as usize,
            ReadLevel::Local => 1,
            ReadLevel::Strong | ReadLevel::Leader => unreachable!("this read goes to the leader"),
        };
        let read = QuorumRead {
            client,
            query,
            bound,
            is_local: level == ReadLevel::Local,
            quorum: RangeQuorum::new(r),
            asked: BTreeSet::new(),
            awaited: 0,
            responses: BTreeMap::new(),
            retry_at: ctx.now + self.config.retry_interval,
            deadline: ctx.now + self.config.request_timeout,
        };
        let id = self.next_id();
        self.send_read(id, read, r, ctx);
    }

    /// Asks up to `count` more replicas: this member first, and then the leader, which is the only
    /// replica that applies a strong write before it is acknowledged.
    fn send_read(&mut self, id: u64, mut read: QuorumRead, count: usize, ctx: &mut Context) {
        let position = Position::of(&read.query);
        // Reads of one replica stay spread over all of them.
        let leader = position
            .route(ctx)
            .and_then(|route| route.leader)
            .filter(|_| count > 1);
        let mut targets = read.quorum.targets(position, ctx);
        targets.retain(|target| ctx.is_alive(*target) && !read.asked.contains(target));
        ctx.rng.shuffle(&mut targets);
        targets.sort_by_key(|target| (*target != ctx.me, Some(*target) != leader));
        targets.truncate(count);
        read.awaited = targets.len();
        for target in targets {
            read.asked.insert(target);
            self.send(
                target,
                Body::Read(ReadRequest {
                    id,
                    query: Some(read.query.clone()),
                    max_response_bytes: read.bound.map(|bytes| bytes as u64),
                }),
            );
        }
        self.reads.insert(id, read);
    }

    pub(super) fn tick_reads(&mut self, ctx: &mut Context) {
        let due: Vec<_> = self
            .reads
            .extract_if(.., |_, read| ctx.now >= read.retry_at.min(read.deadline))
            .collect();
        for (id, mut read) in due {
            if ctx.now >= read.deadline {
                let cause = match read.quorum.size {
                    1 => "too few replicas answered in time; retry".into(),
                    r => format!("too few replicas answered in time for r={r}; retry, or lower r"),
                };
                ctx.reply(read.client, Err(Error::Unavailable(cause)));
                continue;
            }
            read.asked.clear();
            read.retry_at = ctx.now + self.config.retry_interval;
            self.send_read(id, read, usize::MAX, ctx);
        }
    }

    pub(super) fn on_read_response(
        &mut self,
        from: MemberId,
        response: ReadResponse,
        ctx: &mut Context,
    ) {
        let id = response.id;
        let Some(mut read) = self.reads.remove(&id) else {
            return;
        };
        if let Some(bytes) = response.oversized {
            return ctx.reply(read.client, Err(Error::OverBound(bytes as usize)));
        }
        // A delayed response must not replace the data behind a newer replica set.
        if let Some(replicas) = &response.replicas
            && read
                .responses
                .get(&from)
                .is_none_or(|earlier| earlier.progress() <= response.progress())
        {
            read.quorum.record(from, replicas);
            read.responses.insert(from, response);
            if read.is_local || read.quorum.is_reached(self.config.replication_factor) {
                return self.finish_read(read, ctx);
            }
        }
        read.awaited = read.awaited.saturating_sub(1);
        if read.awaited == 0 {
            self.send_read(id, read, usize::MAX, ctx);
        } else {
            self.reads.insert(id, read);
        }
    }

    fn finish_read(&mut self, mut read: QuorumRead, ctx: &mut Context) {
        read.responses
            .retain(|member, _| read.is_local || read.quorum.includes(*member));
        // Other tables have no stamps or tombstones, so the most recent replica alone decides.
        let latest = read.responses.values().map(ReadResponse::progress).max();
        for stale in read
            .responses
            .values_mut()
            .filter(|response| Some(response.progress()) < latest)
        {
            stale
                .page
                .entries
                .retain(|entry| keys::is_mixed(&entry.key));
        }
        let pages: Vec<_> = read
            .responses
            .values()
            .map(|response| &response.page)
            .collect();
        let mut merged = match &read.query {
            Query::Get(_) => page::merge(
                &Scan {
                    max_items: 1,
                    ..Scan::default()
                },
                &pages,
            ),
            Query::Scan(scan) => page::merge(scan, &pages),
        };
        if pages.len() > 1 {
            self.repair_stale_replicas(&read, &merged, ctx);
        }
        let now_ms = ctx.wall_ms();
        let into_item = |entry: Entry| {
            entry
                .record
                .into_item(entry.key)
                .filter(|item| item.expires_at_ms.is_none_or(|at| now_ms < at))
        };
        let response = match read.query {
            Query::Get(_) => {
                let entry = merged.entries.pop().unwrap_or_default();
                Response::Item {
                    context: entry.record.stamp,
                    item: into_item(entry),
                    fence: 0,
                }
            }
            Query::Scan(_) => Response::Page(Page {
                items: merged.entries.into_iter().filter_map(into_item).collect(),
                resume: merged.resume,
            }),
        };
        ctx.reply(read.client, Ok(response));
    }

    /// Read repair. It sends only pending writes, since Raft delivers the committed ones.
    fn repair_stale_replicas(&mut self, read: &QuorumRead, merged: &EntryPage, ctx: &mut Context) {
        let pending: BTreeSet<_> = read
            .responses
            .values()
            .flat_map(|response| &response.pending)
            .collect();
        if pending.is_empty() {
            return;
        }
        for (member, response) in &read.responses {
            let known: BTreeSet<_> = response
                .page
                .entries
                .iter()
                .map(|entry| entry.record.stamp)
                .collect();
            for entry in &merged.entries {
                let stamp = entry.record.stamp;
                if entry.record.version == 0 && pending.contains(&stamp) && !known.contains(&stamp)
                {
                    // What the writer observed is not known here, so this counts as no conflict.
                    let write = PendingWrite {
                        entry: entry.clone(),
                        observed: stamp,
                    };
                    self.stats.read_repairs += u64::from(self.send_repair(*member, write, ctx));
                }
            }
        }
    }

    pub(super) fn on_read(
        &mut self,
        from: MemberId,
        request: ReadRequest,
        ranges: &mut LocalRanges<'_>,
        ctx: &Context,
    ) -> Result<(), StateError> {
        let mut response = ReadResponse {
            id: request.id,
            ..ReadResponse::default()
        };
        if let Some(query) = request.query
            && let Some(range) = ranges.find(Position::of(&query), ctx)?
        {
            response.replicas = Some(range.replicas.clone());
            response.applied = range.applied;
            response.page = match query {
                Query::Get(key) => self.read_key(key, &range)?,
                Query::Scan(scan) => self.read_span(&scan, &range)?,
            };
            let is_pending = |entry: &&Entry| {
                entry.record.version == 0
                    && self
                        .pending
                        .get(&entry.key)
                        .is_some_and(|stored| stored.stamp == entry.record.stamp)
            };
            response.pending = response
                .page
                .entries
                .iter()
                .filter(is_pending)
                .map(|entry| entry.record.stamp)
                .collect();
        }
        let bytes = response
            .page
            .entries
            .iter()
            .map(Entry::bytes)
            .sum::<usize>() as u64;
        if request.max_response_bytes.is_some_and(|max| bytes > max) {
            response = ReadResponse {
                id: request.id,
                oversized: Some(bytes),
                ..ReadResponse::default()
            };
        }
        self.send(from, Body::ReadResponse(response));
        Ok(())
    }

    fn read_key(&self, key: Bytes, range: &LocalRange<'_>) -> Result<EntryPage, StateError> {
        let record = range.record(&key)?;
        let entry = match self.pending.get(&key) {
            Some(pending) if pending.stamp > record.stamp => self.pending.load(&key)?.entry,
            _ => Entry { key, record },
        };
        Ok(EntryPage {
            entries: vec![entry],
            resume: None,
        })
    }

    /// Reads a page of a scan, up to the range's bound.
    fn read_span(&self, scan: &Scan, range: &LocalRange<'_>) -> Result<EntryPage, StateError> {
        let start = (&scan.start).max(&range.descriptor().start);
        let end = (&scan.end).min(&range.descriptor().end);
        let (bound, last) = if scan.reverse {
            (start, &scan.start)
        } else {
            (end, &scan.end)
        };
        let mut committed = PageBuilder::new(scan, (bound != last).then(|| bound.clone()));
        range
            .view
            .records(start, end, scan.reverse, &mut |key, record| {
                committed.push(Entry {
                    key: Bytes::copy_from_slice(key),
                    record,
                })
            })?;

        let mut pending = PageBuilder::new(scan, None);
        let mut writes = self.pending.unfolded(start, end);
        while let Some((key, write)) = if scan.reverse {
            writes.next_back()
        } else {
            writes.next()
        } {
            if !range.is_folded(key, write.stamp)? && !pending.push(self.pending.load(key)?.entry) {
                break;
            }
        }
        Ok(page::merge(scan, &[&committed.finish(), &pending.finish()]))
    }
}
