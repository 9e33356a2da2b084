//! The schema registry's HTTP routes. A subject is protected by the ACLs of the topic that has its name, without `-key` or `-value`.

use std::collections::BTreeSet;
use std::sync::Arc;

use ::http::header::CONTENT_TYPE;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::{Extension, Json};
use quorate_commit_log_core::Access;
use quorate_commit_log_core::cluster::acls::Operation::{
    self, AlterConfigs, Delete, Describe, Write,
};
use quorate_server_base::http::admission::Admitted;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::sync::watch;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::error::{Code, Error, Result};
use super::formats::{Encoding, Equality};
use super::openapi::{
    Compatibility, Components, ConfigUpdate, Deleted, Errors, Formatting, Mode, Paging,
    SubjectPath, SubjectVersion, VersionPath,
};
use super::state::{Config, Key, Level, Record, Schema, State, Version};
use super::store::Store;
use crate::data::BrokerHandle;

/// The fields of Confluent's schema requests whose features are missing here. Unknown fields are
/// ignored, as Confluent does.
const UNSUPPORTED_FIELDS: [&str; 4] = [
    "metadata",
    "ruleSet",
    "schemaTagsToAdd",
    "schemaTagsToRemove",
];

type Reply = Result<Json<Value>>;

/// The routes. They need [`extensions`], and the client's `Access` as another.
pub fn routes<S: Clone + Send + Sync + 'static>() -> OpenApiRouter<S> {
    OpenApiRouter::with_openapi(Components::openapi())
        .routes(routes!(root))
        .routes(routes!(subjects))
        .routes(routes!(look_up))
        .routes(routes!(delete))
        .routes(routes!(versions))
        .routes(routes!(register))
        .routes(routes!(version))
        .routes(routes!(delete_version))
        .routes(routes!(version_text))
        .routes(routes!(referrers))
        .routes(routes!(types))
        .routes(routes!(by_id))
        .routes(routes!(text_by_id))
        .routes(routes!(subjects_by_id))
        .routes(routes!(versions_by_id))
        .routes(routes!(compatibility))
        .routes(routes!(version_compatibility))
        .routes(routes!(config))
        .routes(routes!(set_config))
        .routes(routes!(delete_config))
        .routes(routes!(mode))
        .routes(routes!(subject_config))
        .routes(routes!(set_subject_config))
        .routes(routes!(delete_subject_config))
        .routes(routes!(subject_mode))
}

/// The layer that gives the routes their state.
pub fn extensions(
    broker: BrokerHandle,
    skipped: watch::Sender<Option<String>>,
) -> Extension<Arc<Store>> {
    Extension(Arc::new(Store::new(broker, skipped)))
}

/// The topic whose ACLs protect a subject.
pub(super) fn topic_of(subject: &str) -> &str {
    subject
        .strip_suffix("-key")
        .or(subject.strip_suffix("-value"))
        .unwrap_or(subject)
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Target {
    subject: Option<String>,
    version: Option<String>,
    id: i32,
}

/// A request to the registry.
struct Call {
    store: Arc<Store>,
    access: Access,
    target: Target,
    query: Vec<(String, String)>,
    body: Map<String, Value>,
    _memory: Admitted,
}

impl<S: Send + Sync> FromRequest<S> for Call {
    type Rejection = Error;

    async fn from_request(request: Request, state: &S) -> Result<Self> {
        let (mut head, content) = request.into_parts();
        let Path(target) = Path::from_request_parts(&mut head, state)
            .await
            .map_err(|why| Code::BadRequest.with(why))?;
        let Query(query) =
            Query::try_from_uri(&head.uri).map_err(|why| Code::BadRequest.with(why))?;
        let request = Request::from_parts(head.clone(), content);
        let (bytes, memory) = super::body::read(request).await?;
        let mut body = Map::new();
        if !bytes.is_empty() {
            // A web page cannot send these types to another origin.
            let kind = head
                .headers
                .get(CONTENT_TYPE)
                .and_then(|kind| kind.to_str().ok()?.split(';').next());
            Code::BadRequest.unless(
                kind.is_some_and(|kind| kind.ends_with("json")),
                "The Content-Type must be a JSON type.",
            )?;
            body = serde_json::from_slice(&bytes).map_err(|why| Code::BadRequest.with(why))?;
            body.retain(|_, value| !value.is_null());
        }
        let (store, access) = head
            .extensions
            .remove()
            .zip(head.extensions.remove())
            .ok_or_else(|| Code::Forbidden.with("The client is not authenticated."))?;
        Ok(Self {
            store,
            access,
            target,
            query,
            body,
            _memory: memory,
        })
    }
}

impl Call {
    fn subject(&self) -> &str {
        self.target.subject.as_deref().unwrap_or_default()
    }

    fn parameter(&self, name: &str) -> &str {
        self.query
            .iter()
            .find(|one| one.0 == name)
            .map_or("", |one| &one.1)
    }

    fn flag(&self, name: &str) -> bool {
        self.parameter(name).eq_ignore_ascii_case("true")
    }

    fn allows(&self, operation: Operation, subject: &str) -> bool {
        self.access.topic(operation, topic_of(subject))
    }

    /// Applies `offset` and `limit` to a list.
    fn page<T: Into<Value>>(&self, items: impl IntoIterator<Item = T>) -> Value {
        items
            .into_iter()
            .skip(self.parameter("offset").parse().unwrap_or(0))
            .take(self.parameter("limit").parse().unwrap_or(usize::MAX))
            .collect()
    }

    fn refuse_fields(&self, is_refused: impl Fn(&str) -> bool) -> Result<()> {
        let unknown = self.body.keys().find(|field| is_refused(field));
        unknown.map_or(Ok(()), |field| {
            Err(Code::NotPermitted.with(format!("The field {field} is not supported.")))
        })
    }

    fn schema(&self, state: &State) -> Result<Schema> {
        self.refuse_fields(|field| UNSUPPORTED_FIELDS.contains(&field))?;
        let mut schema =
            Schema::deserialize(&self.body).map_err(|why| Code::InvalidSchema.with(why))?;
        for to in &mut schema.references {
            Code::Forbidden.unless(
                self.allows(Describe, &to.subject),
                "No ACL allows Describe on a referenced subject.",
            )?;
            if to.version == -1 {
                to.version = state.version(&to.subject, "latest", false)?.version;
            }
        }
        Ok(schema)
    }

    fn version<'s>(&self, state: &'s State) -> Result<&'s Version> {
        state.version(
            self.subject(),
            self.target.version.as_deref().unwrap_or_default(),
            self.flag("deleted"),
        )
    }

    /// The versions with the requested id that the client may see. There is at least one.
    fn with_id<'s>(&self, state: &'s State) -> Result<Vec<&'s Version>> {
        let found: Vec<_> = state
            .with_id(self.target.id)
            .filter(|one| self.allows(Describe, &one.subject))
            .collect();
        Code::SchemaNotFound
            .unless(!found.is_empty(), "Schema not found.")
            .map(|()| found)
    }

    /// A version in the requested `format`, or else encoded like the schema in the request.
    fn formatted(&self, state: &State, version: &Version) -> Result<Version> {
        // Confluent's Python client caches the response to a descriptor, and cannot parse source text.
        let sent = self.body.get("schema").and_then(Value::as_str);
        let encoding = match (self.parameter("format"), sent) {
            ("serialized", _) => Encoding::Serialized,
            (_, Some(text)) => Encoding::of(version.schema.format, text),
            _ => Encoding::Source,
        };
        state.encoded(version, encoding)
    }

    fn equality(&self, state: &State) -> Equality {
        if self.flag("normalize") || state.config(Some(self.subject())).normalize == Some(true) {
            Equality::Normalized
        } else {
            Equality::Canonical
        }
    }

    async fn read(self, query: fn(&Self, &State) -> Result<Value>) -> Reply {
        self.write(Describe, move |call, state| {
            Ok((query(call, state)?, Vec::new()))
        })
        .await
    }

    async fn write(
        self,
        operation: Operation,
        change: impl Fn(&Self, &State) -> Result<(Value, Vec<Record>)> + Send + Sync + 'static,
    ) -> Reply {
        let is_allowed = match &self.target.subject {
            Some(subject) => self.allows(operation, subject),
            None => operation == Describe || self.access.cluster(operation),
        };
        Code::Forbidden.unless(is_allowed, &format!("No ACL allows {operation:?}."))?;
        Arc::clone(&self.store)
            .update(move |state| change(&self, state))
            .await
            .map(Json)
    }
}

fn text(Json(found): Json<Value>) -> String {
    found["schema"].as_str().unwrap_or_default().into()
}

/// Returns an empty object. Clients use it as a health check.
#[utoipa::path(
    get, path = "/", operation_id = "registry_health",
    responses((status = 200, description = "OK", body = Object)),
)]
async fn root() -> Json<Value> {
    Json(json!({}))
}

/// Lists the supported formats.
#[utoipa::path(
    get, path = "/schemas/types", operation_id = "schema_types",
    responses((status = 200, description = "OK", body = Vec<String>)),
)]
async fn types() -> Json<Value> {
    Json(json!(["AVRO", "JSON", "PROTOBUF"]))
}

/// Returns the global mode, which is always `READWRITE`.
#[utoipa::path(
    get, path = "/mode",
    responses((status = 200, description = "OK", body = Mode)),
)]
async fn mode() -> Json<Value> {
    Json(json!({ "mode": "READWRITE" }))
}

/// Lists the subjects.
#[utoipa::path(
    get, path = "/subjects", operation_id = "list_subjects",
    params(
        ("subjectPrefix" = Option<String>, Query),
        ("deletedOnly" = Option<bool>, Query),
        Deleted,
        Paging,
    ),
    responses((status = 200, description = "OK", body = Vec<String>), Errors),
)]
async fn subjects(call: Call) -> Reply {
    call.read(|call, state| {
        let prefix = call.parameter("subjectPrefix").trim_start_matches(":*:");
        let exists = |name| match state.versions(name, false) {
            Ok(_) => !call.flag("deletedOnly"),
            Err(_) => {
                (call.flag("deleted") || call.flag("deletedOnly"))
                    && state.versions(name, true).is_ok()
            }
        };
        Ok(
            call.page(state.subjects.keys().map(String::as_str).filter(|name| {
                name.starts_with(prefix) && call.allows(Describe, name) && exists(name)
            })),
        )
    })
    .await
}

/// Lists a subject's version numbers.
#[utoipa::path(
    get, path = "/subjects/{subject}/versions", operation_id = "list_versions",
    params(SubjectPath, ("deletedOnly" = Option<bool>, Query), Deleted, Paging),
    responses((status = 200, description = "OK", body = Vec<i32>), Errors),
)]
async fn versions(call: Call) -> Reply {
    call.read(|call, state| {
        let only_deleted = call.flag("deletedOnly");
        let all = state.versions(call.subject(), only_deleted || call.flag("deleted"))?;
        Ok(call.page(
            all.iter()
                .filter(|one| one.deleted || !only_deleted)
                .map(|one| one.version),
        ))
    })
    .await
}

/// Returns a version.
#[utoipa::path(
    get, path = "/subjects/{subject}/versions/{version}", operation_id = "get_version",
    params(VersionPath, Deleted, Formatting),
    responses((status = 200, description = "OK", body = Version), Errors),
)]
async fn version(call: Call) -> Reply {
    call.read(|call, state| Ok(json!(call.formatted(state, call.version(state)?)?)))
        .await
}

/// Returns the text of a version's schema.
#[utoipa::path(
    get, path = "/subjects/{subject}/versions/{version}/schema",
    params(VersionPath, Deleted, Formatting),
    responses((status = 200, description = "OK", body = String), Errors),
)]
async fn version_text(call: Call) -> Result<String> {
    version(call).await.map(text)
}

/// Lists the ids of the schemas that refer to a version.
#[utoipa::path(
    get, path = "/subjects/{subject}/versions/{version}/referencedby",
    params(VersionPath, Deleted, Paging),
    responses((status = 200, description = "OK", body = Vec<i32>), Errors),
)]
async fn referrers(call: Call) -> Reply {
    call.read(|call, state| {
        let version = call.version(state)?.version;
        let found = state
            .referrers(call.subject())
            .filter(|(from, to)| !from.deleted && *to == version);
        Ok(call.page(BTreeSet::from_iter(found.map(|(from, _)| from.id))))
    })
    .await
}

/// Finds the version that has this schema.
#[utoipa::path(
    post, path = "/subjects/{subject}", operation_id = "look_up_schema",
    params(SubjectPath, ("normalize" = Option<bool>, Query), Deleted, Formatting),
    request_body = Schema,
    responses((status = 200, description = "OK", body = Version), Errors),
)]
async fn look_up(call: Call) -> Reply {
    call.read(|call, state| {
        Ok(json!(call.formatted(
            state,
            state.look_up(
                call.subject(),
                &call.schema(state)?,
                call.equality(state),
                call.flag("deleted")
            )?
        )?))
    })
    .await
}

/// Registers a schema, unless the subject has it.
#[utoipa::path(
    post, path = "/subjects/{subject}/versions", operation_id = "register_schema",
    params(SubjectPath, ("normalize" = Option<bool>, Query), Formatting),
    request_body = Schema,
    responses((status = 200, description = "OK", body = Version), Errors),
)]
async fn register(call: Call) -> Reply {
    call.write(Write, |call, state| {
        let (version, records) =
            state.register(call.subject(), &call.schema(state)?, call.equality(state))?;
        for (field, assigned) in [("id", version.id), ("version", version.version)] {
            let wanted = call.body.get(field).and_then(Value::as_i64);
            Code::NotPermitted.unless(
                wanted.is_none_or(|wanted| wanted <= 0 || wanted == i64::from(assigned)),
                &format!("The {field} cannot be chosen: the mode IMPORT is not supported."),
            )?;
        }
        Ok((json!(call.formatted(state, &version)?), records))
    })
    .await
}

/// Deletes a subject, and returns its version numbers.
#[utoipa::path(
    delete, path = "/subjects/{subject}", operation_id = "delete_subject",
    params(SubjectPath, ("permanent" = Option<bool>, Query)),
    responses((status = 200, description = "OK", body = Vec<i32>), Errors),
)]
async fn delete(call: Call) -> Reply {
    call.write(Delete, |call, state| {
        state.delete(
            call.subject(),
            call.target.version.as_deref(),
            call.flag("permanent"),
        )
    })
    .await
}

/// Returns a schema.
#[utoipa::path(
    get, path = "/schemas/ids/{id}", operation_id = "get_schema",
    params(("id" = i32, Path), Formatting),
    responses((status = 200, description = "OK", body = Schema), Errors),
)]
async fn by_id(call: Call) -> Reply {
    call.read(|call, state| {
        Ok(json!(
            call.formatted(state, call.with_id(state)?[0])?.schema
        ))
    })
    .await
}

/// Returns a schema's text.
#[utoipa::path(
    get, path = "/schemas/ids/{id}/schema",
    params(("id" = i32, Path), Formatting),
    responses((status = 200, description = "OK", body = String), Errors),
)]
async fn text_by_id(call: Call) -> Result<String> {
    by_id(call).await.map(text)
}

/// Lists the subjects that have a schema.
#[utoipa::path(
    get, path = "/schemas/ids/{id}/subjects",
    params(("id" = i32, Path), Deleted, Paging),
    responses((status = 200, description = "OK", body = Vec<String>), Errors),
)]
async fn subjects_by_id(call: Call) -> Reply {
    call.read(|call, state| {
        let found = call
            .with_id(state)?
            .into_iter()
            .filter(|one| !one.deleted || call.flag("deleted"));
        Ok(call.page(BTreeSet::from_iter(found.map(|one| one.subject.as_str()))))
    })
    .await
}

/// Lists the versions that have a schema.
#[utoipa::path(
    get, path = "/schemas/ids/{id}/versions",
    params(("id" = i32, Path), Deleted, Paging),
    responses((status = 200, description = "OK", body = Vec<SubjectVersion>), Errors),
)]
async fn versions_by_id(call: Call) -> Reply {
    call.read(|call, state| {
        let found = call
            .with_id(state)?
            .into_iter()
            .filter(|one| !one.deleted || call.flag("deleted"));
        Ok(call.page(found.map(|one| json!({ "subject": one.subject, "version": one.version }))))
    })
    .await
}

/// Checks a schema against a subject's versions.
#[utoipa::path(
    post, path = "/compatibility/subjects/{subject}/versions",
    params(SubjectPath),
    request_body = Schema,
    responses((status = 200, description = "OK", body = Compatibility), Errors),
)]
async fn compatibility(call: Call) -> Reply {
    call.read(|call, state| {
        let versions = match call.target.version.as_deref() {
            None => state.versions(call.subject(), false).unwrap_or_default(),
            Some("latest") => Vec::from_iter(call.version(state)),
            Some(_) => vec![call.version(state)?],
        };
        let why = state.incompatibility(call.subject(), &call.schema(state)?, &versions)?;
        Ok(json!({ "is_compatible": why.is_none(), "messages": why.as_slice() }))
    })
    .await
}

/// Returns the global settings.
#[utoipa::path(
    get, path = "/config",
    responses((status = 200, description = "OK", body = Config), Errors),
)]
async fn config(call: Call) -> Reply {
    call.read(|call, state| {
        let subject = &call.target.subject;
        Code::LevelNotConfigured.unless(
            subject.is_none()
                || call.flag("defaultToGlobal")
                || state.configs.contains_key(subject),
            "The subject has no compatibility level of its own.",
        )?;
        Ok(json!(state.config(subject.as_deref())))
    })
    .await
}

/// Changes the global settings.
#[utoipa::path(
    put, path = "/config",
    request_body = ConfigUpdate,
    responses((status = 200, description = "OK", body = ConfigUpdate), Errors),
)]
async fn set_config(call: Call) -> Reply {
    call.write(AlterConfigs, |call, state| {
        call.refuse_fields(|field| !["compatibility", "normalize"].contains(&field))?;
        Code::InvalidLevel.unless(!call.body.is_empty(), "Set compatibility or normalize.")?;
        let mut body = call.body.clone();
        if let Some(Value::String(name)) = body.get_mut("compatibility") {
            name.make_ascii_uppercase();
        }
        let level = body
            .get("compatibility")
            .map(Level::deserialize)
            .transpose();
        let normalize = body.get("normalize").map(bool::deserialize).transpose();
        let change = Config {
            level: level.map_err(|why| Code::InvalidLevel.with(why))?,
            normalize: normalize
                .map_err(|why| Code::BadRequest.with(format!("normalize: {why}")))?,
        };
        let subject = call.target.subject.clone();
        let config = json!(change.or(state.configs.get(&subject)));
        Ok((body.into(), vec![(Key::Config { subject }, config)]))
    })
    .await
}

/// Resets the global settings, and returns the previous ones.
#[utoipa::path(
    delete, path = "/config",
    responses((status = 200, description = "OK", body = Config), Errors),
)]
async fn delete_config(call: Call) -> Reply {
    call.write(AlterConfigs, |call, state| {
        let subject = call.target.subject.clone();
        Ok((
            json!(state.config(subject.as_deref())),
            vec![(Key::Config { subject }, Value::Null)],
        ))
    })
    .await
}

/// Deletes a version, and returns its number.
#[utoipa::path(
    delete, path = "/subjects/{subject}/versions/{version}",
    params(VersionPath, ("permanent" = Option<bool>, Query)),
    responses(
        (status = 200, description = "OK", body = i32, content_type = "application/json"),
        Errors,
    ),
)]
async fn delete_version(call: Call) -> Reply {
    delete(call).await
}

/// Checks a schema against one version.
#[utoipa::path(
    post, path = "/compatibility/subjects/{subject}/versions/{version}",
    params(VersionPath),
    request_body = Schema,
    responses((status = 200, description = "OK", body = Compatibility), Errors),
)]
async fn version_compatibility(call: Call) -> Reply {
    compatibility(call).await
}

/// Returns a subject's settings.
#[utoipa::path(
    get, path = "/config/{subject}",
    params(SubjectPath, ("defaultToGlobal" = Option<bool>, Query)),
    responses((status = 200, description = "OK", body = Config), Errors),
)]
async fn subject_config(call: Call) -> Reply {
    config(call).await
}

/// Changes a subject's settings.
#[utoipa::path(
    put, path = "/config/{subject}",
    params(SubjectPath),
    request_body = ConfigUpdate,
    responses((status = 200, description = "OK", body = ConfigUpdate), Errors),
)]
async fn set_subject_config(call: Call) -> Reply {
    set_config(call).await
}

/// Resets a subject's settings, and returns the previous ones.
#[utoipa::path(
    delete, path = "/config/{subject}",
    params(SubjectPath),
    responses((status = 200, description = "OK", body = Config), Errors),
)]
async fn delete_subject_config(call: Call) -> Reply {
    delete_config(call).await
}

/// Returns a subject's mode, which is always `READWRITE`.
#[utoipa::path(
    get, path = "/mode/{subject}",
    params(SubjectPath),
    responses((status = 200, description = "OK", body = Mode)),
)]
async fn subject_mode() -> Json<Value> {
    mode().await
}
