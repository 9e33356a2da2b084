//! Leaderless reads and writes on top of Raft ranges.
//!
//! A replica stores an eventual write as *pending*, outside the range's log. The range's leader
//! later *folds* it into the log, where it applies if its stamp is above the committed one.
//!
//! Invariants:
//!
//! - A replica confirms a write only after it has synced that write, or a later one of the key.
//! - It deletes a pending write only after it has flushed a committed stamp that is at least as
//!   high, or after all replicas of a range that it no longer holds have confirmed the write.
//! - A range loses a voter, is merged or purges tombstones only after a *drain*: every voter has
//!   durably applied the current state, and the leader has folded that voter's pending writes.

mod anti_entropy;
mod collect;
mod config;
mod drain;
mod fold;
mod local_range;
pub(crate) mod message;
mod page;
mod pending;
mod quorum;
mod read;
mod replicate;
mod stats;
mod sync;
#[cfg(test)]
mod tests;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_multi_raft_core::GroupId;
use quorate_raft::{MemberId, Now};
use quorate_replication::{HintQueue, HybridClock};
use quorate_store::{StateError, StateStore};

pub use self::config::EventualConfig;
use self::local_range::LocalRanges;
pub use self::message::Message;
use self::message::{Body, Envelope};
use self::pending::PendingStore;
pub use self::stats::EventualStats;
use crate::api::{Error, EventualWrite, ReadLevel, Request};
use crate::context::{Context, Token};

/// One member's part in eventual requests: their coordinator, and a replica of pending writes.
pub struct Eventual {
    config: EventualConfig,
    clock: HybridClock,
    pending: PendingStore,
    /// Starts at a random value, so that responses to an earlier process match no request.
    last_id: u64,
    /// New writes. They get their stamps together, from one view of the state.
    unstamped: Vec<(Token, EventualWrite)>,
    writes: BTreeMap<u64, write::QuorumWrite>,
    reads: BTreeMap<u64, read::QuorumRead>,
    collections: BTreeMap<u64, collect::Collection>,
    drains: BTreeMap<GroupId, drain::Drain>,
    proposals: BTreeMap<Token, fold::Proposal>,
    hints: BTreeMap<MemberId, HintQueue>,
    outbox: BTreeMap<MemberId, Vec<Body>>,
    syncs: sync::Syncs,
    sweep_cursor: bytes::Bytes,
    next_sweep: Now,
    purge_cursor: GroupId,
    stats: EventualStats,
}

impl Eventual {
    /// Recovers the pending writes in `store`. `seed` must differ between processes.
    pub fn open(
        config: EventualConfig,
        store: Arc<dyn StateStore>,
        seed: u64,
    ) -> Result<Self, StateError> {
        Ok(Self {
            config,
            clock: HybridClock::default(),
            pending: PendingStore::open(store)?,
            last_id: fastrand::Rng::with_seed(seed).u64(..1 << 63),
            unstamped: Vec::new(),
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            collections: BTreeMap::new(),
            drains: BTreeMap::new(),
            proposals: BTreeMap::new(),
            hints: BTreeMap::new(),
            outbox: BTreeMap::new(),
            syncs: sync::Syncs::default(),
            sweep_cursor: crate::keys::MIN,
            next_sweep: Now::ZERO,
            purge_cursor: 0,
            stats: EventualStats::default(),
        })
    }

    /// Starts a validated eventual write, or a read at the eventual or local level.
    pub fn on_request(
        &mut self,
        token: Token,
        request: Request,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let (request, bound) = request.into_bounded();
        let context = request.validate_context(ctx.wall_ms());
        if let Err(error) = self.check_quorum_size(&request).and(context) {
            ctx.reply(token, Err(error));
            return Ok(());
        }
        match request {
            Request::EventualWrite(write) => self.unstamped.push((token, write)),
            Request::Get { key, level } => {
                self.start_read(token, message::Query::Get(key), level, bound, ctx)
            }
            Request::Scan(scan, level) => {
                self.start_read(token, message::Query::Scan(scan), level, bound, ctx)
            }
            _ => unreachable!("strong requests go to the transaction coordinator"),
        }
        Ok(())
    }

    fn check_quorum_size(&self, request: &Request) -> Result<(), Error> {
        let (name, size) = match request {
            Request::EventualWrite(write) => ("w", write.w),
            Request::Get {
                level: ReadLevel::Eventual { r },
                ..
            }
            | Request::Scan(_, ReadLevel::Eventual { r }) => ("r", *r),
            _ => return Ok(()),
        };
        let replicas = self.config.replication_factor;
        if !(1..=replicas).contains(&(size as usize)) {
            return Err(Error::Invalid(format!(
                "{name} must be between 1 and the replication factor, {replicas}"
            )));
        }
        Ok(())
    }

    /// Handles a peer's message.
    pub fn on_message(
        &mut self,
        from: MemberId,
        message: Message,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let view = ctx.state.view()?;
        let ranges = &mut LocalRanges::new(&*view);
        let mut bodies = message
            .envelopes
            .into_iter()
            .filter_map(|envelope| envelope.body);
        bodies.try_for_each(|body| self.dispatch(from, body, ranges, ctx))
    }

    fn dispatch(
        &mut self,
        from: MemberId,
        body: Body,
        ranges: &mut LocalRanges<'_>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        match body {
            Body::Replicate(batch) => self.on_replicate(from, batch, ranges, ctx),
            Body::ReplicateResponse(response) => self.on_replicate_response(from, response, ctx),
            Body::Read(request) => self.on_read(from, request, ranges, ctx),
            Body::ReadResponse(response) => {
                self.on_read_response(from, response, ctx);
                Ok(())
            }
            Body::Collect(request) => self.on_collect(from, request, ranges),
            Body::CollectResponse(response) => {
                self.on_collect_response(from, response, ranges, ctx)
            }
            Body::Tree(request) => {
                self.on_tree_request(from, request);
                Ok(())
            }
            Body::TreeResponse(response) => self.on_tree_response(from, &response, ctx),
        }
    }

    /// Runs retries, timeouts and background work.
    pub fn tick(&mut self, ctx: &mut Context) -> Result<(), StateError> {
        let view = ctx.state.view()?;
        let ranges = &mut LocalRanges::new(&*view);
        self.tick_hints(ctx);
        self.tick_writes(ctx);
        self.tick_reads(ctx);
        self.tick_collections(ranges, ctx)?;
        self.expire_drains(ctx);
        if ctx.now >= self.next_sweep {
            self.next_sweep = ctx.now + self.config.fold_interval;
            self.sweep(ranges, ctx)?;
            self.purge_next_range(ranges, ctx)?;
        }
        Ok(())
    }

    /// Sends the messages and starts the syncs that the calls since the last flush have queued.
    pub fn flush(&mut self, ctx: &mut Context) -> Result<(), StateError> {
        self.send_hints(ctx);
        if !self.unstamped.is_empty() || self.outbox.contains_key(&ctx.me) {
            let view = ctx.state.view()?;
            let ranges = &mut LocalRanges::new(&*view);
            self.stamp_writes(ranges, ctx)?;
            self.send_hints(ctx);
            while let Some(bodies) = self.outbox.remove(&ctx.me) {
                for body in bodies {
                    self.dispatch(ctx.me, body, ranges, ctx)?;
                }
                self.send_hints(ctx);
            }
        }
        for (to, bodies) in std::mem::take(&mut self.outbox) {
            let (mut message, mut bytes) = (Message::default(), 0);
            for body in bodies {
                if bytes >= self.config.batch_bytes {
                    ctx.send(to, std::mem::take(&mut message));
                    bytes = 0;
                }
                bytes += body.encoded_len();
                message.envelopes.push(Envelope { body: Some(body) });
            }
            ctx.send(to, message);
        }
        self.start_syncs(ctx);
        Ok(())
    }

    fn send(&mut self, to: MemberId, body: Body) {
        self.outbox.entry(to).or_default().push(body);
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}
