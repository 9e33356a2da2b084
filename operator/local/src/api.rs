//! The API server of `quorate up`: a subset of the Kubernetes API on a Unix socket, with the same paths, bodies and errors.
//!
//! It serves `GET` (get, list, watch, pod logs), `PATCH` (apply, merge patch, scale) and `DELETE`. It adds two subresources, whose
//! `PATCH` is a dry run. `preview` returns the object that an apply would store. `forecast` returns what the operator would do with it.
//!
//! There is no authorization. Access is restricted by the socket's directory, which has mode 0700.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::UnixListener;

use crate::admission::{Applied, apply, desired_on_node, patch, scale};
use crate::logs::{LogOptions, stream_log};
use crate::node::Node;
use crate::resources::{ResourceType, Writers};
use crate::store::{ObjectKey, StoreError};
use crate::watch::watch;

/// Above the object size limit, so that an oversized object gets a specific error.
const MAX_BODY_BYTES: usize = 8 << 20;

/// The content type of a JSON merge patch.
const MERGE: &str = "application/merge-patch+json";

/// Where `quorate up` reports its version, as an API server does.
const VERSION_PATH: &str = "/version";

/// Serves the control socket until it is dropped.
pub(crate) async fn serve(listener: UnixListener, node: Arc<Node>) {
    let router = Router::new()
        .fallback(handle)
        .layer(axum::extract::DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(from_fn_with_state(Arc::clone(&node), warn))
        .with_state(node);
    // It ends only when dropped: accept errors on our own socket are transient.
    let _ = axum::serve(listener, router).await;
}

/// Adds a `Warning` header while the store cannot write to disk. The CLI prints it.
async fn warn(State(node): State<Arc<Node>>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    if let Some(write_error) = node.store.write_error() {
        let text = format!(
            "299 - \"the data shown may be stale: {}\"",
            write_error.escape_default()
        );
        if let Ok(value) = HeaderValue::try_from(text) {
            response.headers_mut().insert(header::WARNING, value);
        }
    }
    response
}

/// A parsed request path.
#[derive(Debug, PartialEq, Eq)]
struct Target {
    plural: String,
    namespace: Option<String>,
    name: Option<String>,
    subresource: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Parameters {
    #[serde(default)]
    follow: bool,
    tail_lines: Option<usize>,
    #[serde(default)]
    watch: bool,
    resource_version: Option<u64>,
    timeout_seconds: Option<u64>,
    field_selector: Option<String>,
}

async fn handle(
    State(node): State<Arc<Node>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    Query(parameters): Query<Parameters>,
    body: Bytes,
) -> Result<Response, StoreError> {
    if method == Method::GET && uri.path() == VERSION_PATH {
        let version = concat!("v", env!("CARGO_PKG_VERSION"));
        return Ok(axum::Json(json!({ "gitVersion": version })).into_response());
    }
    let mut types = node.store.types.iter();
    let found = types.find_map(|resource| Some((resource, target(resource, uri.path())?)));
    let Some((resource, target)) = found else {
        return Ok(status_response(
            StatusCode::NOT_FOUND,
            "NotFound",
            format!("`quorate up` has no resource at {}", uri.path()),
        ));
    };
    match (method, target) {
        (
            Method::GET,
            Target {
                name: Some(name),
                namespace: Some(namespace),
                subresource: Some(part),
                ..
            },
        ) if part == "log" && resource.plural == "pods" => log(
            &node,
            &ObjectKey::new("pods", &namespace, &name),
            &parameters,
        ),
        (Method::GET, target) if parameters.watch && target.name.is_none() => {
            let version = parameters.resource_version.ok_or_else(|| {
                StoreError::Invalid("a watch needs the resourceVersion of a list".to_owned())
            })?;
            let timeout = parameters
                .timeout_seconds
                .map_or(Duration::MAX, Duration::from_secs);
            let selects = move |key: &ObjectKey| {
                key.plural == target.plural
                    && target
                        .namespace
                        .as_ref()
                        .is_none_or(|name| *name == key.namespace)
            };
            Ok(watch(node, version, timeout, selects).into_response())
        }
        (Method::GET, target) => read(&node, resource, &target, &parameters),
        (Method::PATCH, target) if target.subresource.as_deref() == Some("forecast") => {
            handle_dry_run(&node, &body).await
        }
        (Method::PATCH, target) if is_merge(&headers) => merge(&node, resource, &target, &body),
        (Method::PATCH, target) => handle_patch(&node, resource, &target, &body),
        (Method::DELETE, target) => delete(&node, resource, &target, &body),
        (method, _) => Ok(status_response(
            StatusCode::METHOD_NOT_ALLOWED,
            "MethodNotAllowed",
            format!("{method}: `quorate up` supports GET, PATCH (apply) and DELETE"),
        )),
    }
}

fn target(resource: &ResourceType, path: &str) -> Option<Target> {
    let base = resource.path(None);
    let version = base.strip_suffix(&resource.plural)?;
    let mut steps = path
        .strip_prefix(version)?
        .trim_end_matches('/')
        .split('/')
        .map(str::to_owned);
    let first = steps.next()?;
    let (namespace, plural) = if first == "namespaces" {
        (Some(steps.next()?), steps.next()?)
    } else {
        (None, first)
    };
    let target = Target {
        plural,
        namespace,
        name: steps.next(),
        subresource: steps.next(),
    };
    (target.plural == resource.plural && steps.next().is_none()).then_some(target)
}

fn key(target: &Target) -> Result<ObjectKey, StoreError> {
    match (&target.namespace, &target.name) {
        (Some(namespace), Some(name)) => Ok(ObjectKey::new(&target.plural, namespace, name)),
        _ => Err(StoreError::Invalid(
            "name one object: .../namespaces/NAMESPACE/PLURAL/NAME".to_owned(),
        )),
    }
}

fn read(
    node: &Node,
    resource: &ResourceType,
    target: &Target,
    parameters: &Parameters,
) -> Result<Response, StoreError> {
    if target.name.is_none() {
        // The client evaluates all selectors. This one is also applied here, because the events of
        // all resources are too many to send for each refresh of the console.
        let selector = parameters.field_selector.as_deref().unwrap_or_default();
        let subject = selector
            .split(',')
            .find_map(|it| it.strip_prefix("involvedObject.uid="));
        let pick = |object: &Value| {
            let is_selected = subject.is_none_or(|uid| object["involvedObject"]["uid"] == uid);
            is_selected.then(|| object.clone())
        };
        let namespace = target.namespace.as_deref();
        let (items, version) = node
            .store
            .select_with_version(&resource.plural, namespace, pick);
        let metadata = json!({ "resourceVersion": version.to_string() });
        let list = json!({ "apiVersion": resource.api_version, "kind": format!("{}List", resource.kind), "metadata": metadata, "items": items });
        return Ok(axum::Json(list).into_response());
    }
    Ok(axum::Json(node.store.require(&key(target)?)?).into_response())
}

fn parse_body(body: &[u8]) -> Result<Value, StoreError> {
    serde_json::from_slice(body)
        .map_err(|error| StoreError::Invalid(format!("the body is not valid JSON: {error}")))
}

/// `PATCH` applies a whole document, or sets `spec.replicas` on the `scale` subresource.
fn handle_patch(
    node: &Node,
    resource: &ResourceType,
    target: &Target,
    body: &[u8],
) -> Result<Response, StoreError> {
    let key = key(target)?;
    let document = parse_body(body)?;
    match target.subresource.as_deref() {
        None if ObjectKey::of(&resource.plural, &document)? == key => {
            let outcome = apply(node, &document)?;
            let status = match outcome.applied {
                Applied::Created => StatusCode::CREATED,
                Applied::Configured | Applied::Unchanged => StatusCode::OK,
            };
            Ok((status, axum::Json(outcome.object)).into_response())
        }
        None => Err(StoreError::Invalid(
            "the document and the path name different objects".to_owned(),
        )),
        Some("preview") => {
            let stored = desired_on_node(node, &document, node.store.get(&key).as_ref())?;
            Ok(axum::Json(stored).into_response())
        }
        Some("scale") => {
            let replicas = document["spec"]["replicas"].as_i64();
            let replicas = replicas
                .ok_or_else(|| StoreError::Invalid("spec.replicas must be a number".to_owned()))?;
            let version = document["metadata"]["resourceVersion"].as_str();
            Ok(axum::Json(scale(node, resource, &key, replicas, version)?).into_response())
        }
        Some(part) => Err(StoreError::Invalid(format!(
            "`quorate up` has no subresource `{part}`"
        ))),
    }
}

/// Serves the `forecast` subresource: a dry run of applying the document, which changes nothing.
async fn handle_dry_run(node: &Arc<Node>, body: &[u8]) -> Result<Response, StoreError> {
    let document = parse_body(body)?;
    let result = crate::predict::predict_on_node(node, &document).await?;
    Ok(axum::Json(result).into_response())
}

/// Returns 403 for a type that only the controllers in `quorate up` may write.
fn reject_read_only(resource: &ResourceType) -> Option<Response> {
    let message = || {
        format!(
            "a {} is managed by `quorate up`; change or delete the resource that owns it",
            resource.kind
        )
    };
    let is_read_only = resource.writers == Writers::Controllers;
    is_read_only.then(|| status_response(StatusCode::FORBIDDEN, "Forbidden", message()))
}

fn is_merge(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind == MERGE)
}

/// A merge patch of the annotations or of the spec.
fn merge(
    node: &Node,
    resource: &ResourceType,
    target: &Target,
    body: &[u8],
) -> Result<Response, StoreError> {
    if let Some(refused) = reject_read_only(resource) {
        return Ok(refused);
    }
    let key = key(target)?;
    let changes = parse_body(body)?;
    if !is_supported_patch(&changes) {
        return Err(StoreError::Invalid(
            "a merge patch changes either metadata.annotations or spec".to_owned(),
        ));
    }
    Ok(axum::Json(patch(node, resource, &key, &changes)?).into_response())
}

/// Whether a patch changes only the annotations or only the spec. It may have a precondition.
fn is_supported_patch(patch: &Value) -> bool {
    let mut expected = match patch.get("spec") {
        Some(spec) => json!({ "spec": spec }),
        None => {
            json!({ "metadata": { "annotations": patch["metadata"]["annotations"].as_object() } })
        }
    };
    if let Some(version) = patch["metadata"]["resourceVersion"].as_str() {
        expected["metadata"]["resourceVersion"] = json!(version);
    }
    *patch == expected
}

fn delete(
    node: &Node,
    resource: &ResourceType,
    target: &Target,
    body: &[u8],
) -> Result<Response, StoreError> {
    if let Some(refused) = reject_read_only(resource) {
        return Ok(refused);
    }
    let options: Value = serde_json::from_slice(body).unwrap_or_default();
    let key = key(target)?;
    node.store
        .delete(&key, options["preconditions"]["uid"].as_str())?;
    let status = json!({ "apiVersion": "v1", "kind": "Status", "status": "Success", "details": { "name": key.name, "kind": key.plural } });
    Ok(axum::Json(status).into_response())
}

fn log(node: &Node, key: &ObjectKey, parameters: &Parameters) -> Result<Response, StoreError> {
    let files = node.pod_files(key);
    // The log of a deleted pod stays readable.
    if !files.log().exists() {
        return Err(StoreError::NotFound(key.clone()));
    }
    let options = LogOptions {
        tail: parameters.tail_lines,
        follow: parameters.follow,
        ..LogOptions::default()
    };
    let chunks = stream_log(&node.dir, &key.namespace, &key.name, &options)
        .map_err(|error| StoreError::Invalid(error.to_string()))?;
    let headers = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

impl IntoResponse for StoreError {
    fn into_response(self) -> Response {
        let (status, reason) = match &self {
            StoreError::NotFound(_) => (StatusCode::NOT_FOUND, "NotFound"),
            StoreError::Exists(_) => (StatusCode::CONFLICT, "AlreadyExists"),
            StoreError::Conflict(_) | StoreError::Quarantined { .. } => {
                (StatusCode::CONFLICT, "Conflict")
            }
            StoreError::Invalid(_) => (StatusCode::UNPROCESSABLE_ENTITY, "Invalid"),
            StoreError::State(_) => (StatusCode::INTERNAL_SERVER_ERROR, "InternalError"),
        };
        status_response(status, reason, self.to_string())
    }
}

fn status_response(code: StatusCode, reason: &str, message: String) -> Response {
    let status = json!({ "apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": reason, "message": message, "code": code.as_u16() });
    (code, axum::Json(status)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::resource_types;

    #[test]
    fn a_merge_patch_may_have_a_precondition_but_no_other_metadata() {
        for (metadata, is_supported) in [
            (json!({ "resourceVersion": "7" }), true),
            (json!({ "resourceVersion": 7 }), false),
            (json!({ "resourceVersion": "7", "uid": "other" }), false),
            (json!({ "annotations": {} }), false),
        ] {
            let patch = json!({ "metadata": metadata, "spec": {} });
            assert_eq!(is_supported_patch(&patch), is_supported, "{patch}");
        }
        assert!(!is_supported_patch(&json!([])));
    }

    #[test]
    fn paths_match_the_kubernetes_api() {
        let of = |name: &str, path: &str| target(resource_types().named(name).unwrap(), path);
        let expected = |namespace: Option<&str>, name: Option<&str>, part: Option<&str>| {
            let text = |text: Option<&str>| text.map(str::to_owned);
            Some(Target {
                plural: "pods".into(),
                namespace: text(namespace),
                name: text(name),
                subresource: text(part),
            })
        };
        assert_eq!(of("pods", "/api/v1/pods"), expected(None, None, None));
        assert_eq!(
            of("pods", "/api/v1/namespaces/a/pods/"),
            expected(Some("a"), None, None)
        );
        assert_eq!(
            of("pods", "/api/v1/namespaces/a/pods/b/log"),
            expected(Some("a"), Some("b"), Some("log"))
        );
        for other in [
            "/api/v1/namespaces/a/secrets",
            "/apis/apps/v1/pods",
            "/api/v1/namespaces/a/pods/b/log/x",
            "/",
            "/api/v1/namespaces",
        ] {
            assert_eq!(of("pods", other), None, "{other}");
        }
    }
}
