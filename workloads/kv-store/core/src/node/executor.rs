//! Serves range requests on this member's replicas.
//!
//! A request waits for its latch, has the pending eventual writes to its keys folded, and then
//! joins its range's next Raft command or ReadIndex round. If it meets an intent, it queues for
//! that key in order of arrival.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_multi_raft_core::{self as raft, GroupId, Refused, Reply, read_state, undecodable};
use quorate_raft::MemberId;
use quorate_store::StateError;

use super::config::Config;
use super::job::{Job, Stage, respond};
use super::latches::Latches;
use crate::context::message::{Failure, RangeRequest};
use crate::context::{Action, Context, Token};
use crate::planted::planted;
use crate::range::{Command, LatchMode, Op, Outcome, RangeView, Response, Responses};

pub(super) struct Executor {
    max_jobs: usize,
    max_bytes: usize,
    command_bytes: usize,
    export_page_items: u32,
    last_token: Token,
    jobs: BTreeMap<Token, Job>,
    bytes: usize,
    /// The jobs by sender and call, so that a retry keeps its place in the queues.
    by_call: BTreeMap<(MemberId, u64), Token>,
    latches: Latches,
    /// The jobs that wait for the intent on a key.
    blocked: BTreeMap<GroupId, BTreeMap<Bytes, BTreeSet<Token>>>,
    /// The jobs for the next flush.
    ready: BTreeMap<(GroupId, Access), Vec<Token>>,
    /// The jobs of each pending Raft request.
    submitted: BTreeMap<Token, (GroupId, Vec<Token>)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    StaleRead,
    Read,
    Write,
}

impl Executor {
    pub fn new(config: &Config) -> Self {
        Self {
            max_jobs: config.max_queued_requests,
            max_bytes: config.max_queued_bytes,
            command_bytes: config.command_bytes,
            export_page_items: config.export_page_items,
            last_token: 0,
            jobs: BTreeMap::new(),
            bytes: 0,
            by_call: BTreeMap::new(),
            latches: Latches::new(config.latch_timeout),
            blocked: BTreeMap::new(),
            ready: BTreeMap::new(),
            submitted: BTreeMap::new(),
        }
    }

    pub fn queued_requests(&self) -> usize {
        self.jobs.len()
    }

    pub fn on_request(&mut self, from: MemberId, message: RangeRequest, ctx: &mut Context) {
        if let Some(job) = self
            .by_call
            .get(&(from, message.call))
            .and_then(|token| self.jobs.get_mut(token))
        {
            // The job answers the later attempt, so the earlier one has no effect of its own.
            let earlier = RangeRequest {
                attempt: message.attempt.min(job.message.attempt),
                ..message
            };
            job.message.attempt = message.attempt.max(job.message.attempt);
            return respond(from, &earlier, Err(Failure::Contended), ctx);
        }
        let Some(range) = message.local_range(ctx) else {
            return respond(from, &message, Err(Failure::NotLeader), ctx);
        };
        let group = range.id;
        let request = &message.request;
        let immediate = match &request.op {
            Some(Op::Unlatch(unlatch)) => {
                self.latches.release(&unlatch.key, unlatch.latch, ctx.now);
                Some(Outcome::Done(()))
            }
            Some(Op::Latch(latch)) if latch.mode() != LatchMode::Wait => {
                Some(self.latches.apply(latch, range, ctx.now))
            }
            // The latch's new owner would wait for this intent, while this transaction may wait
            // for one of the new owner's.
            _ => message
                .find_latched(ctx, |key, owner| {
                    self.latches.owner(key).is_some_and(|it| it != owner)
                })
                .map(Outcome::Locked),
        };
        if let Some(outcome) = immediate {
            return respond(from, &message, Ok(outcome.into()), ctx);
        }
        // The queue may be full of requests that wait for the intents which this one removes.
        let is_exempt = request.unlocks() || matches!(request.op, Some(Op::Status(_)));
        if (self.jobs.len() >= self.max_jobs || self.bytes >= self.max_bytes) && !is_exempt {
            return respond(from, &message, Err(Failure::Busy), ctx);
        }
        let job = Job {
            from,
            group,
            bytes: request.encoded_len(),
            arrived: ctx.now,
            deadline: ctx.now + Duration::from_millis(message.timeout_ms),
            stage: Stage::Latching,
            message,
        };
        if let Some(key) = job.load_key().filter(|_| ctx.is_leader(group)) {
            ctx.actions
                .push_back(Action::RecordLoad(group, key.clone()));
        }
        let token = self.next_token();
        let may_start = job
            .latch()
            .is_none_or(|(key, owner)| self.latches.acquire(key, owner, token, ctx.now));
        self.bytes += job.bytes;
        self.by_call.insert((from, job.message.call), token);
        self.jobs.insert(token, job);
        if may_start {
            self.collect(token, ctx);
        }
    }

    fn collect(&mut self, token: Token, ctx: &mut Context) {
        let Some(job) = self.jobs.get_mut(&token) else {
            return;
        };
        let Some(range) = job.message.local_range(ctx) else {
            return self.finish(token, Err(Failure::NotLeader), ctx);
        };
        if matches!(job.message.request.op, Some(Op::Latch(_))) {
            return self.finish(token, Ok(Outcome::Count(1).into()), ctx);
        }
        (job.group, job.stage) = (range.id, Stage::Collecting);
        let spans = job.message.request.mixed_spans(range);
        if spans.is_empty() {
            return self.on_collected(token, true, ctx);
        }
        ctx.actions
            .push_back(Action::Collect(token, job.group, spans));
    }

    pub fn on_collected(&mut self, token: Token, is_folded: bool, ctx: &mut Context) {
        let Some(job) = self
            .jobs
            .get(&token)
            .filter(|job| matches!(job.stage, Stage::Collecting))
        else {
            return;
        };
        if !is_folded {
            return self.finish(token, Err(Failure::NotLeader), ctx);
        }
        // A new transaction must not overtake the waiters. A retry may own the intent itself.
        if let Some(Op::Prepare(prepare)) = &job.message.request.op
            && job.message.attempt == 1
            && let Some(blocked) = self.blocked.get(&job.group)
            && let Some(operation) = prepare
                .batch
                .operations
                .iter()
                .find(|it| blocked.contains_key(&it.key))
        {
            return self.block(token, operation.key.clone());
        }
        self.enqueue(token);
    }

    fn enqueue(&mut self, token: Token) {
        let job = self.jobs.get_mut(&token).expect("the job is pending");
        let request = &job.message.request;
        let access = match &job.stage {
            _ if request.is_write() => Access::Write,
            _ if request.allows_stale() => Access::StaleRead,
            // It has passed a ReadIndex round, so every later state is recent enough.
            Stage::Blocked(_) => Access::StaleRead,
            _ if planted!(StrongReadSkipsReadIndex) => Access::StaleRead,
            _ => Access::Read,
        };
        job.stage = Stage::Running;
        self.ready
            .entry((job.group, access))
            .or_default()
            .push(token);
    }

    fn block(&mut self, token: Token, key: Bytes) {
        let job = self.jobs.get_mut(&token).expect("the job is pending");
        job.stage = Stage::Blocked(key.clone());
        self.blocked
            .entry(job.group)
            .or_default()
            .entry(key)
            .or_default()
            .insert(token);
    }

    /// Restarts the waiters of each unlocked key, up to the first that will lock it again.
    fn unblock(&mut self, group: GroupId, ctx: &Context) -> Result<(), StateError> {
        let Some(mut blocked) = self.blocked.remove(&group) else {
            return Ok(());
        };
        let state = read_state(&*ctx.state, group)?;
        let range = state
            .as_deref()
            .map(|state| RangeView::open(state, group))
            .transpose()?
            .flatten();
        for (key, waiters) in &mut blocked {
            if let Some(range) = &range
                && range.is_locked(key)?
            {
                continue;
            }
            while let Some(token) = waiters.pop_first() {
                self.enqueue(token);
                if matches!(self.jobs[&token].message.request.op, Some(Op::Prepare(_))) {
                    break;
                }
            }
        }
        blocked.retain(|_, waiters| !waiters.is_empty());
        if !blocked.is_empty() {
            self.blocked.insert(group, blocked);
        }
        Ok(())
    }

    pub fn flush(&mut self, ctx: &mut Context) -> Result<(), StateError> {
        while let Some(token) = self.latches.next_granted() {
            self.collect(token, ctx);
        }
        while let Some(((group, access), tokens)) = self.ready.pop_first() {
            match access {
                Access::StaleRead => self.read(group, tokens, ctx)?,
                Access::Read => self.submit(group, tokens, raft::Request::Read, ctx),
                Access::Write => self.propose(group, tokens, ctx),
            }
        }
        Ok(())
    }

    fn propose(&mut self, group: GroupId, tokens: Vec<Token>, ctx: &mut Context) {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (position, token) in tokens.iter().enumerate() {
            batch.push(*token);
            bytes += self.jobs[token].bytes;
            if tokens
                .get(position + 1)
                .is_none_or(|next| bytes + self.jobs[next].bytes > self.command_bytes)
            {
                let requests = batch
                    .iter()
                    .map(|token| self.jobs[token].message.request.clone())
                    .collect();
                let command = Command {
                    now_ms: ctx.wall_ms(),
                    requests,
                }
                .encode_to_vec()
                .into();
                self.submit(
                    group,
                    take(&mut batch),
                    raft::Request::Write(raft::Write {
                        session: None,
                        command,
                    }),
                    ctx,
                );
                bytes = 0;
            }
        }
    }

    fn submit(
        &mut self,
        group: GroupId,
        jobs: Vec<Token>,
        request: raft::Request,
        ctx: &mut Context,
    ) {
        let token = self.next_token();
        self.submitted.insert(token, (group, jobs));
        ctx.raft(token, group, request);
    }

    pub fn on_raft_reply(
        &mut self,
        token: Token,
        reply: Reply,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let (group, mut tokens) = self
            .submitted
            .remove(&token)
            .expect("a request has one reply");
        let failure = match reply {
            Reply::Ready => return self.read(group, tokens, ctx),
            Reply::Outcome {
                outcome: raft::Outcome::Response(bytes),
                ..
            } => {
                let responses = Responses::decode(bytes)
                    .map_err(|error| undecodable("a range's response", error))?
                    .responses;
                assert_eq!(responses.len(), tokens.len(), "each request has a response");
                for (token, response) in tokens.into_iter().zip(responses) {
                    self.on_response(token, response, ctx);
                }
                return self.unblock(group, ctx);
            }
            Reply::Refused(Refused::Busy(_)) => Failure::Busy,
            Reply::Refused(Refused::ReadOnly) => {
                // A delete must not fail because it shared a command with another client's put.
                let needs_space = |token: &Token| self.jobs[token].message.request.needs_space();
                if tokens.iter().any(needs_space) {
                    let others = tokens.extract_if(.., |token| !needs_space(token)).collect();
                    self.propose(group, others, ctx);
                }
                Failure::ReadOnly
            }
            Reply::Refused(_) => Failure::NotLeader,
            _ => Failure::Unknown,
        };
        for token in tokens {
            self.finish(token, Err(failure), ctx);
        }
        Ok(())
    }

    fn read(
        &mut self,
        group: GroupId,
        tokens: Vec<Token>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let state = read_state(&*ctx.state, group)?;
        let range = state
            .as_deref()
            .map(|state| RangeView::open(state, group))
            .transpose()?
            .flatten();
        for token in tokens {
            if let Some(range) = &range {
                let response =
                    range.read(&self.jobs[&token].message.request, self.export_page_items)?;
                self.on_response(token, response, ctx);
            } else {
                self.finish(token, Err(Failure::NotLeader), ctx);
            }
        }
        Ok(())
    }

    fn on_response(&mut self, token: Token, response: Response, ctx: &mut Context) {
        match response.outcome {
            Some(Outcome::WrongRange(_)) => self.finish(token, Err(Failure::NotLeader), ctx),
            Some(Outcome::Frozen(())) => self.finish(token, Err(Failure::Frozen), ctx),
            Some(Outcome::Locked(key)) => self.block(token, key),
            _ => self.finish(token, Ok(response), ctx),
        }
    }

    /// Ends the waits that have timed out, or whose range has another leader now.
    pub fn tick(&mut self, ctx: &mut Context) -> Result<(), StateError> {
        let failed: Vec<_> = self
            .jobs
            .iter()
            .filter_map(|(token, job)| Some((*token, job.wait_failure(ctx)?)))
            .collect();
        for (token, failure) in failed {
            self.finish(token, Err(failure), ctx);
        }
        self.latches.expire(ctx);
        let mut prepared = Vec::new();
        for (token, job) in &self.jobs {
            if job.waits_for_own_intent(ctx)? {
                prepared.push(*token);
            }
        }
        prepared.into_iter().for_each(|token| self.enqueue(token));
        let lost: Vec<_> = self
            .jobs
            .iter()
            .filter_map(|(token, job)| Some((*token, job.lost_latch(&self.latches, ctx)?)))
            .collect();
        for (token, key) in lost {
            self.finish(token, Ok(Outcome::Locked(key).into()), ctx);
        }
        // A command of an earlier leader removes intents without a reply on this member.
        let groups: Vec<_> = self.blocked.keys().copied().collect();
        groups
            .into_iter()
            .try_for_each(|group| self.unblock(group, ctx))
    }

    fn finish(&mut self, token: Token, result: Result<Response, Failure>, ctx: &mut Context) {
        let job = self.jobs.remove(&token).expect("the job is pending");
        self.by_call.remove(&(job.from, job.message.call));
        self.bytes -= job.bytes;
        if let Stage::Blocked(key) = &job.stage {
            let waiters = self
                .blocked
                .get_mut(&job.group)
                .and_then(|keys| keys.get_mut(key));
            waiters.expect("a blocked job is queued").remove(&token);
        }
        job.finish(token, result, &mut self.latches, ctx);
    }

    fn next_token(&mut self) -> Token {
        self.last_token += 1;
        self.last_token
    }
}
