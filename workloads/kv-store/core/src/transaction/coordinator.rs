//! Turns clients' strong requests into requests to ranges.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;
use quorate_store::StateError;

use super::config::Config;
use super::maintenance::{Job, Maintenance};
use super::paged_scan::PagedScan;
use super::parallel_get::ParallelGet;
use super::resolver::Resolution;
use super::two_phase_commit::Transaction;
use crate::api::{Error, Page, ReadLevel, Request, Response};
use crate::node::{Context, Token};
use crate::range::{self, Get, Op, Outcome, Unlatch};

/// A member's coordinator. It also maintains the ranges that the member leads.
#[derive(Debug)]
pub struct Coordinator {
    config: Config,
    last_token: Token,
    calls: BTreeMap<Token, Caller>,
    /// The transactions that are reading, with their clients.
    reads: BTreeMap<Token, (Token, Transaction, ParallelGet)>,
    resolutions: BTreeMap<Token, Resolution>,
    maintenance: Maintenance,
}

/// What waits for a range's response. The first three have the client's token.
#[derive(Debug)]
enum Caller {
    Get(Token),
    Scan(Token, PagedScan),
    Transaction(Token, Transaction),
    Read(Token, Vec<Bytes>),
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
            reads: BTreeMap::new(),
            resolutions: BTreeMap::new(),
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
        match request {
            Request::Get { key, level } => {
                let get = Get {
                    keys: vec![key],
                    allow_stale: level == ReadLevel::Leader,
                    ..Get::default()
                };
                self.call(Op::Get(get), Caller::Get(client), ctx);
            }
            Request::GetForUpdate { key, latch } => {
                let get = Get {
                    keys: vec![key],
                    latch: Some(latch),
                    ..Get::default()
                };
                self.call(Op::Get(get), Caller::Get(client), ctx);
            }
            Request::Unlatch { keys, latch } => {
                for key in keys {
                    self.call(Op::Unlatch(Unlatch { key, latch }), Caller::Unlatch, ctx);
                }
                ctx.reply(client, Ok(Response::Done));
            }
            Request::Scan(scan, _) if scan.start >= scan.end => {
                ctx.reply(client, Ok(Response::Page(Page::default())))
            }
            Request::Scan(scan, level) => {
                let scan = PagedScan::new(scan, level == ReadLevel::Leader, deadline);
                self.call(scan.request(), Caller::Scan(client, scan), ctx);
            }
            Request::GetMany(keys) => {
                self.advance(client, Transaction::read(keys, deadline, ctx), ctx)
            }
            Request::Batch(batch) => {
                let deadline = deadline + self.config.request_timeout * batch.extra_timeouts();
                self.advance(client, Transaction::write(batch, deadline, ctx), ctx)
            }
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
            (Caller::Get(client), Ok(Outcome::Entries(mut found))) => {
                let entry = found.entries.pop().expect("the range holds the key");
                ctx.reply(
                    client,
                    Ok(Response::Item {
                        context: entry.record.stamp,
                        item: entry.into_item(),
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
            (Caller::Get(client) | Caller::Scan(client, _), result) => {
                ctx.reply(client, result.and_then(|outcome| Err(outcome.into_error())));
            }
            (Caller::Transaction(client, transaction), result) => {
                self.on_step(client, transaction, result, ctx)
            }
            (Caller::Read(id, keys), result) => {
                // The read is gone if another of its requests has failed.
                if let Some((client, transaction, mut read)) = self.reads.remove(&id) {
                    match read.on_result(keys, result).transpose() {
                        Some(result) => self.on_step(client, transaction, result, ctx),
                        None => self.continue_read(id, client, transaction, read, ctx),
                    }
                }
            }
            (Caller::Resolution(id, request), result) => {
                let mut resolution = self
                    .resolutions
                    .remove(&id)
                    .expect("it has a request in flight");
                resolution.in_flight -= 1;
                // Recovery repeats a step that failed.
                let next = result.map_or(Vec::new(), |outcome| {
                    resolution.on_outcome(request, outcome, ctx)
                });
                self.continue_resolution(id, resolution, next, ctx);
            }
            (Caller::Maintenance(group), _) => self.maintenance.on_done(group),
            (Caller::Unlatch, _) => {}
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

    /// Runs the maintenance that is due.
    pub fn tick(&mut self, ctx: &mut Context) -> Result<(), StateError> {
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

    fn on_step(
        &mut self,
        client: Token,
        mut transaction: Transaction,
        result: Result<Outcome, Error>,
        ctx: &mut Context,
    ) {
        let step = transaction.on_result(result, ctx);
        if let Some(resolution) = step.resolution {
            self.resolve(resolution, ctx);
        }
        if let Some(result) = step.result {
            for op in transaction.unlatch_requests() {
                self.call(op, Caller::Unlatch, ctx);
            }
            ctx.reply(client, result);
        } else {
            self.advance(client, transaction, ctx);
        }
    }

    fn advance(&mut self, client: Token, transaction: Transaction, ctx: &mut Context) {
        match transaction.request(ctx) {
            Op::Get(get) if transaction.spans_ranges() => {
                self.last_token += 1;
                self.continue_read(
                    self.last_token,
                    client,
                    transaction,
                    ParallelGet::new(get),
                    ctx,
                );
            }
            op => self.call(op, Caller::Transaction(client, transaction), ctx),
        }
    }

    fn continue_read(
        &mut self,
        id: Token,
        client: Token,
        transaction: Transaction,
        mut read: ParallelGet,
        ctx: &mut Context,
    ) {
        while let Some(get) = read.next_request(ctx) {
            let caller = Caller::Read(id, get.keys.clone());
            self.call(Op::Get(get), caller, ctx);
        }
        self.reads.insert(id, (client, transaction, read));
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
