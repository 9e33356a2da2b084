//! OpenAPI descriptions of the registry's parameters, and of the bodies that have no serde type.
#![expect(dead_code, reason = "these types only describe the API")]

use std::collections::BTreeMap;

use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};
use utoipa::{IntoParams, IntoResponses, OpenApi, ToSchema};

use super::state::Level;

/// The schemas that no route names directly.
#[derive(OpenApi)]
#[openapi(components(schemas(RegistryError)))]
pub struct Components;

/// The error responses, in Confluent's format.
pub struct Errors;

impl IntoResponses for Errors {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let errors = [
            ("400", "The request is malformed"),
            ("403", "The request is not allowed"),
            (
                "404",
                "The subject, version, schema or setting does not exist",
            ),
            ("409", "The schema is incompatible"),
            ("422", "The schema, version, level or operation is invalid"),
            ("429", "The registry is busy"),
            ("500", "The registry's topic is unavailable"),
        ];
        BTreeMap::from(errors.map(|(status, description)| {
            let body = Content::new(Some(Ref::from_schema_name(RegistryError::name())));
            let response = ResponseBuilder::new()
                .description(description)
                .content("application/json", body);
            (status.to_owned(), response.into())
        }))
    }
}

#[derive(ToSchema)]
pub struct RegistryError {
    /// Its first three digits are the HTTP status.
    error_code: u16,
    message: String,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
pub struct SubjectPath {
    #[param(example = "orders-value")]
    subject: String,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
pub struct VersionPath {
    #[param(example = "orders-value")]
    subject: String,
    /// A number or `latest`.
    #[param(example = "latest")]
    version: String,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Paging {
    offset: Option<usize>,
    limit: Option<usize>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Deleted {
    /// Includes soft-deleted versions.
    deleted: Option<bool>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Formatting {
    /// `serialized` returns a Protobuf schema as a descriptor in base64.
    format: Option<String>,
}

#[derive(ToSchema)]
pub struct Mode {
    mode: String,
}

#[derive(ToSchema)]
pub struct SubjectVersion {
    subject: String,
    version: i32,
}

#[derive(ToSchema)]
pub struct Compatibility {
    is_compatible: bool,
    messages: Vec<String>,
}

#[derive(ToSchema)]
pub struct ConfigUpdate {
    compatibility: Option<Level>,
    normalize: Option<bool>,
}
