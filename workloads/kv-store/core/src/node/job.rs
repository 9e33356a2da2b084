//! A range request while the executor serves it.

use bytes::Bytes;
use quorate_multi_raft_core::{GroupId, read_state};
use quorate_raft::{MemberId, Now};
use quorate_store::StateError;

use super::latches::Latches;
use crate::api::LatchId;
use crate::context::io::Effect;
use crate::context::message::{Failure, Message, RangeRequest, RangeResponse};
use crate::context::{Context, Token};
use crate::range::{Descriptor, Op, Outcome, Prepare, RangeView, Response};

pub(super) struct Job {
    pub from: MemberId,
    pub message: RangeRequest,
    pub group: GroupId,
    pub bytes: usize,
    pub arrived: Now,
    pub deadline: Now,
    pub stage: Stage,
}

pub(super) enum Stage {
    Latching,
    /// Pending eventual writes are being folded.
    Collecting,
    /// In Raft, or about to be. Only Raft's reply ends this stage.
    Running,
    /// Waits for the intent on this key.
    Blocked(Bytes),
}

impl Job {
    /// The latch that the request takes.
    pub fn latch(&self) -> Option<(&Bytes, LatchId)> {
        match &self.message.request.op {
            Some(Op::Get(get)) => get.keys.first().zip(get.latch),
            Some(Op::Latch(latch)) => latch.keys.first().zip(Some(latch.owner)),
            _ => None,
        }
    }

    /// A key of a waiting prepare request whose latch it has lost. That wait could deadlock.
    pub fn lost_latch(&self, latches: &Latches, ctx: &Context) -> Option<Bytes> {
        if matches!(self.stage, Stage::Running) {
            return None;
        }
        self.message
            .find_latched(ctx, |key, owner| latches.owner(key) != Some(owner))
    }

    /// The key that counts for splits by load, if this is a client's request.
    pub fn load_key(&self) -> Option<&Bytes> {
        match self.message.request.op.as_ref()? {
            Op::Get(get) => get.keys.first(),
            Op::Scan(read) if !read.scan.reverse => Some(&read.scan.start),
            Op::Write(batch) | Op::Prepare(Prepare { batch, .. }) => {
                Some(&batch.operations.first()?.key)
            }
            _ => None,
        }
    }

    /// Why the job should stop waiting, if it should.
    pub fn wait_failure(&self, ctx: &Context) -> Option<Failure> {
        match self.stage {
            Stage::Running => None,
            _ if self.message.local_range(ctx).is_none() => Some(Failure::NotLeader),
            // A latch that went to a dead member would delay every later waiter by its timeout.
            Stage::Latching if !ctx.is_alive(self.from) => Some(Failure::NotLeader),
            _ if ctx.now < self.deadline => None,
            Stage::Collecting => Some(Failure::NotLeader),
            Stage::Latching | Stage::Blocked(_) => Some(Failure::Contended),
        }
    }

    /// Whether an earlier attempt has locked the keys. Their pending writes then cannot be folded
    /// before this transaction ends.
    pub fn waits_for_own_intent(&self, ctx: &Context) -> Result<bool, StateError> {
        let request = &self.message.request;
        if let (Stage::Collecting, Some(Op::Prepare(prepare))) = (&self.stage, &request.op)
            && self.message.attempt > 1
            && let Some(state) = read_state(&*ctx.state, self.group)?
            && let Some(range) = RangeView::open(&*state, self.group)?
            && let Some(intent) = range.intent(request.key())?
        {
            return Ok(intent.transaction == prepare.transaction);
        }
        Ok(false)
    }

    /// Releases the latches that are no longer needed, and responds.
    pub fn finish(
        self,
        token: Token,
        result: Result<Response, Failure>,
        latches: &mut Latches,
        ctx: &mut Context,
    ) {
        if let Some((key, owner)) = self.latch().filter(|_| result.is_err()) {
            latches.cancel(key, owner, token, ctx.now);
        }
        if let Some(Op::Write(batch) | Op::Prepare(Prepare { batch, .. })) =
            &self.message.request.op
            && let Some(owner) = batch.latch
        {
            // The keys that a later prepare request will lock keep their latches.
            let count = match result.as_ref().map(|response| &response.outcome) {
                Ok(Some(Outcome::SpansRanges(()))) => 0,
                Ok(Some(Outcome::Prepared(prepared))) => prepared.count as usize,
                // The router retries it, or else the coordinator releases the latches.
                Err(_) if matches!(self.message.request.op, Some(Op::Prepare(_))) => 0,
                _ => batch.operations.len(),
            };
            for operation in batch.operations.iter().take(count) {
                latches.release(&operation.key, owner, ctx.now);
            }
        }
        respond(self.from, &self.message, result, ctx);
        if !self.message.trace.is_empty() {
            ctx.emit(Effect::Span {
                parent: self.message.trace,
                elapsed: ctx.now - self.arrived,
            });
        }
    }
}

impl RangeRequest {
    /// The first local key of a prepare request that matches, given the owner of its latches.
    pub(super) fn find_latched(
        &self,
        ctx: &Context,
        matches: impl Fn(&Bytes, LatchId) -> bool,
    ) -> Option<Bytes> {
        let Some(Op::Prepare(Prepare { batch, .. })) = &self.request.op else {
            return None;
        };
        let owner = batch.latch?;
        let range = self.local_range(ctx)?;
        let keys = batch.operations.iter().map(|op| &op.key);
        keys.take_while(|key| range.contains(key))
            .find(|key| matches(key, owner))
            .cloned()
    }

    /// The local range that may serve this request.
    pub(super) fn local_range<'a>(&self, ctx: &'a Context) -> Option<&'a Descriptor> {
        let replica = ctx
            .replicas
            .get(&ctx.routes.nearest(&self.request)?.descriptor.id)?;
        let may_serve =
            self.request.op.is_some() && (self.allow_follower || replica.leader == Some(ctx.me));
        replica
            .descriptor
            .as_ref()
            .filter(|range| may_serve && self.request.is_for(range))
    }
}

pub(super) fn respond(
    to: MemberId,
    request: &RangeRequest,
    result: Result<Response, Failure>,
    ctx: &mut Context,
) {
    let mut response = RangeResponse {
        call: request.call,
        attempt: request.attempt,
        ..RangeResponse::default()
    };
    match result {
        Ok(result) => response.response = Some(result),
        Err(failure) => {
            response.set_failure(failure);
            response.redirect = ctx
                .routes
                .nearest(&request.request)
                .map(|route| Box::new(route.into()));
        }
    }
    ctx.send(to, Message::Response(response));
}
