//! Checks credentials against a Secret, and reloads the Secret when it changes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use subtle::ConstantTimeEq;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::credentials::DEFAULT_USER;
use super::source::{Secrets, Source};

const POLL_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 10 } else { 1000 });

/// The name of an authenticated client: a user, a token's file, or [`DEFAULT_USER`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal(pub String);

/// Authenticates clients. A failed reload keeps the previous secrets, and no content of the Secret
/// turns authentication off. The constructors block, and need a tokio runtime.
#[derive(Clone)]
pub struct Authenticator {
    source: Arc<Source>,
    state: watch::Receiver<State>,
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
        tokio::spawn(reload(Arc::clone(&source), sender));
        Self {
            source,
            state,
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

    /// The holder of these credentials. Secrets are compared in constant time.
    pub fn authenticate(&self, user: Option<&[u8]>, secret: &[u8]) -> Option<Principal> {
        let state = self.state.borrow();
        let holds = |name: &str, secret: &[u8]| state.accepts(name, secret, self.grace_period);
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
async fn reload(source: Arc<Source>, state: watch::Sender<State>) {
    while !state.is_closed() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let source = Arc::clone(&source);
        let Ok(read) = spawn_blocking(move || source.read()).await else {
            return;
        };
        state.send_if_modified(|state| state.update(read));
    }
}
