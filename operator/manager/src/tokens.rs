//! Creates and deletes the Secrets of generated tokens. The operator may not watch Secrets, so it polls for them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{DeleteParams, PostParams, Preconditions};
use quorate_engine::HostError;
use quorate_plan::TokenSecret;

use crate::apply::failure;

const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// When each of a resource's Secrets was last seen.
#[derive(Default)]
pub(crate) struct TokenSecrets(BTreeMap<String, (TokenSecret, Instant)>);

impl TokenSecrets {
    /// Creates the Secret unless it exists, and keeps its inherited metadata current.
    pub async fn ensure(
        &mut self,
        api: &Api<Secret>,
        secret: &TokenSecret,
    ) -> Result<(), HostError> {
        self.0.retain(|_, (_, seen)| seen.elapsed() < POLL_INTERVAL);
        let name = secret.name();
        if self.0.get(name).is_some_and(|(seen, _)| seen == secret) {
            return Ok(());
        }
        let failed = |error| failure(&format!("Secret {name}"), error);
        let params = PostParams::default();
        if let Some(mut live) = api.get_opt(name).await.map_err(failed)? {
            if let Some(metadata) = secret.updated_metadata(&live.metadata) {
                live.metadata = metadata;
                api.replace(name, &params, &live).await.map_err(failed)?;
            }
        } else {
            let random = quorate_client::random_bytes().map_err(HostError::Unavailable)?;
            let new = secret.build(random);
            api.create(&params, &new).await.map_err(failed)?;
        }
        self.0
            .insert(name.to_owned(), (secret.clone(), Instant::now()));
        Ok(())
    }

    /// Deletes the Secret if the operator generated it.
    pub async fn delete(
        &mut self,
        api: &Api<Secret>,
        secret: &TokenSecret,
    ) -> Result<(), HostError> {
        let name = secret.name();
        self.0.remove(name);
        let failed = |error| failure(&format!("Secret {name}"), error);
        let live = api.get_metadata_opt(name).await.map_err(failed)?;
        if let Some(live) = live.filter(|live| secret.is_generated(&live.metadata)) {
            let params = DeleteParams::default().preconditions(Preconditions {
                uid: live.metadata.uid,
                resource_version: None,
            });
            api.delete(name, &params).await.map_err(failed)?;
        }
        Ok(())
    }
}
