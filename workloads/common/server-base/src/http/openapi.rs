//! `/openapi.json`: the OpenAPI document of a client API, generated from its routes.
//!
//! A handler's `#[utoipa::path]` gives its route, parameters and own responses. This module adds
//! what all operations share: the security scheme, the common errors and the body of every error.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use serde_json::{Map, Value, json};
use utoipa::openapi::OpenApi;
use utoipa::{IntoParams, PartialSchema, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::route_table::RouteTable;

/// The path of the document.
pub const PATH: &str = "/openapi.json";

/// The errors that any operation may return. An operation's own description takes precedence.
const COMMON_ERRORS: [(&str, &str); 11] = [
    ("400", "The request is invalid"),
    ("401", "The credentials are missing or wrong"),
    ("403", "The client, host or origin is not allowed"),
    ("404", "The object or path does not exist"),
    ("408", "The body did not arrive in time"),
    ("413", "A size limit is exceeded"),
    ("415", "The content coding is not supported"),
    ("429", "A queue is full or a limit is reached"),
    ("500", "The member failed"),
    ("503", "The service is temporarily unavailable"),
    ("504", "The outcome is unknown"),
];

/// How the clients of an API authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// A user and a password, if the resource enables authentication.
    OptionalBasic,
    /// A bearer token, if the resource enables authentication.
    OptionalBearer,
    /// A bearer token on every request.
    Bearer,
}

/// The routes of `api`, with its document at [`PATH`].
pub fn publish<S: Clone + Send + Sync + 'static>(
    kind: &str,
    security: Security,
    api: OpenApiRouter<S>,
) -> RouteTable<S> {
    let (router, api) = api.split_for_parts();
    let (entries, document) = complete(kind, security, &api);
    RouteTable { router, entries }.get(PATH, ([(CONTENT_TYPE, "application/json")], document))
}

/// Adds the shared parts to a document. Also returns its routes.
fn complete(kind: &str, security: Security, api: &OpenApi) -> (Vec<String>, Bytes) {
    let (mut entries, mut paths) = (Vec::new(), Map::new());
    for (path, item) in &api.paths.paths {
        let mut item = json!(item);
        for (method, operation) in item.as_object_mut().expect("a path item is an object") {
            entries.push(format!("{} {path}", method.to_uppercase()));
            add_errors(&mut operation["responses"]);
        }
        // OpenAPI has no wildcards. A client percent-encodes the slashes instead.
        paths.insert(path.replace("{*", "{"), item);
    }
    let (scheme, requirements) = match security {
        Security::OptionalBasic => ("basic", json!([{ "basic": [] }, {}])),
        Security::OptionalBearer => ("bearer", json!([{ "bearer": [] }, {}])),
        Security::Bearer => ("bearer", json!([{ "bearer": [] }])),
    };
    let mut components = json!(api.components);
    components["schemas"]["Problem"] = json!(ProblemSchema::schema());
    components["securitySchemes"][scheme] = json!({ "type": "http", "scheme": scheme });
    let document = json!({
        "openapi": api.openapi,
        "info": { "title": format!("Quorate {kind}"), "version": env!("CARGO_PKG_VERSION") },
        "paths": paths,
        "components": components,
        "security": requirements,
    });
    (entries, document.to_string().into())
}

fn add_errors(responses: &mut Value) {
    let responses = responses.as_object_mut().expect("responses are an object");
    for (status, description) in COMMON_ERRORS {
        responses
            .entry(status)
            .or_insert_with(|| json!({ "description": description }));
    }
    for (status, response) in responses {
        if status.starts_with(['4', '5']) || status == "307" {
            response["content"]["application/problem+json"]["schema"]["$ref"] =
                "#/components/schemas/Problem".into();
        }
        if status == "429" || status == "503" {
            response["headers"]["Retry-After"]["schema"]["type"] = "integer".into();
        }
    }
}

/// Problem details (RFC 9457).
#[derive(ToSchema)]
#[schema(as = Problem)]
pub struct ProblemSchema {
    /// A URI that identifies the error.
    pub r#type: String,
    /// A short name of the error.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// The cause and the next step.
    pub detail: String,
    /// The field, parameter or header that is wrong.
    pub field: Option<String>,
    /// The current leader, if it is known.
    pub leader: Option<String>,
}

/// Arbitrary bytes.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
pub struct RawBytes(pub Bytes);

/// The headers of a conditional request.
#[derive(IntoParams)]
#[into_params(parameter_in = Header, rename_all = "kebab-case")]
pub struct ConditionHeaders {
    /// An entity tag that the value must have, or `*` if the key must exist.
    #[param(nullable = false)]
    pub if_match: Option<String>,
    /// An entity tag that the value must not have, or `*` if the key must not exist.
    #[param(nullable = false)]
    pub if_none_match: Option<String>,
}
