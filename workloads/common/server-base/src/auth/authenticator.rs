//! Checks credentials against a Secret, and reloads the Secret when it changes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Result;
use subtle::ConstantTimeEq;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::credentials::DEFAULT_USER;
use super::overlap_file::OverlapFile;
use super::source::{POLL_INTERVAL, Secrets, Source};

/// The name of an authenticated client: a user, a token's file, or [`DEFAULT_USER`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal(pub String);

/// Authenticates clients. A failed reload keeps the previous secrets, and no content of the Secret
/// turns authentication off. The constructors block, and need a tokio runtime.
#[derive(Clone)]
pub struct Authenticator {
    source: Arc<Source>,
    state: watch::Receiver<State>,
    overlap: Arc<OnceLock<OverlapFile>>,
    grace_period: Duration,
}

#[derive(Default)]
struct State {
    secrets: Secrets,
    /// Each principal's previous secret, and when it was replaced.
    previous: BTreeMap<String, (Vec<u8>, Instant)>,
    problem: Option<String>,
}

impl Authenticator {
    /// One password for all clients, if there is a file. Fails if it is unreadable or empty.
    pub fn password(file: Option<&Path>) -> Result<Option<Self>> {
        file.map(|file| Self::load(Source::Password(file.into())))
            .transpose()
    }

    /// One password file per user. Fails if the directory is unreadable.
    pub fn users(dir: &Path) -> Result<Self> {
        Self::load(Source::Users(dir.into()))
    }

    /// One bearer token per file whose name `is_token`. Errors are reported by [`Self::problem`].
    pub fn tokens(dir: &Path, is_token: fn(&str) -> bool) -> Self {
        let source = Source::Tokens(dir.into(), is_token);
        Self::start(source.read(), source)
    }

    fn load(source: Source) -> Result<Self> {
        let first = source.read()?;
        Ok(Self::start(Ok(first), source))
    }

    fn start(first: Result<(Secrets, Option<String>)>, source: Source) -> Self {
        let (source, mut state) = (Arc::new(source), State::default());
        state.update(first);
        let (sender, state) = watch::channel(state);
        let overlap = Arc::new(OnceLock::new());
        tokio::spawn(reload(Arc::clone(&source), Arc::clone(&overlap), sender));
        Self {
            source,
            state,
            overlap,
            grace_period: Duration::ZERO,
        }
    }

    /// Also accepts a replaced secret for this long. Use it where the clients are members, because
    /// the kubelet updates each pod at a different time. A removed principal gets no grace period.
    #[must_use]
    pub fn with_grace_period(self, grace_period: Duration) -> Self {
        Self {
            grace_period,
            ..self
        }
    }

    /// Also accepts what bound clients still use. It applies to all clones.
    #[must_use]
    pub fn with_overlap(self, overlap: &OverlapFile) -> Self {
        self.overlap.get_or_init(|| overlap.clone());
        self
    }

    /// Whether clients without valid credentials are still served.
    pub fn allows_anonymous(&self) -> bool {
        self.overlap
            .get()
            .is_some_and(|it| it.current().allows_anonymous)
    }

    /// The secrets that the overlap adds for a principal.
    pub fn overlapping(&self, principal: &str) -> Vec<Vec<u8>> {
        self.overlap
            .get()
            .map_or_else(Vec::new, |it| it.passwords(principal))
    }

    fn overlaps(&self, principal: &str, given: &[u8]) -> bool {
        self.overlapping(principal).iter().any(|secret| {
            let secret = match *self.source {
                Source::Tokens(..) => secret.trim_ascii(),
                _ => secret.as_slice(),
            };
            secret.ct_eq(given).into()
        })
    }

    /// The holder of these credentials. Secrets are compared in constant time.
    pub fn authenticate(&self, user: Option<&[u8]>, secret: &[u8]) -> Option<Principal> {
        let state = self.state.borrow();
        let holds = |name: &str, secret: &[u8]| {
            state.accepts(name, secret, self.grace_period)
                || state.secrets.contains_key(name) && self.overlaps(name, secret)
        };
        let name = match (user, &*self.source) {
            (Some(user), _) => str::from_utf8(user).ok().filter(|name| holds(name, secret)),
            (None, Source::Password(_)) => holds(DEFAULT_USER, secret).then_some(DEFAULT_USER),
            // Passwords need not be unique, so one alone identifies no user.
            (None, Source::Users(_)) => None,
            (None, Source::Tokens(..)) => {
                let mut names = state.secrets.keys().map(String::as_str);
                names.find(|name| holds(name, secret.trim_ascii()))
            }
        };
        name.map(|name| Principal(name.into()))
    }

    /// The current secrets by principal, for a protocol that derives its own verifiers, as SCRAM does.
    pub fn secrets(&self) -> BTreeMap<String, Vec<u8>> {
        self.state.borrow().secrets.clone()
    }

    /// The current secret of one principal.
    pub fn secret(&self, principal: &str) -> Option<Vec<u8>> {
        self.state.borrow().secrets.get(principal).cloned()
    }

    /// Waits until [`Self::secrets`] changes. Returns false when the runtime shuts down.
    pub async fn changed(&mut self) -> bool {
        self.state.changed().await.is_ok()
    }

    /// Why the Secret, or a part of it, is not in use.
    pub fn problem(&self) -> Option<String> {
        self.state.borrow().problem.clone()
    }
}

impl State {
    fn accepts(&self, name: &str, given: &[u8], grace_period: Duration) -> bool {
        let matches = |secret: &[u8]| bool::from(secret.ct_eq(given));
        self.secrets.get(name).is_some_and(|current| {
            matches(current)
                || self
                    .previous
                    .get(name)
                    .is_some_and(|(previous, replaced_at)| {
                        replaced_at.elapsed() < grace_period && matches(previous)
                    })
        })
    }

    /// Applies the result of a read. Returns whether the secrets changed.
    fn update(&mut self, read: Result<(Secrets, Option<String>)>) -> bool {
        let (secrets, problem) = read.unwrap_or_else(|error| {
            (
                self.secrets.clone(),
                Some(format!("{error:#}; the previous credentials stay in use")),
            )
        });
        if problem != self.problem
            && let Some(problem) = &problem
        {
            tracing::warn!("{problem}");
        }
        self.problem = problem;
        if secrets == self.secrets {
            return false;
        }
        for (name, old) in std::mem::replace(&mut self.secrets, secrets) {
            if self.secrets.get(&name) != Some(&old) {
                self.previous.insert(name, (old, Instant::now()));
            }
        }
        tracing::info!(
            principals = self.secrets.len(),
            "loaded the client credentials"
        );
        true
    }
}

/// Polls the source until the last authenticator is dropped.
async fn reload(
    source: Arc<Source>,
    overlap: Arc<OnceLock<OverlapFile>>,
    state: watch::Sender<State>,
) {
    while !state.is_closed() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let source = Arc::clone(&source);
        let Ok(read) = spawn_blocking(move || source.read()).await else {
            return;
        };
        let is_new = read
            .as_ref()
            .is_ok_and(|(secrets, _)| *secrets != state.borrow().secrets);
        // The kubelet may deliver both files at once, and the old secret must not lapse in between.
        if is_new
            && let Some(overlap) = overlap.get().cloned()
            && spawn_blocking(move || overlap.reload()).await.is_err()
        {
            return;
        }
        state.send_if_modified(|state| state.update(read));
    }
}
