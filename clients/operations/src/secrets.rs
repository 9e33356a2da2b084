//! Reads the Secrets that a resource uses, only to remove their values from what is shown.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use quorate_kind_clients::redactor::Redactor;
use quorate_local::resource_types;
use serde_json::Value;

use crate::status::fields::namespace;
use crate::status::reader::{MAX_CONCURRENT_READS, Reader};

const SOURCE: &str = "Secrets (so logs and messages are redacted by pattern only)";

/// A redactor that knows the credentials in a resource and its objects, and the Secrets that they
/// refer to. Failures are recorded in `reader`.
pub async fn redactor<'a>(
    reader: &Reader<'_>,
    resource: &'a Value,
    objects: impl IntoIterator<Item = &'a Value>,
) -> Redactor {
    let own_namespace = namespace(resource);
    // The spec does not name a generated Secret, and no pod may be left that does.
    let kind = resource_types()
        .of_object(resource)
        .and_then(|it| it.custom);
    let auth = kind.map_or(Value::Null, |kind| kind.auth(resource));
    let (mut redactor, mut names) = (Redactor::default(), BTreeSet::new());
    references(&auth, &mut names);
    for object in objects.into_iter().chain([resource]) {
        redactor.learn_from(object);
        if namespace(object) == own_namespace {
            references(object, &mut names);
        }
    }
    let reads = stream::iter(names).map(|name| {
        reader.read(SOURCE, async move {
            match reader.client.secret(own_namespace, name).await {
                Err(error) if error.is_not_found() => Ok(Default::default()),
                result => result,
            }
        })
    });
    let secrets: Vec<_> = reads.buffer_unordered(MAX_CONCURRENT_READS).collect().await;
    for mut data in secrets.into_iter().flatten() {
        // The rest of a Service Binding is addresses and words such as `quorate`.
        if data.get("provider").is_some_and(|it| it == b"quorate") {
            data.retain(|key, value| key == "password" || value.contains(&b'@'));
        }
        for value in data.values() {
            redactor.learn_secret(&String::from_utf8_lossy(value));
        }
    }
    redactor
}

/// The names of the Secrets in a spec, in volumes and in environment variables.
fn references<'a>(value: &'a Value, names: &mut BTreeSet<&'a str>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| references(item, names)),
        Value::Object(fields) => {
            for (key, value) in fields {
                match key.as_str() {
                    "metadata" => continue,
                    "secret" | "secretRef" | "secretKeyRef" => names.extend(value["name"].as_str()),
                    "secretName" | "urlSecret" => names.extend(value.as_str()),
                    key if key.ends_with("SecretName") => names.extend(value.as_str()),
                    _ => {}
                }
                references(value, names);
            }
        }
        _ => {}
    }
}
