//! List and watch, like client-go's reflector.
//!
//! A watch resumes from its last resourceVersion, and lists again if that has expired. It polls if
//! the user may not watch.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::client::ResourceClient;
use crate::error::ClientError;
use crate::lines::Lines;
use crate::query::{Query, encode, metadata};

/// The server ends each watch after this long, so a longer silence means a dead connection.
const WATCH_SECONDS: u64 = 45;
const IDLE_TIMEOUT: Duration = Duration::from_secs(WATCH_SECONDS + 15);

/// A change of the objects that a query selects.
#[derive(Clone, Debug, PartialEq)]
pub enum WatchEvent {
    /// The object is new or has changed.
    Applied(Value),
    /// The object was deleted or no longer matches. This is its last known state.
    Deleted(Value),
}

/// The changes and the current state of a query's objects. It reconnects to Kubernetes
/// indefinitely, and fails when `quorate up` stops.
#[derive(Debug)]
pub struct Watch {
    query: Query,
    updates: mpsc::Receiver<Result<Update, ClientError>>,
    /// `None` before the first list.
    objects: Option<BTreeMap<Key, Value>>,
    reflector: AbortHandle,
}

/// Namespace, name and UID.
type Key = [String; 3];

#[derive(Debug)]
enum Update {
    List(Vec<Value>),
    Event(WatchEvent),
}

impl ResourceClient {
    /// Starts a watch.
    pub fn watch(&self, query: Query) -> Watch {
        let (sender, updates) = mpsc::channel(16);
        let reflector = Reflector {
            client: self.clone(),
            query: query.clone(),
            updates: sender,
            version: None,
            connection: Connection::New,
        };
        Watch {
            query,
            updates,
            objects: None,
            reflector: tokio::spawn(reflector.run()).abort_handle(),
        }
    }

    /// The pause before a stream is reopened or a list is repeated.
    pub(crate) fn retry_interval(&self) -> Duration {
        Duration::from_millis(if self.kube().is_some() { 1000 } else { 200 })
    }
}

impl Watch {
    /// Waits for changes. The first call returns all objects, which may be none. It is cancel-safe.
    pub async fn next(&mut self) -> Result<Vec<WatchEvent>, ClientError> {
        loop {
            let update = self.updates.recv().await;
            let update = update
                .ok_or_else(|| ClientError::Connection("the watch has ended".to_owned()))??;
            let is_first = self.objects.is_none();
            let events = store(self.objects.get_or_insert_default(), update);
            if is_first || !events.is_empty() {
                return Ok(events);
            }
        }
    }

    /// Like [`Watch::next`] for a query by name: the object's next state, or 404 if it is gone.
    pub async fn next_object(&mut self) -> Result<Value, ClientError> {
        self.next().await?;
        let object = self.objects().next().cloned();
        object.ok_or_else(|| ClientError::not_found(self.query.not_found()))
    }

    /// The objects after the changes returned so far, ordered by namespace and name.
    pub fn objects(&self) -> impl Iterator<Item = &Value> {
        self.objects.iter().flat_map(BTreeMap::values)
    }

    /// One of [`Watch::objects`].
    pub fn get(&self, namespace: &str, name: &str) -> Option<&Value> {
        let first = [namespace, name, ""].map(str::to_owned);
        let (key, object) = self.objects.as_ref()?.range(first..).next()?;
        (key[0] == namespace && key[1] == name).then_some(object)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.reflector.abort();
    }
}

/// Updates `known` and returns what changed, deletions first.
fn store(known: &mut BTreeMap<Key, Value>, update: Update) -> Vec<WatchEvent> {
    let key = |object: &Value| {
        ["namespace", "name", "uid"].map(|field| metadata(object, field).to_owned())
    };
    let (mut gone, present) = match update {
        Update::List(objects) => (std::mem::take(known), objects),
        Update::Event(WatchEvent::Applied(object)) => (BTreeMap::new(), vec![object]),
        Update::Event(WatchEvent::Deleted(object)) => {
            return Vec::from_iter(
                known
                    .remove(&key(&object))
                    .map(|_| WatchEvent::Deleted(object)),
            );
        }
    };
    let mut applied = Vec::new();
    for object in present {
        known.insert(key(&object), object.clone());
        if gone.remove(&key(&object)).as_ref() != Some(&object) {
            applied.push(WatchEvent::Applied(object));
        }
    }
    gone.into_values()
        .map(WatchEvent::Deleted)
        .chain(applied)
        .collect()
}

struct Reflector {
    client: ResourceClient,
    query: Query,
    updates: mpsc::Sender<Result<Update, ClientError>>,
    /// The resourceVersion to watch from; `None` if a list must come first.
    version: Option<String>,
    connection: Connection,
}

#[derive(PartialEq)]
enum Connection {
    New,
    Established,
    Lost,
}

impl Reflector {
    async fn run(mut self) {
        loop {
            let error = match self.list_and_watch().await {
                Err(error) if self.connection == Connection::New || !error.is_transient() => {
                    let _ = self.updates.send(Err(error)).await;
                    return;
                }
                result => result.err(),
            };
            // Requests also fail while the process exits, so the pause comes before the warning.
            sleep(self.client.retry_interval()).await;
            if let Some(error) = error {
                if self.connection == Connection::Established {
                    self.client.warn(&format!("{error} (retrying)"));
                }
                (self.connection, self.version) = (Connection::Lost, None);
            }
        }
    }

    async fn list_and_watch(&mut self) -> Result<(), ClientError> {
        if self.version.is_none() {
            let (objects, version) = match self.client.list_with_version(&self.query).await {
                Ok((objects, version)) => (objects, Some(version)),
                Err(error) if error.is_forbidden() && self.query.name.is_some() => {
                    (self.client.list(&self.query).await?, None)
                }
                Err(error) => return Err(error),
            };
            (self.connection, self.version) = (Connection::Established, version);
            let _ = self.updates.send(Ok(Update::List(objects))).await;
        }
        if let Some(version) = self.version.take() {
            self.version = self.watch_from(version).await?;
        }
        Ok(())
    }

    /// Forwards the events of one request, and returns the version from which to resume.
    async fn watch_from(&self, mut version: String) -> Result<Option<String>, ClientError> {
        let path = format!(
            "{}&watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_SECONDS}&resourceVersion={}",
            self.query.list_path()?,
            encode(&version)
        );
        let mut lines = match self.client.send(Method::GET, &path, None).await {
            Err(ClientError::Refused { .. }) => return Ok(None),
            body => Lines::new(body?),
        };
        let matches = self.query.filter()?;
        while let Ok(Ok(Some(line))) = timeout(IDLE_TIMEOUT, lines.next()).await {
            let mut event: Value = serde_json::from_slice(&line).unwrap_or_default();
            let object = event.get_mut("object").map(Value::take).unwrap_or_default();
            version = metadata(&object, "resourceVersion").to_owned();
            let event = match event["type"].as_str() {
                Some("ADDED" | "MODIFIED") if matches(&object) => WatchEvent::Applied(object),
                Some("ADDED" | "MODIFIED" | "DELETED") => WatchEvent::Deleted(object),
                Some("BOOKMARK") => continue,
                // The version has expired.
                _ => return Ok(None),
            };
            let _ = self.updates.send(Ok(Update::Event(event))).await;
        }
        Ok(Some(version))
    }
}
