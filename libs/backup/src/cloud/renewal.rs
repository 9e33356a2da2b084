//! Keeps a workload identity usable while its service fails, and after the store has revoked its token.
//!
//! `object_store` renews a token minutes before it expires. It fails the request if that renewal
//! fails, and otherwise keeps the token until then, whatever the store responds.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::Result;
use object_store::CredentialProvider;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use super::provider::{Provider, credential_error};

/// How long a request waits for a renewal, and the least time between two failed or forced ones.
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Renewing<T, F> {
    /// Makes a provider that has no token yet.
    build: F,
    interval: Duration,
    /// Set when the store rejects a request in a way that an invalid token could cause.
    is_rejected: Arc<AtomicBool>,
    state: Mutex<State<T>>,
}

struct State<T> {
    provider: Provider<T>,
    built_at: Instant,
    /// The latest token, which is valid as far as the store has said.
    token: Option<Arc<T>>,
    renewal: Option<JoinHandle<object_store::Result<Arc<T>>>>,
    /// Until then, requests do not wait for another renewal.
    postponed_until: Instant,
}

impl<T> State<T> {
    fn new(provider: Provider<T>) -> Self {
        Self {
            provider,
            built_at: Instant::now(),
            token: None,
            renewal: None,
            postponed_until: Instant::now(),
        }
    }
}

impl<T, F: Fn() -> Result<Provider<T>>> Renewing<T, F> {
    pub fn new(build: F, is_rejected: Arc<AtomicBool>, interval: Duration) -> Result<Self> {
        Ok(Self {
            state: Mutex::new(State::new(build()?)),
            build,
            interval,
            is_rejected,
        })
    }
}

impl<T, F> fmt::Debug for Renewing<T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Renewing").finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl<T, F> CredentialProvider for Renewing<T, F>
where
    T: Send + Sync + 'static,
    F: Fn() -> Result<Provider<T>> + Send + Sync,
{
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let mut state = self.state.lock().await;
        // A missing permission also causes rejections, which must not flood the identity service.
        if state.built_at.elapsed() >= self.interval && self.is_rejected.swap(false, Relaxed) {
            *state = State::new((self.build)().map_err(credential_error)?);
        }
        let provider = state.provider.clone();
        let Some(token) = state.token.clone() else {
            drop(state);
            let token = provider.get_credential().await?;
            self.state.lock().await.token = Some(token.clone());
            return Ok(token);
        };
        let is_running = state.renewal.as_ref().map(|it| !it.is_finished());
        if is_running.unwrap_or(Instant::now() < state.postponed_until) {
            return Ok(token);
        }
        // As a task, a slow renewal goes on after this request has stopped waiting.
        let renew = || tokio::spawn(async move { provider.get_credential().await });
        let renewal = state.renewal.get_or_insert_with(renew);
        if let Ok(result) = tokio::time::timeout(self.interval, renewal).await {
            state.renewal = None;
            match result? {
                Ok(renewed) => return Ok(state.token.insert(renewed).clone()),
                // The error is returned once the store rejects the token.
                Err(_) => state.postponed_until = Instant::now() + self.interval,
            }
        }
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;

    use super::*;

    /// Has the number of its creation as its token, while the service is up.
    #[derive(Debug)]
    struct Identity(u32, Arc<AtomicBool>);

    #[async_trait::async_trait]
    impl CredentialProvider for Identity {
        type Credential = u32;

        async fn get_credential(&self) -> object_store::Result<Arc<u32>> {
            let token = self.1.load(Relaxed).then(|| Arc::new(self.0));
            token.ok_or_else(|| credential_error(anyhow::anyhow!("the service is down")))
        }
    }

    #[tokio::test]
    async fn a_token_is_used_until_the_store_rejects_it() {
        let is_up = Arc::new(AtomicBool::new(true));
        let is_rejected = Arc::new(AtomicBool::new(false));
        let built = AtomicU32::new(0);
        let build = || -> Result<Provider<u32>> {
            Ok(Arc::new(Identity(
                built.fetch_add(1, Relaxed),
                is_up.clone(),
            )))
        };
        let interval = Duration::from_millis(10);
        let provider = Renewing::new(build, is_rejected.clone(), interval).unwrap();
        let token = async || {
            tokio::time::sleep(interval).await;
            provider.get_credential().await.map(|it| *it)
        };
        assert_eq!(token().await.unwrap(), 0);
        is_rejected.store(true, Relaxed);
        assert_eq!(token().await.unwrap(), 1);

        is_up.store(false, Relaxed);
        assert_eq!(token().await.unwrap(), 1);
        is_rejected.store(true, Relaxed);
        assert!(token().await.unwrap_err().to_string().contains("is down"));
        is_up.store(true, Relaxed);
        assert_eq!(token().await.unwrap(), 2);
    }
}
