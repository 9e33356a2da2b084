//! Reads: objects, lists, and the pods, events and Secrets of a resource.

use std::collections::BTreeMap;

use http::Method;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use quorate_local::ResourceType;
use serde_json::{Value, json};

use crate::client::ResourceClient;
use crate::error::ClientError;
use crate::query::{Query, encode, metadata, object_path};

const PAGE_SIZE: usize = 500;

impl ResourceClient {
    /// One object, or without a name a `List`.
    pub async fn get(
        &self,
        resource: &ResourceType,
        namespace: Option<&str>,
        name: Option<&str>,
    ) -> Result<Value, ClientError> {
        let Some(name) = name else {
            let items = self.list(&Query::new(resource, namespace)).await?;
            return Ok(json!({ "apiVersion": "v1", "kind": "List", "items": items }));
        };
        let path = object_path(resource, namespace.unwrap_or(self.namespace()), name)?;
        self.request(Method::GET, &path, None).await
    }

    /// One object, or `None` if it does not exist.
    pub async fn find(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Value>, ClientError> {
        Ok(self
            .list(&Query::new(resource, Some(namespace)).name(name))
            .await?
            .pop())
    }

    /// The matching objects. Events are sorted by time. A query by name needs only the `get` verb.
    pub async fn list(&self, query: &Query) -> Result<Vec<Value>, ClientError> {
        let Some(name) = &query.name else {
            return Ok(self.list_with_version(query).await?.0);
        };
        match self
            .request(Method::GET, &query.object_path(name)?, None)
            .await
        {
            Err(error) if error.is_not_found() => Ok(Vec::new()),
            found => Ok(Vec::from_iter(Some(found?).filter(query.filter()?))),
        }
    }

    /// The matching objects, and the resourceVersion from which to watch them.
    pub(crate) async fn list_with_version(
        &self,
        query: &Query,
    ) -> Result<(Vec<Value>, String), ClientError> {
        let (path, matches) = (query.list_path()?, query.filter()?);
        let (mut objects, mut token) = (Vec::new(), String::new());
        loop {
            let path = format!("{path}&limit={PAGE_SIZE}&continue={token}");
            let mut page = self.request(Method::GET, &path, None).await?;
            let items = match page.get_mut("items").map(Value::take) {
                Some(Value::Array(items)) if items.iter().all(Value::is_object) => items,
                Some(Value::Null) => Vec::new(),
                _ => return Err(self.connection_error("the response is not a list")),
            };
            // Kubernetes omits the type of built-in items.
            let kind = page["kind"]
                .as_str()
                .and_then(|kind| kind.strip_suffix("List"));
            for mut item in items.into_iter().filter(&matches) {
                item["kind"] = json!(kind);
                item["apiVersion"] = page["apiVersion"].clone();
                objects.push(item);
            }
            token = encode(metadata(&page, "continue"));
            if token.is_empty() {
                if kind == Some("Event") {
                    sort_events(&mut objects);
                }
                return Ok((objects, metadata(&page, "resourceVersion").to_owned()));
            }
        }
    }

    /// The pods of a resource, ordered by pool and ordinal.
    pub async fn pods_of(&self, object: &Value) -> Result<Vec<Value>, ClientError> {
        let mut pods = self.list(&Query::pods_of(object)).await?;
        pods.sort_by_cached_key(|pod| {
            let parts = metadata(pod, "name").rsplit_once('-');
            parts.map(|(set, ordinal)| (set.to_owned(), ordinal.parse::<u32>().ok()))
        });
        Ok(pods)
    }

    /// The events of one object, oldest first.
    pub async fn events_of(&self, object: &Value) -> Result<Vec<Value>, ClientError> {
        let events = Query::of("events", Some(metadata(object, "namespace")));
        self.list(&events.field("involvedObject.uid", metadata(object, "uid")))
            .await
    }

    /// The decoded data of a Secret.
    pub async fn secret(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<BTreeMap<String, Vec<u8>>, ClientError> {
        let path = Query::of("secrets", Some(namespace)).object_path(name)?;
        let secret: Secret = serde_json::from_value(self.request(Method::GET, &path, None).await?)
            .map_err(|_| {
                ClientError::invalid(format!("the data of Secret `{name}` is not base64"))
            })?;
        Ok(secret
            .data
            .into_iter()
            .flatten()
            .map(|(key, value)| (key, value.0))
            .collect())
    }

    /// The version of the API server, such as `{"gitVersion": "v1.2.3"}`.
    pub async fn version(&self) -> Result<Value, ClientError> {
        self.request(Method::GET, "/version", None).await
    }
}

/// When an event last occurred. The two Event APIs record that in different fields.
pub fn event_time(event: &Value) -> Option<Timestamp> {
    let fields = [
        "/series/lastObservedTime",
        "/lastTimestamp",
        "/eventTime",
        "/metadata/creationTimestamp",
    ];
    fields
        .iter()
        .find_map(|field| event.pointer(field)?.as_str()?.parse().ok())
}

/// Most timestamps have whole seconds, so within a second the order of the writes decides.
fn sort_events(events: &mut [Value]) {
    events.sort_by_cached_key(|event| {
        let version = metadata(event, "resourceVersion").parse::<u64>().ok();
        (event_time(event).map(Timestamp::as_second), version)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_both_apis_sort_by_their_last_occurrence() {
        let at = |second: &str| format!("2026-01-01T00:00:{second}Z");
        let sorted = [
            json!({ "eventTime": at("01.5"), "lastTimestamp": null, "metadata": { "resourceVersion": "9" } }),
            json!({ "lastTimestamp": at("01"), "metadata": { "resourceVersion": "10" } }),
            json!({ "eventTime": at("00"), "series": { "lastObservedTime": at("02") } }),
        ];
        let mut events = sorted.clone();
        events.reverse();
        sort_events(&mut events);
        assert_eq!(events, sorted);
    }
}
