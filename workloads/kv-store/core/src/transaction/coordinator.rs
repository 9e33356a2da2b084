//! Turns clients' strong requests into requests to ranges.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;
use quorate_raft::Now;
use quorate_store::StateError;

use super::config::Config;
use super::fan_out::Span;
use super::maintenance::{Job, Maintenance};
use super::paged_scan::PagedScan;
use super::resolver::Resolution;
use super::two_phase_commit::{Goal, Transaction};
use crate::api::{Error, LatchId, MAX_BATCH_BYTES, Page, ReadLevel, Request, Response};
use crate::context::{Context, Token};
use crate::range::{self, Get, Op, Outcome, Unlatch};

/// How many request timeouts a client may take until its next request. A write reads its items
/// and its idempotency token while it holds their latches.
const LEASE_TIMEOUTS: u32 = 3;

/// A member's coordinator. It also maintains the ranges that the member leads.
#[derive(Debug)]
pub struct Coordinator {
    config: Config,
    last_token: Token,
    calls: BTreeMap<Token, Caller>,
    /// The transactions without a result, with their clients.
    transactions: BTreeMap<Token, (Token, Transaction)>,
    resolutions: BTreeMap<Token, Resolution>,
    /// The latch owners and backups that run between a client's requests, and until when.
    leases: BTreeMap<u64, Now>,
    /// What was running at the previous tick.
    was_running: BTreeSet<u64>,
    maintenance: Maintenance,
}

/// What waits for a range's response. The first three have the client's token.
#[derive(Debug)]
enum Caller {
    Get(Token, Option<LatchId>),
    Scan(Token, PagedScan),
    /// With the end of the keys to fence.
    Fence(Token, Bytes),
    Transaction(Token, Span),
    Resolution(Token, Op),
    Maintenance(GroupId),
    Unlatch,
}

impl Coordinator {
    /// A coordinator without requests.
    pub fn new(config: Config) -> Self {
        assert!(!config.maintenance_interval.is_zero());
        Self {
            config,
            last_token: 0,
            calls: BTreeMap::new(),
            transactions: BTreeMap::new(),
            resolutions: BTreeMap::new(),
            leases: BTreeMap::new(),
            was_running: BTreeSet::new(),
            maintenance: Maintenance::new(config),
        }
    }

    /// Starts a validated request other than an eventual write. It gets exactly one reply.
    pub fn on_request(
        &mut self,
        client: Token,
        request: Request,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        if let Err(error) = request.validate_context(ctx.wall_ms()) {
            ctx.reply(client, Err(error));
            return Ok(());
        }
        let deadline = ctx.now + self.config.request_timeout;
        let (request, bound) = request.into_bounded();
        match request {
            Request::Get { key, level } => {
                let get = Get {
                    keys: vec![key],
                    allow_stale: level == ReadLevel::Leader,
                    max_response_bytes: bound.map(|bytes| bytes as u64),
                    ..Get::default()
                };
                self.call(Op::Get(get), Caller::Get(client, None), ctx);
            }
            Request::GetForUpdate { key, latch } => {
                let get = Get {
                    keys: vec![key],
                    latch: Some(latch),
                    max_response_bytes: bound.map(|bytes| bytes as u64),
                    ..Get::default()
                };
                self.renew_lease(latch, ctx);
                self.call(Op::Get(get), Caller::Get(client, Some(latch)), ctx);
            }
            Request::Latch { keys, latch } => {
                let batch = Transaction::batch_of(keys, Some(latch));
                self.begin(
                    client,
                    Transaction::new(Goal::Latch, batch, deadline, ctx),
                    ctx,
                )
            }
            Request::Unlatch { keys, latch } => {
                self.leases.remove(&latch);
                for key in keys {
                    self.call(Op::Unlatch(Unlatch { key, latch }), Caller::Unlatch, ctx);
                }
                ctx.reply(client, Ok(Response::Done));
            }
            Request::Scan(scan, _) if scan.start >= scan.end => {
                ctx.reply(client, Ok(Response::Page(Page::default())))
            }
            Request::Scan(scan, level) => {
                let scan = PagedScan::new(scan, level == ReadLevel::Leader, bound, deadline);
                self.call(scan.request(), Caller::Scan(client, scan), ctx);
            }
            Request::GetMany(keys) => {
                let max_bytes = bound.map_or(MAX_BATCH_BYTES, |it| it.min(MAX_BATCH_BYTES));
                let batch = Transaction::batch_of(keys, None);
                let read = Transaction::new(Goal::Read { max_bytes }, batch, deadline, ctx);
                self.begin(client, read, ctx)
            }
            Request::Batch(batch) => {
                let deadline = deadline + self.config.request_timeout * batch.extra_timeouts();
                if let Some(latch) = batch.latch {
                    self.leases.remove(&latch);
                }
                self.begin(
                    client,
                    Transaction::new(Goal::Write, batch, deadline, ctx),
                    ctx,
                )
            }
            Request::Fence(keys) => {
                self.call(Op::Fence(keys.start), Caller::Fence(client, keys.end), ctx)
            }
            Request::Bounded { .. } => unreachable!("a valid request has at most one bound"),
            Request::EventualWrite(_) => {
                unreachable!("the node coordinates eventual writes elsewhere")
            }
        }
        Ok(())
    }

    /// Handles the result of a [`Context::call`].
    pub fn on_call_result(
        &mut self,
        token: Token,
        result: Result<range::Response, Error>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let result = result.and_then(range::Response::into_outcome);
        match (
            self.calls.remove(&token).expect("a call has one result"),
            result,
        ) {
            (Caller::Get(client, _), Ok(Outcome::Entries(mut found))) => {
                let entry = found.entries.pop().expect("the range holds the key");
                ctx.reply(
                    client,
                    Ok(Response::Item {
                        context: entry.record.stamp,
                        item: entry.into_item(),
                        fence: found.fence,
                    }),
                );
            }
            (Caller::Scan(client, mut scan), Ok(Outcome::Entries(found))) => {
                if scan.extend(found, ctx.now) {
                    ctx.reply(client, Ok(Response::Page(scan.page)));
                } else {
                    self.call(scan.request(), Caller::Scan(client, scan), ctx);
                }
            }
            (Caller::Fence(client, end), Ok(Outcome::Fenced(reached))) => {
                if reached < end {
                    self.call(Op::Fence(reached), Caller::Fence(client, end), ctx);
                } else {
                    ctx.reply(client, Ok(Response::Done));
                }
            }
            (Caller::Get(client, Some(latch)), Err(error)) => {
                self.leases.remove(&latch);
                ctx.reply(client, Err(error));
            }
            (
                Caller::Get(client, _) | Caller::Scan(client, _) | Caller::Fence(client, _),
                result,
            ) => {
                ctx.reply(client, result.and_then(|outcome| Err(outcome.into_error())));
            }
            (Caller::Transaction(id, span), result) => self.on_step(id, span, result, ctx),
            (Caller::Resolution(id, request), result) => {
                let mut resolution = self
                    .resolutions
                    .remove(&id)
                    .expect("it has a request in flight");
                resolution.in_flight -= 1;
                let next = match result {
                    Ok(outcome) => resolution.on_outcome(request, outcome, ctx),
                    // Recovery repeats the step.
                    Err(error) => {
                        ctx.report("resolving a transaction", error);
                        Vec::new()
                    }
                };
                self.continue_resolution(id, resolution, next, ctx);
            }
            (Caller::Maintenance(group), result) => {
                self.maintenance.on_done(group);
                if let Err(error) = result {
                    ctx.report("deleting expired data", error);
                }
            }
            (Caller::Unlatch, Err(error)) => ctx.report("releasing a latch", error),
            (Caller::Unlatch, Ok(_)) => {}
        }
        Ok(())
    }

    /// Notes that a local replica's leader or descriptor has changed.
    pub fn on_replica_changed(
        &mut self,
        group: GroupId,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        self.on_applied(group, ctx)
    }

    /// Notes that a range has applied a command that this member proposed.
    pub fn on_applied(&mut self, group: GroupId, ctx: &mut Context) -> Result<(), StateError> {
        self.maintenance.on_changed(group, ctx.now);
        Ok(())
    }

    /// Notes that this member still runs the backup that a request belongs to.
    pub fn on_backup_request(&mut self, request: &range::Request, ctx: &Context) {
        if let Some(Op::BeginBackup(at) | Op::Export(at)) = &request.op {
            self.renew_lease(at.epoch, ctx);
        }
    }

    /// Lists what this member runs, and starts the maintenance that is due.
    pub fn tick(&mut self, ctx: &mut Context) -> Result<(), StateError> {
        self.leases.retain(|_, until| ctx.now < *until);
        let transactions = self.transactions.values().flat_map(|it| it.1.owners());
        let running: BTreeSet<_> = transactions
            .chain(self.resolutions.values().filter_map(Resolution::owner))
            .chain(self.leases.keys().copied())
            .collect();
        // Most transactions end within a tick, and need no room in the heartbeats.
        ctx.running = running.intersection(&self.was_running).copied().collect();
        self.was_running = running;
        for job in self.maintenance.tick(ctx)? {
            match job {
                Job::Write(group, op) => self.call(op, Caller::Maintenance(group), ctx),
                Job::Recover(resolution) => self.resolve(resolution, ctx),
            }
        }
        Ok(())
    }

    /// Whether no request is in flight. A member that stops earlier leaves intents to recovery.
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }

    fn renew_lease(&mut self, id: u64, ctx: &Context) {
        let until = ctx.now + self.config.request_timeout * LEASE_TIMEOUTS;
        self.leases.insert(id, until);
    }

    fn begin(&mut self, client: Token, transaction: Transaction, ctx: &mut Context) {
        self.last_token += 1;
        self.advance(self.last_token, client, transaction, ctx);
    }

    fn on_step(
        &mut self,
        id: Token,
        span: Span,
        result: Result<Outcome, Error>,
        ctx: &mut Context,
    ) {
        // A read is gone if another of its requests has failed.
        let Some((client, mut transaction)) = self.transactions.remove(&id) else {
            return;
        };
        let step = transaction.on_result(span, result, ctx);
        if let Some(resolution) = step.resolution {
            self.resolve(resolution, ctx);
        }
        let Some(result) = step.result else {
            return self.advance(id, client, transaction, ctx);
        };
        if result.is_err() {
            for op in transaction.unlatch_requests() {
                self.call(op, Caller::Unlatch, ctx);
            }
        } else if let Some(latch) = transaction.kept_latch() {
            self.renew_lease(latch, ctx);
        }
        ctx.reply(client, result);
    }

    fn advance(
        &mut self,
        id: Token,
        client: Token,
        mut transaction: Transaction,
        ctx: &mut Context,
    ) {
        while let Some((span, op)) = transaction.next_request(&self.config, ctx) {
            self.call(op, Caller::Transaction(id, span), ctx);
        }
        self.transactions.insert(id, (client, transaction));
    }

    fn resolve(&mut self, mut resolution: Resolution, ctx: &mut Context) {
        self.last_token += 1;
        let requests = resolution.begin(ctx);
        self.continue_resolution(self.last_token, resolution, requests, ctx);
    }

    fn continue_resolution(
        &mut self,
        id: Token,
        mut resolution: Resolution,
        requests: Vec<Op>,
        ctx: &mut Context,
    ) {
        resolution.in_flight += requests.len();
        for op in requests {
            self.call(op.clone(), Caller::Resolution(id, op), ctx);
        }
        if resolution.in_flight > 0 {
            self.resolutions.insert(id, resolution);
        }
    }

    fn call(&mut self, op: Op, caller: Caller, ctx: &mut Context) {
        self.last_token += 1;
        self.calls.insert(self.last_token, caller);
        ctx.call(self.last_token, op.into());
    }
}
