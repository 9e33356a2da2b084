//! Selects objects of one type, and builds their URLs.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_local::{ResourceType, resource_types};
use quorate_plan::{APP, INSTANCE, OWNER_UID};
use serde_json::Value;

use crate::error::ClientError;
use crate::label_selector::LabelSelector;

/// The objects to list or watch.
#[derive(Clone, Debug)]
pub struct Query {
    api_version: String,
    plural: String,
    namespace: Option<String>,
    pub(crate) name: Option<String>,
    labels: Vec<String>,
    fields: Vec<(String, String)>,
}

impl Query {
    /// All objects of a type in a namespace, or with `None` in all namespaces.
    pub fn new(resource: &ResourceType, namespace: Option<&str>) -> Self {
        Self::custom(&resource.api_version, &resource.plural, namespace)
    }

    /// Like [`Query::new`], for one of [`resource_types`] or of the core API group.
    pub fn of(plural: &str, namespace: Option<&str>) -> Self {
        match resource_types().named(plural) {
            Some(resource) => Self::new(resource, namespace),
            None => Self::custom("v1", plural, namespace),
        }
    }

    /// Like [`Query::new`], for any type.
    pub fn custom(api_version: &str, plural: &str, namespace: Option<&str>) -> Self {
        Self {
            api_version: api_version.to_owned(),
            plural: plural.to_owned(),
            namespace: namespace.map(str::to_owned),
            name: None,
            labels: Vec::new(),
            fields: Vec::new(),
        }
    }

    /// The pods of a Quorate resource or a StatefulSet. Other objects have none.
    pub fn pods_of(object: &Value) -> Self {
        let pods = Self::of("pods", Some(metadata(object, "namespace")));
        if let Some(kind) = resource_types().of_object(object).and_then(|it| it.custom) {
            let (app, name) = (kind.kind_names().app, metadata(object, "name"));
            return pods.labels(format!(
                "{APP}={app},{INSTANCE}={name},app.kubernetes.io/managed-by=quorate"
            ));
        }
        match object["spec"]["selector"]["matchLabels"].as_object() {
            Some(labels) if object["kind"] == "StatefulSet" => {
                labels.iter().fold(pods, |pods, (key, value)| {
                    pods.labels(format!("{key}={}", value.as_str().unwrap_or_default()))
                })
            }
            _ => pods.labels(format!("{OWNER_UID}={}", metadata(object, "uid"))),
        }
    }

    /// Requires this name.
    #[must_use]
    pub fn name(mut self, name: impl AsRef<str>) -> Self {
        self.name = Some(name.as_ref().to_owned());
        self.field("metadata.name", name)
    }

    /// Adds a label selector in kubectl's syntax.
    #[must_use]
    pub fn labels(mut self, selector: impl AsRef<str>) -> Self {
        if !selector.as_ref().is_empty() {
            self.labels.push(selector.as_ref().to_owned());
        }
        self
    }

    /// Adds a field selector, such as `involvedObject.uid`.
    #[must_use]
    pub fn field(mut self, path: &str, value: impl AsRef<str>) -> Self {
        self.fields
            .push((path.to_owned(), value.as_ref().to_owned()));
        self
    }

    /// The error message for a query without a match.
    pub fn not_found(&self) -> String {
        match (&self.namespace, &self.name) {
            (Some(namespace), Some(name)) => {
                format!("{} {namespace}/{name} not found", self.plural)
            }
            _ => format!("no matching {} found", self.plural),
        }
    }

    /// The selectors as a predicate, because `quorate up` does not evaluate them.
    pub(crate) fn filter(&self) -> Result<impl Fn(&Value) -> bool + Send + Sync, ClientError> {
        let labels: Result<Vec<LabelSelector>, _> =
            self.labels.iter().map(|text| text.parse()).collect();
        let labels = labels.map_err(ClientError::invalid)?;
        Ok(move |object: &Value| {
            let field = |path: &str| path.split('.').fold(object, |at, key| &at[key]);
            labels.iter().all(|selector| selector.matches(object))
                && self.fields.iter().all(|(path, value)| field(path) == value)
        })
    }

    pub(crate) fn collection_path(&self) -> Result<String, ClientError> {
        let root = if self.api_version.contains('/') {
            "apis"
        } else {
            "api"
        };
        let scope = match &self.namespace {
            Some(namespace) => format!("namespaces/{}/", segment(namespace)?),
            None => String::new(),
        };
        Ok(format!(
            "/{root}/{}/{scope}{}",
            self.api_version, self.plural
        ))
    }

    pub(crate) fn object_path(&self, name: &str) -> Result<String, ClientError> {
        Ok(format!("{}/{}", self.collection_path()?, segment(name)?))
    }

    /// The path with the selectors. Further parameters begin with `&`.
    pub(crate) fn list_path(&self) -> Result<String, ClientError> {
        let fields = self.fields.iter().map(|(path, value)| {
            let value = value
                .replace('\\', "\\\\")
                .replace(',', "\\,")
                .replace('=', "\\=");
            format!("{path}={value}")
        });
        Ok(format!(
            "{}?labelSelector={}&fieldSelector={}",
            self.collection_path()?,
            encode(&self.labels.join(",")),
            encode(&fields.collect::<Vec<_>>().join(","))
        ))
    }
}

pub(crate) fn object_path(
    resource: &ResourceType,
    namespace: &str,
    name: &str,
) -> Result<String, ClientError> {
    Query::new(resource, Some(namespace)).object_path(name)
}

/// A string field of an object's metadata; empty if unset.
pub(crate) fn metadata<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}

pub(crate) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}

fn segment(name: &str) -> Result<String, ClientError> {
    // These would address another object, or the whole collection.
    if matches!(name, "" | "." | "..") || name.contains('/') {
        return Err(ClientError::invalid(format!(
            "`{name}` is not a valid name"
        )));
    }
    Ok(encode(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_addresses_only_one_object() {
        let pods = Query::of("pods", Some("a b"));
        assert_eq!(
            pods.object_path("c?d").unwrap(),
            "/api/v1/namespaces/a%20b/pods/c%3Fd"
        );
        for name in ["", ".", "..", "a/log"] {
            assert!(pods.object_path(name).is_err(), "{name}");
        }
    }
}
