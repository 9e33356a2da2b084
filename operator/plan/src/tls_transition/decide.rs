//! Decides when a phase of a TLS change ends, and reports what it waits for.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use quorate_api::TlsPhase::{Accepting, Closing, Preparing, Switching};
use quorate_api::{ConditionType, Status, TlsClients, remove_condition, set_condition};

use super::cleanup::deletions;
use super::secrets::authorities;
use super::state::{Source, TlsState};
use crate::binding::{CA_ENTRY, ca_digest, lagging};
use crate::planted::planted;
use crate::pool::{rollout, version_numbers};
use crate::{
    Action, Decision, DependencyReader, Env, Event, Health, KindStatus, Observed, Pool, Reason,
    View, WaitLimit,
};

/// Annotation of a resource: the phase in which a change stays, for clients that are not bound.
pub(crate) const HOLD_TLS_PHASE: &str = "quorate.dev/hold-tls-phase";

/// The first version of the members that has `--client-tls-mode`.
const CLIENT_MODE_SINCE: [u64; 2] = [0, 7];

/// The inputs of one step.
pub(crate) struct Transition<'a> {
    pub pools: &'a [Pool],
    pub env: &'a Env,
    pub meta: &'a ObjectMeta,
    pub client_overlap_seconds: u32,
    pub observed: &'a Observed,
    pub now: Timestamp,
}

enum Outcome {
    Enter(Box<TlsState>),
    Wait(String),
    /// A wait that the user asked for, or that `spec.clientOverlapSeconds` limits.
    Hold(String),
    Delete(Vec<Action>),
}

impl Transition<'_> {
    /// Requests the objects that [`Self::advance`] reads.
    pub fn request(pool: &Pool, reader: &mut DependencyReader<'_>) {
        if authorities(&pool.tls_state, reader).is_some() || pool.tls_state.bundle().is_some() {
            reader.get("secrets", &pool.tls_state.bundle_name());
        }
        deletions(pool, reader);
    }

    fn state(&self) -> &TlsState {
        &self.pools[0].tls_state
    }

    /// Updates `status.tls` after the kind has decided. The next reconcile acts on it.
    pub fn advance<S: KindStatus>(&self, decision: &mut Decision<S>) {
        let state = self.state();
        let status = decision.status.common();
        // A member that is down reports nothing, and may come back with plaintext.
        status.insecure |= state.peers_accept_plaintext();
        if decision.stage.is_none() {
            return;
        }
        if !state.is_changing() {
            status.tls = Some(state.record());
            remove_condition(&mut status.conditions, ConditionType::PlaintextAccess);
            return;
        }
        let waiting_since = status.tls.take().and_then(|it| it.waiting_since);
        status.tls.insert(state.record()).waiting_since = waiting_since;
        let health = &mut decision.health;
        match self.outcome(status, health, &mut decision.events) {
            Outcome::Enter(next) => {
                status.tls = Some(next.record());
                let message = describe(&next);
                self.report(&next, &message, status, health);
                decision.events.push(Event {
                    warning: false,
                    reason: Reason::CHANGING_TLS,
                    message,
                });
            }
            Outcome::Wait(why) => self.report(
                state,
                &format!("{}; {why}", describe(state)),
                status,
                health,
            ),
            Outcome::Hold(why) => {
                self.report(
                    state,
                    &format!("{}; {why}", describe(state)),
                    status,
                    health,
                );
                decision.wait_limit = WaitLimit::Intended;
            }
            Outcome::Delete(actions) => decision.actions.extend(actions),
        }
    }

    fn outcome(&self, status: &mut Status, health: &Health, events: &mut Vec<Event>) -> Outcome {
        let state = self.state();
        let enter = |next| Outcome::Enter(Box::new(next));
        let Some(phase) = state.phase else {
            return enter(state.next());
        };
        let skips_overlap = self.skips_overlap();
        match state.reverted() {
            Some(_) if phase == Closing && skips_overlap => return enter(state.without_overlap()),
            Some(back) => return enter(back),
            None => {}
        }
        let is_rolled_out = self.is_rolled_out(status, health);
        if is_rolled_out {
            // A rollback must not pair a later phase with an image that is too old for it.
            status.stable = Some(self.pools[0].release.clone());
        }
        if state.is_last_phase() && (is_rolled_out || phase == Preparing) {
            let actions = deletions(&self.pools[0], &mut self.observed.dependencies.reader());
            return if actions.is_empty() {
                enter(state.next())
            } else {
                Outcome::Delete(actions)
            };
        }
        if phase == Preparing
            && state.standby.is_some()
            && let Some(problem) = self.certificate_error()
        {
            return Outcome::Wait(format!("waiting for the certificate: {problem}"));
        }
        if matches!(phase, Preparing | Accepting) && skips_overlap {
            return enter(state.without_overlap());
        }
        // An issuer change does not wait here, because it may be what repairs the members.
        if !is_rolled_out && (phase != Preparing || state.issuers().is_none()) {
            return Outcome::Wait("waiting for all members to be updated and ready".into());
        }
        if phase == Preparing {
            return self.prepare(status, events);
        }
        self.late_clients(status, events)
            .map_or_else(|| enter(state.next()), Outcome::Hold)
    }

    fn certificate_error(&self) -> Option<&str> {
        Some(
            &self
                .observed
                .certificate_problem
                .as_ref()
                .filter(|it| it.is_fatal)?
                .message,
        )
    }

    fn lacks_client_mode(&self, status: &Status) -> bool {
        let version = status.current_version.as_deref().map(version_numbers);
        self.state().needs_client_mode()
            && version.is_some_and(|it| !it.is_empty() && it[..] < CLIENT_MODE_SINCE[..])
    }

    /// Whether one restart makes the change, because an overlap is needless or impossible.
    fn skips_overlap(&self) -> bool {
        if self.state().issuers().is_none() {
            return false;
        }
        // No member could restart with the old certificate.
        let is_broken = self.state().phase == Some(Accepting) && self.certificate_error().is_some();
        let both = authorities(self.state(), &mut self.observed.dependencies.reader());
        let has_same_ca = both.is_some_and(|[first, second]| first == second);
        is_broken || has_same_ca && !self.state().changes_clients()
    }

    fn is_rolled_out(&self, status: &Status, health: &Health) -> bool {
        if planted!(EndsTlsPhaseEarly) {
            return status.ready_replicas > 0;
        }
        // The reason is another one while a repair, a canary or a rollout is in progress.
        health.work().is_some_and(|it| it.0 == Reason::CHANGING_TLS)
            && self.pools.iter().all(|pool| {
                let view = View::of(pool, self.env, Some(status), self.observed, self.now);
                view.set_is_synced()
                    && !rollout::is_needed(&view)
                    && !view.is_between_revisions()
                    && view.replicas() == Some(view.pods())
                    && view.ready_pods() == view.pods()
            })
    }

    fn stored_bundle(&self) -> Option<String> {
        let mut reader = self.observed.dependencies.reader();
        reader
            .secret_text(&self.state().bundle_name(), CA_ENTRY)
            .ok()
    }

    /// Ends `Preparing` once the members can accept both sides.
    fn prepare(&self, status: &mut Status, events: &mut Vec<Event>) -> Outcome {
        if self.lacks_client_mode(status) {
            return Outcome::Wait(
                "members before 0.7.0 cannot combine mutual TLS with plaintext clients: update spec.image"
                    .into(),
            );
        }
        let state = self.state();
        let next = Outcome::Enter(Box::new(state.next()));
        let Some([old, new]) = state.issuers().filter(|_| !self.observed.omits_secrets) else {
            return next;
        };
        let mut reader = self.observed.dependencies.reader();
        if reader.secret_text(&new.secret, CA_ENTRY).is_err() {
            return Outcome::Wait(format!(
                "waiting for {CA_ENTRY} in the Secret {}",
                new.secret
            ));
        }
        if let Err(cause) = reader.secret_text(&old.secret, CA_ENTRY) {
            return self.without_old_ca(&cause, status, events);
        }
        let wanted = authorities(state, &mut reader).expect("both were read");
        if self.stored_bundle() != Some(wanted.join("\n")) {
            return Outcome::Wait(format!("writing the Secret {}", state.bundle_name()));
        }
        next
    }

    /// The old Secret may be about to be recreated, and a change without it locks clients out. It
    /// may also be lost for good, so the wait is limited, and needless if no member serves.
    fn without_old_ca(&self, cause: &str, status: &mut Status, events: &mut Vec<Event>) -> Outcome {
        if status.ready_replicas > 0 && self.may_wait(status) {
            return Outcome::Hold(format!(
                "waiting up to {} s for the old CA: {cause}; restore it, or set \
                 spec.clientOverlapSeconds to 0 to change without an overlap",
                self.client_overlap_seconds
            ));
        }
        events.push(Event {
            warning: true,
            reason: Reason::CHANGING_TLS,
            message: format!("the issuer changes without an overlap: {cause}"),
        });
        Outcome::Enter(Box::new(self.state().without_overlap()))
    }

    /// Whether `spec.clientOverlapSeconds` has not passed since the first call in this phase.
    fn may_wait(&self, status: &mut Status) -> bool {
        let record = status.tls.as_mut().expect("a change is recorded");
        let since = record.waiting_since.get_or_insert(Time(self.now));
        self.now.duration_since(since.0).as_secs() < i64::from(self.client_overlap_seconds)
    }

    /// Clients must trust a new CA before members present it. They can change their scheme only
    /// after all members accept both, which is one phase later.
    fn late_clients(&self, status: &mut Status, events: &mut Vec<Event>) -> Option<String> {
        if planted!(TlsIgnoresClients) {
            return None;
        }
        let state = self.state();
        let hold = self
            .meta
            .annotations
            .as_ref()
            .and_then(|it| it.get(HOLD_TLS_PHASE));
        let other = if state.phase == Some(Accepting) {
            Switching
        } else {
            Accepting
        };
        // A misspelled phase holds too, rather than locking clients out.
        if let Some(value) = hold.filter(|value| !["", other.as_ref()].contains(&value.as_str())) {
            return Some(format!("held by the annotation {HOLD_TLS_PHASE}={value}"));
        }
        // Members of other resources reload the bundle, so they report its name instead of its content.
        let digests = [self.stored_bundle(), state.bundle()].map(|it| it.as_deref().map(ca_digest));
        let clients = &self.observed.clients;
        let late = match state.phase? {
            Switching if state.changes_clients() => {
                lagging(clients, |loaded| loaded.tls == state.clients_use_tls())
            }
            Accepting if state.issuers().is_some() && state.clients_use_tls() => {
                lagging(clients, |it| {
                    it.ca_digest.is_some() && digests.contains(&it.ca_digest)
                })
            }
            _ => return None,
        };
        if late.is_empty() {
            return None;
        }
        let late = late.join(", ");
        let cap = self.client_overlap_seconds;
        if self.may_wait(status) {
            return Some(format!(
                "waiting up to {cap} s for {late} to restart with the new binding"
            ));
        }
        events.push(Event {
            warning: true,
            reason: Reason::CHANGING_TLS,
            message: format!(
                "spec.clientOverlapSeconds has passed: {late} must restart to connect again"
            ),
        });
        None
    }

    fn report(&self, state: &TlsState, message: &str, status: &mut Status, health: &mut Health) {
        health.describe_work(Reason::CHANGING_TLS, message);
        let conditions = &mut status.conditions;
        let type_ = ConditionType::PlaintextAccess;
        match state.phase.filter(|_| state.accepts_unwanted_plaintext()) {
            Some(phase) => set_condition(
                conditions,
                type_,
                true,
                phase.as_ref(),
                message,
                self.meta.generation,
                Time(self.now),
            ),
            None => remove_condition(conditions, type_),
        }
    }
}

fn describe(state: &TlsState) -> String {
    let sources = || state.active.iter().chain(&state.standby);
    let is_peers_only =
        sources().next().is_some() && sources().all(|it| it.spec.clients == TlsClients::Plaintext);
    let side = |source: Option<&Source>| {
        source.map_or_else(
            || "plaintext".into(),
            |it| match it.spec.clients {
                TlsClients::Tls => format!("TLS from the Secret {}", it.secret),
                TlsClients::Plaintext if is_peers_only => {
                    format!("mutual TLS from the Secret {}", it.secret)
                }
                TlsClients::Plaintext => {
                    format!("plaintext for clients (peers use the Secret {})", it.secret)
                }
            },
        )
    };
    let active = side(state.active.as_ref());
    let standby = side(state.standby.as_ref());
    let step = match state.phase {
        None => format!("members accept only {active}"),
        Some(Preparing) => format!("preparing the change from {active} to {standby}"),
        Some(Accepting) => format!("members begin to accept {standby} besides {active}"),
        Some(Switching) => format!("switching to {active}, while {standby} is still accepted"),
        Some(Closing) => format!("members restart to accept only {active}"),
    };
    if is_peers_only {
        format!("{step} on the peer and admin ports (clients use plaintext)")
    } else {
        step
    }
}
