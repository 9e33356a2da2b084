//! The simulated user's edits of TLS, authentication and passwords, and of a Cache's persistence and mode.

use std::sync::LazyLock;

use fastrand::Rng;
use quorate_plan::testing::{Example, PoolSize};
use quorate_plan::{AnyKind, Voters, stateful_kinds};
use quorate_wire::job_queue::TENANT_TOKEN_PREFIX;
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::faults::pause_for;
use super::secrets::{OPERATOR_CA, Secrets, signed_by};
use super::user::User;

/// The user's own TLS Secrets and their CAs. Two share one, so a change between them has no overlap.
const TLS_SECRETS: [(&str, &str); 3] = [("own-1", "own"), ("own-2", "own"), ("own-3", "other")];

/// The Secrets for `auth.secretName`, and for a CommitLog's `auth.usersSecretName`.
const PASSWORD_SECRETS: [&str; 2] = ["password-1", "password-2"];
const USER_SECRETS: [&str; 2] = ["users-1", "users-2"];

/// The operator polls a user's Secret this often, in milliseconds.
const POLL_INTERVAL: i64 = 10_000;

/// A Cache in mode `Replicated`. Its size counts the primary.
static REPLICATED: LazyLock<Example> = LazyLock::new(|| {
    let cache = stateful_kinds().iter().find(|it| is_cache(**it));
    Example {
        pools: &[PoolSize {
            field: "replicas",
            members: &[3],
        }],
        extra_spec: r#"{"mode": "Replicated", "shards": 1}"#,
        voters: Some(Voters::First(3)),
        ..*cache.expect("Cache is a kind").example()
    }
});

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Tls,
    Auth,
    Password,
    Persistence,
    Mode,
}

pub(super) fn is_cache(kind: &dyn AnyKind) -> bool {
    kind.names().kind == "Cache"
}

pub(super) fn is_volatile(user: &User) -> bool {
    user.get("persistence")
        .is_some_and(|it| it["enabled"] == false)
}

/// Whether it is no test-only kind.
pub(super) fn is_released(kind: &dyn AnyKind) -> bool {
    let mut released = stateful_kinds().iter();
    released.any(|it| it.names().kind == kind.names().kind)
}

fn has_tokens(kind: &dyn AnyKind) -> bool {
    kind.names().kind == "JobQueue"
}

/// In some seeds, lets the user edit settings, and binds a client. Such a resource starts at one
/// size, with both TLS and a password or with neither, because each initial state is costly.
pub(super) fn draw(kind: &dyn AnyKind, user: &mut User, rng: &mut Rng) {
    use Setting::{Auth, Mode, Password, Persistence, Tls};
    // The first draws of seeds that are ten apart are correlated.
    let rng = &mut rng.fork();
    if is_cache(kind) {
        // Its keys are then the most exposed, and an edit can add persistence.
        user.set("persistence", json!({ "enabled": false }));
    }
    let one_in = if is_cache(kind) { 2 } else { 7 };
    if !is_released(kind) || rng.u8(..one_in) > 0 {
        return;
    }
    let mixes: [&[Setting]; 4] = [
        &[Tls],
        &[Auth, Password, Password],
        &[Password],
        &[Tls, Auth, Password],
    ];
    user.has_client = true;
    user.bursts.remaining = rng.u32(..4);
    user.settings = mixes[rng.usize(..mixes.len())].to_vec();
    let pools = user.example.pools.iter();
    let sizes = pools.map(|pool| pool.members.iter().rfind(|size| **size <= 3));
    user.members = sizes.map(|it| *it.expect("a pool may be small")).collect();
    if is_cache(kind) && rng.u8(..4) > 0 {
        if rng.bool() {
            user.settings.clear();
        }
        user.settings.extend([Persistence, Mode, Mode]);
        user.members[0] = [1, 1, 3][rng.usize(..3)];
    }
    if has_tokens(kind) {
        user.set("tenants", json!([{ "name": "shop" }]));
    }
    // While a Cache is converted, its staging pod must not make it accept anonymous clients.
    let only_converts = user.settings == [Persistence, Mode, Mode];
    if rng.bool() || user.settings == [Password] || only_converts && rng.bool() {
        user.set("tls", json!({ "issuer": "Operator" }));
        user.set("auth", auth(kind, 0));
    } else {
        user.set("tls", plaintext());
        user.set("auth", anonymous(kind));
    }
}

/// In some seeds, lets the operator delete the claims of a Raft group's scaled-in members.
pub(super) fn draw_retention(kind: &dyn AnyKind, user: &mut User, rng: &mut Rng) {
    if is_released(kind) && user.example.voters.is_some() && rng.u8(..4) > 0 {
        user.set(
            "storage",
            json!({ "retention": { "whenScaled": "Delete" } }),
        );
    }
}

/// Aims faults and an edit at the later steps of a change, which outlasts a seed's faults.
#[derive(Clone, Debug, Default)]
pub(super) struct Bursts {
    /// How many more times the faults resume.
    pub remaining: u32,
    next: Option<i64>,
    /// The TLS phase, the overlap's revision and the number of StatefulSets in the last tick.
    step: (Value, Value, usize),
}

impl Bursts {
    pub fn step(cluster: &mut Cluster) {
        let (bursts, rng, now) = (&mut cluster.user.bursts, &mut cluster.rng, cluster.now);
        if bursts.remaining == 0 {
            return;
        }
        let status = &cluster.api.resource["status"];
        let (phase, revision) = (&status["tls"]["phase"], &status["overlap"]["revision"]);
        let step = (phase.clone(), revision.clone(), cluster.api.sets.len());
        if bursts.step != step && now >= cluster.faults.end && rng.bool() {
            bursts.next.get_or_insert(now + rng.i64(0..8000));
        }
        bursts.step = step;
        if bursts.next.take_if(|at| *at <= now).is_some() {
            bursts.remaining -= 1;
            cluster.user.next_edit = now + rng.i64(0..4000);
            cluster.faults.end = cluster.faults.end.max(now + 3000);
            cluster.record("faults resume during a change", "for 3 s");
        }
    }
}

/// The Secrets that the user has created for these settings.
pub(super) fn secrets() -> Secrets {
    let mut secrets = Secrets::default();
    for (name, ca) in TLS_SECRETS {
        secrets.create(name, signed_by(ca));
    }
    for (names, key) in [(PASSWORD_SECRETS, "password"), (USER_SECRETS, "shop")] {
        for name in names {
            secrets.create(name, [(key.into(), name.into())]);
        }
    }
    secrets
}

/// `spec.auth` with one of two Secrets. A JobQueue has none, because its tokens are always on.
fn auth(kind: &dyn AnyKind, index: usize) -> Value {
    match kind.names().kind.as_str() {
        "JobQueue" => Value::Null,
        "CommitLog" => {
            json!({ "usersSecretName": USER_SECRETS[index], "superUsers": ["User:admin"] })
        }
        _ => json!({ "secretName": PASSWORD_SECRETS[index] }),
    }
}

fn anonymous(kind: &dyn AnyKind) -> Value {
    if has_tokens(kind) {
        return Value::Null;
    }
    json!({ "anonymous": true })
}

fn plaintext() -> Value {
    json!({ "clients": "Plaintext" })
}

fn any_tls(rng: &mut Rng) -> Value {
    match rng.u8(..8) {
        0 | 1 => plaintext(),
        2 => json!({ "clients": "Plaintext", "secretName": TLS_SECRETS[2].0 }),
        3 | 4 => json!({ "issuer": "Operator" }),
        5 | 6 => {
            let issuer = ["internal", "shared"][rng.usize(..2)];
            json!({ "certManager": { "issuerRef": { "name": issuer } } })
        }
        _ => json!({ "secretName": TLS_SECRETS[rng.usize(..TLS_SECRETS.len())].0 }),
    }
}

/// Whether the user's `spec.tls` asks for TLS on the client ports.
pub(super) fn wants_client_tls(user: &User) -> bool {
    user.get("tls")
        .is_none_or(|tls| tls["clients"] != "Plaintext")
}

/// The start of the name of the CA that the user's `spec.tls` asks for.
pub(super) fn wanted_ca(user: &User) -> &str {
    let tls = user.get("tls").unwrap_or(&Value::Null);
    let own = TLS_SECRETS.iter().find(|it| tls["secretName"] == it.0);
    let issuer = tls["certManager"]["issuerRef"]["name"].as_str();
    issuer.or(own.map(|it| it.1)).unwrap_or(OPERATOR_CA)
}

/// The Secret with the password of the bound client.
pub(super) fn password_secret(cluster: &Cluster) -> Option<&str> {
    if has_tokens(cluster.kind) {
        let mut names = cluster.secrets.names().map(String::as_str);
        return names.find(|name| name.contains(TENANT_TOKEN_PREFIX));
    }
    let auth = cluster.user.get("auth")?;
    let shared = auth["secretName"].as_str();
    shared.or(auth["usersSecretName"].as_str())
}

/// Edits one of the seed's settings. Returns the edit's counter if the spec has changed.
pub(super) fn edit(cluster: &mut Cluster) -> Option<&'static str> {
    let (user, rng) = (&mut cluster.user, &mut cluster.rng);
    // Until then a change of TLS takes effect at once, and a Cache's old member could not
    // reach the staging pod.
    let has_served = !cluster.api.resource["status"]["stable"].is_null();
    match *rng.choice(&user.settings)? {
        Setting::Tls if !has_served && user.settings.contains(&Setting::Persistence) => None,
        Setting::Tls => {
            // The previous value reverts a change that may be in progress.
            let previous = user.previous_tls.take().filter(|_| rng.bool());
            let old = user.get("tls").cloned().unwrap_or_default();
            let others = std::iter::repeat_with(|| any_tls(rng));
            let new = previous.into_iter().chain(others).find(|new| *new != old)?;
            let what = match [&old, &new].map(|it| it["clients"] == "Plaintext") {
                [true, false] => "edit: TLS on",
                [false, true] => "edit: TLS off",
                _ => "edit: issuer",
            };
            user.previous_tls = Some(old);
            user.set("tls", new);
            Some(what)
        }
        Setting::Auth if has_tokens(cluster.kind) => None,
        Setting::Auth => {
            let new = auth(cluster.kind, rng.usize(..2));
            let (new, what) = match user.get("auth") {
                Some(old) if old["anonymous"] == true => (new, "edit: authentication on"),
                Some(old) if *old == new => (anonymous(cluster.kind), "edit: authentication off"),
                _ => (new, "edit: another password Secret"),
            };
            user.set("auth", new);
            Some(what)
        }
        Setting::Password => {
            let name = password_secret(cluster)?.to_owned();
            let password = format!("password-at-{}", cluster.now);
            let polled_at = cluster.now + cluster.rng.i64(0..POLL_INTERVAL);
            cluster.secrets.edit(&name, &password, polled_at);
            cluster.record("edit: password", &format!("{name}, {password}"));
            None
        }
        Setting::Mode if user.members == [1] => {
            user.example = &REPLICATED;
            user.members = vec![3];
            pause_old_member(cluster);
            Some("edit: mode")
        }
        // Several members keep their mode. Most seeds have time for only one or two edits.
        Setting::Persistence | Setting::Mode if is_volatile(user) => {
            user.set("persistence", json!({}));
            pause_old_member(cluster);
            Some("edit: persistence")
        }
        Setting::Persistence | Setting::Mode => None,
    }
}

/// Sometimes pauses a member just before its replacement, for long enough to make it unready.
fn pause_old_member(cluster: &mut Cluster) {
    if cluster.rng.u8(..4) == 0
        && let Some(pod) = cluster.any_pod()
        && cluster.running(&pod).is_some()
    {
        let time = cluster.rng.i64(6000..15_000);
        pause_for(cluster, &pod, time);
    }
}
