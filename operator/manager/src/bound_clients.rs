//! Finds the bound clients of a resource in the caches of their kinds.

use futures::FutureExt;
use kube::Error;
use kube::api::{DynamicObject, ListParams};
use quorate_engine::HostError;
use quorate_plan::{AnyKind, BoundClient};

use crate::apply::failure;
use crate::caches::all_of;
use crate::dependencies::Source;

impl Source<'_> {
    /// The clients in the caches that have synced.
    pub fn cached_clients(&self, kind: &dyn AnyKind, name: &str) -> Vec<BoundClient> {
        let mut found = Vec::new();
        for client in BoundClient::kinds() {
            if let Some((store, _)) = self.resources.get(&client.names().plural) {
                for object in store.state() {
                    found.extend(self.uses(client, &object, (kind, name)));
                }
            }
        }
        found.sort_by(|a, b| a.name.cmp(&b.name));
        found
    }

    /// All clients. One that a restarted operator overlooked would lose its password at once.
    pub async fn clients(
        &self,
        kind: &dyn AnyKind,
        name: &str,
    ) -> Result<Vec<BoundClient>, HostError> {
        let mut found = Vec::new();
        for client in Vec::from_iter(BoundClient::kinds()) {
            let plural = &client.names().plural;
            let Some((store, resource)) = self.resources.get(plural) else {
                continue;
            };
            if store.wait_until_ready().now_or_never().is_some() {
                continue;
            }
            let api = all_of(self.client, Some(self.namespace), resource);
            match api.list(&ListParams::default()).await {
                Ok(list) => {
                    for object in &list.items {
                        found.extend(self.uses(client, object, (kind, name)));
                    }
                }
                // The operator does not run a kind whose CRD or permission is missing.
                Err(Error::Api(status)) if matches!(status.code, 403 | 404) => {}
                Err(error) => return Err(failure(plural, error)),
            }
        }
        found.extend(self.cached_clients(kind, name));
        Ok(found)
    }

    fn uses(
        &self,
        client: &dyn AnyKind,
        object: &DynamicObject,
        server: (&dyn AnyKind, &str),
    ) -> Vec<BoundClient> {
        match (&object.metadata.namespace, &object.metadata.name) {
            (Some(namespace), Some(name)) if namespace == self.namespace => {
                BoundClient::find((client, name), &object.data["status"], server)
            }
            _ => Vec::new(),
        }
    }
}
