//! Changes a password, or turns authentication on, without failing a request of a bound client.
//!
//! Members accept the user's Secret and, in addition, the operator's overlap Secret. That one holds
//! the passwords of bound clients *before* any change, so it does not matter who sees an edit first,
//! or who restarts. Each step is a new revision, which members and clients report once they have it:
//!
//! 1. The new password is added.
//! 2. When all members have it, the bindings change.
//! 3. When all clients have those, or at the cap, the old password is removed.
//!
//! Anonymous access takes the same steps. Without bound clients there is no overlap Secret.

mod members;
pub(crate) mod mount;
mod report;
pub(crate) mod state;
#[cfg(test)]
mod tests;
mod upstream;

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_api::{ConditionType, LoadedBinding, OverlapStatus, Status, UsedResource, condition};
use serde_json::Value;

use crate::binding::{Auth, BindingSpec, BoundClient, COMPONENT, Request, lagging};
use crate::planted::planted;
use crate::reason::Reason;
use crate::{DependencyReader, Event, MetadataPatch, Observed, Pool, SecretChanges};
use members::ServingMember;
pub use report::OverlapReport;
use report::Phase;
pub(crate) use state::State;
pub(crate) use upstream::{CONNECTIONS_VARIABLE, Upstream};

/// What one reconcile does about the overlap.
pub struct OverlapStep {
    pub changes: SecretChanges,
    pub event: Option<Event>,
    /// Valid once the changes are made.
    pub report: OverlapReport,
}

/// The bound clients of each principal.
type Holders<'a> = BTreeMap<String, Vec<&'a BoundClient>>;

/// The inputs of a step.
pub(crate) struct Rotation<'a> {
    pub kind: &'a BindingSpec,
    pub spec: &'a Value,
    pub status: &'a Status,
    pub pools: &'a [Pool],
    pub cap_seconds: u32,
    pub observed: &'a Observed,
    pub now: Timestamp,
}

/// Whether applying these pools turns authentication on.
pub(crate) fn turns_on_authentication(pools: &[Pool], observed: &Observed) -> bool {
    let sets = observed.stateful_sets.values();
    let templates = sets.filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
    if planted!(TakesStagingPodForOpenMember) {
        let templates = Vec::from_iter(templates);
        let is_open = !templates.is_empty() && templates.into_iter().all(mount::is_open);
        return mount::wants_passwords(&pools[0]) && is_open;
    }
    // A Cache's staging pod checks no password, and for a while has the only StatefulSet.
    let mut templates = templates.filter(|it| mount::serves_clients(it)).peekable();
    mount::wants_passwords(&pools[0]) && templates.peek().is_some() && templates.all(mount::is_open)
}

/// Whether a pod below a partition is missing. It returns at the previous revision.
fn lacks_fenced_pod(observed: &Observed) -> bool {
    observed.stateful_sets.iter().any(|(name, set)| {
        let fenced = set.spec.as_ref().and_then(|spec| {
            let rolling = spec.update_strategy.as_ref()?.rolling_update.as_ref()?;
            rolling.partition.min(spec.replicas)
        });
        (0..fenced.unwrap_or(0)).any(|it| !observed.pods.contains_key(&format!("{name}-{it}")))
    })
}

impl<'a> Rotation<'a> {
    pub fn step(&self, reader: &mut DependencyReader<'_>) -> OverlapStep {
        let pool = &self.pools[0];
        let name = mount::secret_name(&pool.owner);
        let members = ServingMember::all(self.pools, self.observed);
        let is_active = self.is_wanted();
        let (login, loaded) = pool.upstream.as_ref().map(|it| it.resolve(reader)).unzip();
        let login = login.flatten();
        // The operator polls what it reads, and most resources have no such Secret.
        let may_exist = is_active
            || login.is_some()
            || self.status.overlap.is_some()
            || members.iter().any(|it| it.revision() > Some(0));
        let stored = if may_exist {
            State::read(&name, reader)
        } else {
            State::default()
        };

        let mut state = if is_active {
            stored.clone()
        } else {
            State::default()
        };
        state.revision = stored.revision;
        state.upstream = login;
        let mut holders = Holders::new();
        if is_active {
            holders = self.accept_current(&mut state, reader);
        }
        let has_expired = state.expire(self.now.as_second() - i64::from(self.cap_seconds));
        if state == stored {
            self.advance(&mut state, &members, &holders);
        }
        let mut changes = SecretChanges::default();
        if state.is_empty() {
            state.revision = 0;
            changes.unused.extend(may_exist.then(|| name.clone()));
        } else {
            let metadata = pool.owner.meta(name.clone(), COMPONENT);
            let is_changed = state != stored;
            if is_changed {
                // The time keeps revisions unique if the Secret is deleted and created again.
                state.revision = self.now.as_millisecond().max(stored.revision + 1);
            }
            let live = reader.get("secrets", &name);
            let live = live.and_then(|it| serde::Deserialize::deserialize(&it["metadata"]).ok());
            if is_changed || live.is_some_and(|it| MetadataPatch::between(&it, &metadata).is_some())
            {
                changes.wanted.push(state.secret(metadata));
            }
        }
        OverlapStep {
            changes,
            event: has_expired.then(|| Event {
                warning: true,
                reason: Reason::OVERLAP_EXPIRED,
                message: "spec.clientOverlapSeconds has passed: bound clients are refused until they use the new credentials".into(),
            }),
            report: OverlapReport {
                overlap: (!state.is_empty()).then(|| OverlapStatus {
                    secret_name: name,
                    revision: state.revision,
                    anonymous_bindings: state.has_anonymous_bindings(),
                }),
                uses: Vec::from_iter(self.used(loaded, &state, &members)),
                password: self.password_phase(&state, &members, &holders),
                anonymous: self.anonymous_phase(&state, &members),
            },
        }
    }

    fn is_wanted(&self) -> bool {
        self.observed.clients.iter().any(|it| self.covers(it))
            && mount::wants_passwords(&self.pools[0])
    }

    /// Members have no other source for a generated user's password, so it needs no overlap time.
    fn covers(&self, client: &BoundClient) -> bool {
        self.cap_seconds > 0 || client.used.access.is_some()
    }

    /// Adds the current password of each bound client, and forgets the principals that have none.
    fn accept_current(&self, state: &mut State, reader: &mut DependencyReader<'_>) -> Holders<'a> {
        let now = self.now.as_second();
        if turns_on_authentication(self.pools, self.observed) {
            state.anonymous.get_or_insert(state::Anonymous {
                since: now,
                is_in_bindings: true,
            });
        }
        if planted!(RefusesAnonymousAtOnce) {
            state.anonymous = None;
        }
        let mut holders = Holders::new();
        let misses = reader.misses;
        for client in &self.observed.clients {
            let Some(login) = client.login().filter(|_| self.covers(client)) else {
                continue;
            };
            let request = Request {
                spec: self.spec,
                pools: self.pools,
                login,
                overlap: &State::default(),
            };
            let auth = (self.kind.authenticate)(&request, reader);
            // The client's own status reports a login that does not resolve.
            if let Some((principal, password)) = auth.ok().as_mut().and_then(Auth::credentials)
                && !password.is_empty()
            {
                state.accept(&principal, password, now);
                holders.entry(principal).or_default().push(client);
            }
        }
        // Members keep their passwords while a Secret is deleted and created again.
        if reader.misses == misses {
            state.logins.retain(|name, _| holders.contains_key(name));
        }
        holders
    }

    fn advance(&self, state: &mut State, members: &[ServingMember<'_>], holders: &Holders<'_>) {
        let revision = state.revision;
        if !state.are_bindings_current() {
            if planted!(BindsPasswordEarly) {
                state.update_bindings();
            }
            // That pod may check no passwords, and a Redis or Kafka client fails if it sends one there.
            if state.has_anonymous_bindings() && lacks_fenced_pod(self.observed) {
                return;
            }
            // The password must not cross the network in clear text, and some kinds refuse it there.
            if state.has_anonymous_bindings() && self.pools[0].tls_state.awaits_client_tls() {
                return;
            }
            let is_loaded = |it: &ServingMember<'_>| !it.lags(revision) && !mount::is_open(it.pod);
            if members.iter().all(is_loaded) && members.iter().any(|it| it.revision().is_some()) {
                state.update_bindings();
            }
            return;
        }
        let is_current = |it: &LoadedBinding| it.overlap_revision == revision;
        if lagging(&self.observed.clients, is_current).is_empty() {
            state.anonymous = None;
        }
        for (principal, clients) in holders {
            if planted!(EndsOverlapEarly) {
                state.end(principal);
            }
            if lagging(clients.iter().copied(), is_current).is_empty() {
                state.end(principal);
            }
        }
    }

    /// The entry of `status.uses`.
    fn used(
        &self,
        loaded: Option<LoadedBinding>,
        state: &State,
        members: &[ServingMember<'_>],
    ) -> Option<UsedResource> {
        let pool = &self.pools[0];
        let upstream = pool.upstream.as_ref()?;
        let mut used = UsedResource {
            loaded,
            ..upstream.used.clone()
        };
        // A missed poll does not take back what was reported.
        let was_reported = self.status.uses.contains(&used);
        let is_current = |member: &ServingMember<'_>| {
            let mounts =
                |name: &String| mount::projected_secrets(member.pod).any(|it| it.name == *name);
            upstream::has_connections_of(member.pod, &pool.program.environment)
                && upstream.ca_secret.as_ref().is_none_or(mounts)
                && (was_reported || state.upstream.is_none() || !member.lags(state.revision))
        };
        if !members.iter().all(is_current) {
            used.loaded = None;
        }
        Some(used)
    }

    fn password_phase(
        &self,
        state: &State,
        members: &[ServingMember<'_>],
        holders: &Holders<'_>,
    ) -> Option<Phase> {
        let rotating = state.rotating();
        if rotating.is_empty() {
            return self.ending(ConditionType::PasswordOverlap, state, members);
        }
        let clients = rotating.iter().filter_map(|it| holders.get(it));
        Some(waiting(state, members, clients.flatten().copied()))
    }

    fn anonymous_phase(&self, state: &State, members: &[ServingMember<'_>]) -> Option<Phase> {
        if !mount::wants_passwords(&self.pools[0]) {
            return None;
        }
        if let Some(open) = names(members, |it| mount::is_open(it.pod)) {
            return Some(Phase::WaitingForMembers(open));
        }
        match state.anonymous {
            Some(_) => Some(waiting(state, members, &self.observed.clients)),
            None => self.ending(ConditionType::AnonymousAccess, state, members),
        }
    }

    /// A condition stays until the last member has loaded the end of the overlap.
    fn ending(
        &self,
        type_: ConditionType,
        state: &State,
        members: &[ServingMember<'_>],
    ) -> Option<Phase> {
        condition(&self.status.conditions, type_).filter(|it| it.status == "True")?;
        names(members, |it| it.lags(state.revision)).map(Phase::Ending)
    }
}

fn waiting<'a>(
    state: &State,
    members: &[ServingMember<'_>],
    clients: impl IntoIterator<Item = &'a BoundClient>,
) -> Phase {
    if state.are_bindings_current() {
        let clients = lagging(clients, |it| it.overlap_revision == state.revision);
        return Phase::WaitingForClients(clients.join(", "));
    }
    let members = names(members, |it| it.lags(state.revision));
    Phase::WaitingForMembers(members.unwrap_or_else(|| "the members".into()))
}

fn names(
    members: &[ServingMember<'_>],
    is_named: impl Fn(&ServingMember<'_>) -> bool,
) -> Option<String> {
    let names: Vec<_> = members
        .iter()
        .filter(|it| is_named(it))
        .map(|it| it.name)
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}
