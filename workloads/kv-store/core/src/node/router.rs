//! Sends each range request to its leader, and retries it through elections, splits and moves.
//!
//! A write keeps its request ID, so a retry is safe after any failure. A call fails with a definite
//! error only if every one of its attempts was refused.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_raft::{MemberId, Now};

use super::config::Config;
use crate::api::Error;
use crate::context::message::{Failure, Message, RangeRequest, RangeResponse};
use crate::context::{Action, Caller, Context};
use crate::planted::planted;
use crate::range::{Outcome, Request, RequestIds, Response};

/// The delay before the second retry. It doubles up to the tick interval.
const MIN_BACKOFF: Duration = Duration::from_millis(1);
/// For how many ticks a transaction that has intents waits for a frozen range.
const MAX_FROZEN_TICKS: u32 = 4;

pub(super) struct Router {
    request_timeout: Duration,
    attempt_timeout: Duration,
    follower_read_delay: Duration,
    max_backoff: Duration,
    max_frozen_wait: Duration,
    ids: RequestIds,
    last_call: u64,
    calls: BTreeMap<u64, Call>,
    /// The calls that back off, by the time of their next attempt.
    backoffs: BTreeSet<(Now, u64)>,
    /// The number of attempts after the first, of all calls.
    pub retries: u64,
}

struct Call {
    caller: Caller,
    request: Request,
    started: Now,
    attempts: u32,
    /// How many attempts are known to have had no effect.
    refusals: u32,
    last_failure: Failure,
    /// The latest attempt's target and time, until it is answered.
    in_flight: Option<(MemberId, Now)>,
}

impl Router {
    pub fn new(config: &Config, rng: &mut fastrand::Rng) -> Self {
        Self {
            request_timeout: config.request_timeout,
            attempt_timeout: config.attempt_timeout,
            follower_read_delay: config.follower_read_delay,
            max_backoff: config.tick_interval,
            max_frozen_wait: (config.tick_interval * MAX_FROZEN_TICKS)
                .min(config.request_timeout / 4),
            ids: RequestIds::new(rng.u64(..)),
            // A response from before a restart must not match a new call.
            last_call: rng.u64(..1 << 63),
            calls: BTreeMap::new(),
            backoffs: BTreeSet::new(),
            retries: 0,
        }
    }

    pub fn call(&mut self, caller: Caller, mut request: Request, ctx: &mut Context) {
        request.id = request.needs_id().then(|| self.ids.begin());
        self.last_call += 1;
        let call = Call {
            caller,
            request,
            started: ctx.now,
            attempts: 0,
            refusals: 0,
            last_failure: Failure::NotLeader,
            in_flight: None,
        };
        self.calls.insert(self.last_call, call);
        self.attempt(self.last_call, ctx);
    }

    pub fn on_response(&mut self, response: RangeResponse, ctx: &mut Context) {
        let (id, failure) = (response.call, response.failure());
        if let Some(redirect) = response.redirect {
            ctx.routes.insert((*redirect).into());
        }
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        if response.response.is_some() {
            return self.finish(id, response.response, ctx);
        }
        call.refusals += u32::from(failure != Failure::Unknown);
        if response.attempt != call.attempts || call.in_flight.take().is_none() {
            return;
        }
        call.last_failure = failure;
        let is_overloaded =
            matches!(failure, Failure::Busy | Failure::ReadOnly) && !call.may_have_effect();
        if is_overloaded || failure == Failure::Contended {
            self.finish(id, None, ctx);
        } else if failure == Failure::Frozen
            && call.request.holds_intents()
            && ctx.now - call.started >= self.max_frozen_wait
            && !planted!(IntentsWaitForMerge)
        {
            // The merge may be waiting for one of those intents, so the transaction must give them
            // up and start again.
            self.finish(id, Some(Outcome::Frozen(()).into()), ctx);
        } else if call.attempts == 1 {
            self.attempt(id, ctx);
        } else {
            let backoff = MIN_BACKOFF * (1 << (call.attempts - 2).min(16));
            self.backoffs
                .insert((ctx.now + backoff.min(self.max_backoff), id));
        }
    }

    pub fn deadline(&self) -> Option<Now> {
        Some(self.backoffs.first()?.0)
    }

    /// Retries the calls whose backoff has ended.
    pub fn retry_due(&mut self, ctx: &mut Context) {
        while self.deadline().is_some_and(|at| at <= ctx.now)
            && let Some((_, id)) = self.backoffs.pop_first()
        {
            self.attempt(id, ctx);
        }
    }

    /// Retries or fails the calls whose attempt is probably lost.
    pub fn tick(&mut self, ctx: &mut Context) {
        let is_lost = |call: &Call| {
            call.in_flight.is_some_and(|(target, sent)| {
                !ctx.is_alive(target)
                    || ctx.now
                        >= (sent + self.attempt_timeout).min(call.started + self.request_timeout)
            })
        };
        let lost: Vec<u64> = self
            .calls
            .iter()
            .filter(|(_, call)| is_lost(call))
            .map(|(id, _)| *id)
            .collect();
        for id in lost {
            self.attempt(id, ctx);
        }
    }

    fn attempt(&mut self, id: u64, ctx: &mut Context) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let waited = ctx.now - call.started;
        let remaining = self.request_timeout.saturating_sub(waited);
        // A refusal of a last-moment attempt would come too late, and leave the outcome unknown.
        if remaining <= self.request_timeout / 20 {
            if call.in_flight.is_none() || remaining.is_zero() {
                self.finish(id, None, ctx);
            }
            return;
        }
        call.in_flight = call.target(ctx).map(|target| (target, ctx.now));
        let Some((target, _)) = call.in_flight else {
            self.backoffs.insert((ctx.now + self.max_backoff, id));
            return;
        };
        self.retries += u64::from(call.attempts > 0);
        call.attempts += 1;
        let request = RangeRequest {
            call: id,
            attempt: call.attempts,
            request: call.request.clone(),
            timeout_ms: (remaining - self.request_timeout / 20).as_millis() as u64,
            allow_follower: call.request.allows_stale()
                && (waited >= self.follower_read_delay || call.is_leader_down(ctx)),
            trace: call.caller.trace.clone(),
        };
        ctx.send(target, Message::Request(request));
    }

    fn finish(&mut self, id: u64, response: Option<Response>, ctx: &mut Context) {
        let call = self.calls.remove(&id).expect("the call is pending");
        if let Some(id) = call.request.id {
            self.ids.finish(id);
        }
        let result = response.ok_or_else(|| call.error());
        ctx.actions
            .push_back(Action::CallResult(call.caller, result));
    }
}

impl Call {
    /// The cached leader may be wrong, so retries also ask a voter, and then any member, for a
    /// newer route. No request goes to a member that is down: its outcome would be unknown.
    fn target(&self, ctx: &mut Context) -> Option<MemberId> {
        let mut candidates = Vec::new();
        if let Some(route) = ctx.routes.nearest(&self.request) {
            let is_first_choice = self.attempts == 0 || self.attempts % 2 == 1;
            if is_first_choice
                && let Some(leader) = route.leader.filter(|leader| ctx.is_alive(*leader))
            {
                return Some(leader);
            }
            candidates.extend(route.voters.iter().filter(|voter| ctx.is_alive(**voter)));
        }
        if candidates.is_empty() || self.attempts % 8 == 6 {
            candidates.extend(ctx.peers.ids().filter(|peer| ctx.is_alive(*peer)));
        }
        ctx.rng.choice(candidates)
    }

    fn is_leader_down(&self, ctx: &Context) -> bool {
        ctx.routes.nearest(&self.request).is_some_and(|route| {
            let alive = route
                .voters
                .iter()
                .filter(|voter| ctx.is_alive(**voter))
                .count();
            2 * alive <= route.voters.len()
                || route.leader.is_some_and(|leader| !ctx.is_alive(leader))
        })
    }

    fn may_have_effect(&self) -> bool {
        if planted!(LostAttemptReportedAsRefused) {
            return false;
        }
        self.request.is_write() && self.refusals < self.attempts
    }

    fn error(&self) -> Error {
        let why = match self.last_failure {
            Failure::Unknown | Failure::NotLeader => {
                "no leader of the key's range answered in time; it needs a majority of its replicas"
            }
            Failure::Frozen => "the key's range is being merged or restored",
            Failure::Busy => "the queue of the range's leader is full",
            Failure::ReadOnly => "free space is below the reserve",
            Failure::Contended => "other requests held the key until the timeout",
        };
        match self.last_failure {
            _ if self.may_have_effect() => Error::Unknown(why.into()),
            Failure::Busy => Error::Busy(why.into()),
            Failure::ReadOnly => Error::ReadOnly,
            _ => Error::Unavailable(why.into()),
        }
    }
}
