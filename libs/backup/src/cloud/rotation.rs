//! Follows the rotation of a mounted Secret, so that a transfer can outlast its first keys.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Result;
use object_store::CredentialProvider;
use tokio::sync::Mutex;

use super::credentials::StoreCredentials;
use super::provider::{Provider, credential_error};
use super::renewal::{RENEWAL_INTERVAL, Renewing};
use super::settings::ClientSettings;

/// A provider that calls `build` again whenever the Secret has changed, or the store has rejected
/// the token of a workload identity.
pub(super) fn rotating<T, F>(
    credentials: &StoreCredentials,
    settings: &ClientSettings,
    build: F,
) -> Result<Provider<T>>
where
    T: Send + Sync + 'static,
    F: Fn(&StoreCredentials, &ClientSettings) -> Result<Provider<T>> + Send + Sync + 'static,
{
    let build = Arc::new(build);
    let build = move |credentials: &StoreCredentials, settings: &ClientSettings| {
        if !settings.uses_identity {
            return build(credentials, settings);
        }
        let is_rejected = settings.is_rejected.clone();
        let (build, credentials, settings) = (build.clone(), credentials.clone(), settings.clone());
        let build = move || build(&credentials, &settings);
        Ok(Arc::new(Renewing::new(build, is_rejected, RENEWAL_INTERVAL)?) as Provider<T>)
    };
    let provider = build(credentials, settings)?;
    if credentials.secret_dir.is_none() {
        return Ok(provider);
    }
    Ok(Arc::new(Rotating {
        build,
        settings: settings.clone(),
        state: Mutex::new(State {
            read_at: Instant::now(),
            credentials: credentials.clone(),
            provider,
        }),
    }))
}

struct Rotating<T, F> {
    build: F,
    settings: ClientSettings,
    state: Mutex<State<T>>,
}

struct State<T> {
    read_at: Instant,
    credentials: StoreCredentials,
    provider: Provider<T>,
}

impl<T, F> fmt::Debug for Rotating<T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rotating").finish_non_exhaustive()
    }
}

impl<T, F> Rotating<T, F>
where
    F: Fn(&StoreCredentials, &ClientSettings) -> Result<Provider<T>>,
{
    async fn current(&self) -> Result<Provider<T>> {
        let mut state = self.state.lock().await;
        if state.read_at.elapsed() >= self.settings.timeouts.secret {
            let dir = state.credentials.secret_dir.clone();
            let read = move || StoreCredentials::of_member(dir.as_deref());
            let credentials = tokio::task::spawn_blocking(read).await?;
            if credentials != state.credentials {
                state.provider = (self.build)(&credentials, &self.settings)?;
                state.credentials = credentials;
            }
            state.read_at = Instant::now();
        }
        Ok(state.provider.clone())
    }
}

#[async_trait::async_trait]
impl<T, F> CredentialProvider for Rotating<T, F>
where
    T: Send + Sync + 'static,
    F: Fn(&StoreCredentials, &ClientSettings) -> Result<Provider<T>> + Send + Sync,
{
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let provider = self.current().await.map_err(credential_error)?;
        provider.get_credential().await
    }
}
