//! Watch caches of all nodes and Pods.

use std::fmt::Debug;
use std::sync::Arc;

use futures::{FutureExt, StreamExt};
use kube::runtime::reflector::{Store, store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

const MAX_DELETED: usize = 1024;

/// The objects of one type in all namespaces.
pub(crate) struct Cache<K: Resource<DynamicType = ()> + 'static> {
    store: Store<K>,
    error: watch::Receiver<Option<String>>,
    deleted: mpsc::Receiver<Arc<K>>,
    _watch: AbortOnDropHandle<()>,
}

impl<K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync> Cache<K> {
    /// `trim` drops the fields that are never read.
    pub fn start(client: &Client, trim: fn(&mut K)) -> Self {
        let (store, writer) = store();
        let (set_error, error) = watch::channel(None);
        let (add_deleted, deleted) = mpsc::channel(MAX_DELETED);
        let events = watcher(Api::<K>::all(client.clone()), watcher::Config::default())
            .default_backoff()
            .modify(move |object| {
                (
                    object.meta_mut().managed_fields,
                    object.meta_mut().annotations,
                ) = (None, None);
                trim(object);
            });
        let watch = events.reflect(writer).for_each(move |event| {
            match event {
                Ok(watcher::Event::Delete(object)) => _ = add_deleted.try_send(Arc::new(object)),
                Ok(_) => {}
                Err(error) => {
                    let message = format!("cannot watch {}: {error}", K::plural(&()));
                    tracing::warn!("{message}");
                    set_error.send_replace(Some(message));
                }
            }
            std::future::ready(())
        });
        Self {
            store,
            error,
            deleted,
            _watch: AbortOnDropHandle::new(tokio::spawn(watch)),
        }
    }

    /// The final states of the objects that were deleted since the last call.
    pub fn take_deleted(&mut self) -> Vec<Arc<K>> {
        std::iter::from_fn(|| self.deleted.try_recv().ok()).collect()
    }

    /// Fails until the first list is complete, with the watch's error if it had one.
    pub fn objects(&self) -> Result<Vec<Arc<K>>, Option<String>> {
        match self.store.wait_until_ready().now_or_never() {
            Some(Ok(())) => Ok(self.store.state()),
            _ => Err(self.error.borrow().clone()),
        }
    }
}
