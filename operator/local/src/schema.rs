//! Strict field validation of a manifest, like `kubectl --validate=strict`: unknown fields and wrong types at every level. Part
//! of `quorate up`, which runs pods as local processes.
//!
//! It checks the document as written, before it is merged with a stored object. Admission checks the values.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use jiff::{Span, SpanRelativeTo};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::schemars::JsonSchema;
use k8s_openapi::schemars::generate::SchemaSettings;
use quorate_api::quantity;
use quorate_plan::AnyKind;
use serde_json::{Value, json};

/// The longest name of a Kubernetes object.
const MAX_NAME_BYTES: usize = 253;
/// How much of a key or value an error quotes.
const MAX_QUOTED_CHARS: usize = 40;

/// Validates documents. It builds the schema of each kind once.
#[derive(Debug, Default)]
pub struct Schemas {
    by_kind: BTreeMap<String, Value>,
}

impl Schemas {
    /// Every unknown field and wrong type of a document, each as `PATH: CAUSE`. `status` is ignored. A kind without a schema
    /// here has only its metadata checked.
    pub fn errors(&mut self, document: &Value) -> Vec<String> {
        let mut errors = Vec::new();
        let metadata = &document["metadata"];
        for (path, value) in [
            ("apiVersion", &document["apiVersion"]),
            ("kind", &document["kind"]),
            ("metadata.name", &metadata["name"]),
            ("metadata.namespace", &metadata["namespace"]),
        ] {
            if value.as_str().is_some_and(|it| it.len() > MAX_NAME_BYTES) {
                errors.push(format!("{path}: must be at most {MAX_NAME_BYTES} bytes"));
            }
        }
        let Some(schema) = self.of(document) else {
            check("metadata", metadata_schema(), metadata, &mut errors);
            return errors;
        };
        check("", schema, document, &mut errors);
        let has_name = !metadata["name"].is_null() && metadata["name"] != "";
        if !has_name && (metadata.is_object() || metadata.is_null()) {
            errors.push("metadata.name: is missing; give the resource a name".to_owned());
        }
        errors
    }

    /// The warnings of the document's kind.
    pub fn warnings(document: &Value) -> Vec<String> {
        let resource_type = crate::resources::resource_types().of_object(document);
        let kind = resource_type.and_then(|it| it.custom);
        kind.map_or_else(Vec::new, |kind| kind.warnings(document))
    }

    fn of(&mut self, document: &Value) -> Option<&Value> {
        let (version, kind) = (document["apiVersion"].as_str()?, document["kind"].as_str()?);
        let key = format!("{version} {kind}");
        if !self.by_kind.contains_key(&key) {
            let mut root = match (version, kind) {
                ("v1", "ConfigMap") => schema_for::<ConfigMap>(),
                ("v1", "Namespace") => schema_for::<Namespace>(),
                ("v1", "Secret") => schema_for::<Secret>(),
                _ => custom(
                    crate::resources::resource_types()
                        .of_object(document)?
                        .custom?,
                ),
            };
            let fields = &mut root["properties"];
            for ignored in ["apiVersion", "kind", "status"] {
                fields[ignored] = json!({});
            }
            fields["metadata"] = metadata_schema().clone();
            self.by_kind.insert(key.clone(), root);
        }
        self.by_kind.get(&key)
    }
}

fn custom(kind: &dyn AnyKind) -> Value {
    let crd = kind.crd();
    let stored = crd.spec.versions.iter().find(|version| version.storage);
    let schema = stored.and_then(|version| version.schema.as_ref()?.open_api_v3_schema.as_ref());
    json!(schema)
}

fn schema_for<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::default().with(|settings| settings.inline_subschemas = true);
    settings.into_generator().root_schema_for::<T>().to_value()
}

fn metadata_schema() -> &'static Value {
    static SCHEMA: OnceLock<Value> = OnceLock::new();
    SCHEMA.get_or_init(schema_for::<ObjectMeta>)
}

/// A null counts as an omitted field, as it does for the API server.
fn check(path: &str, schema: &Value, value: &Value, errors: &mut Vec<String>) {
    if value.is_null() {
        return;
    }
    if let Some(cause) = mismatch(path, schema, value) {
        errors.push(format!("{path}: {cause}"));
        return;
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        check(&format!("{path}[{index}]"), &schema["items"], item, errors);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        let path = match path {
            "" => shorten(name),
            parent => format!("{parent}.{}", shorten(name)),
        };
        match schema["properties"].as_object() {
            None => check(&path, &schema["additionalProperties"], field, errors),
            Some(known) => match known.get(name) {
                Some(schema) => check(&path, schema, field, errors),
                None => errors.push(format!("{path}: {}", unknown_field(name, known.keys()))),
            },
        }
    }
}

fn unknown_field<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> String {
    let known: Vec<_> = known.map(String::as_str).collect();
    match crate::suggest::fields(&shorten(name), &known).as_slice() {
        [] => format!("unknown field; the fields here are {}", known.join(", ")),
        meant => format!("unknown field; did you mean `{}`?", meant.join("` or `")),
    }
}

/// What to write instead of a scalar such as `tls: true` or `storage: 10Gi`.
fn mapping_advice(schema: &Value, value: &Value) -> String {
    let Some(fields) = schema["properties"].as_object() else {
        return String::new();
    };
    if fields.contains_key("size") && !value.is_boolean() {
        return "; write it as `{size: 10Gi}`".into();
    }
    let names: Vec<_> = fields.keys().map(String::as_str).collect();
    format!("; its fields are {}", names.join(", "))
}

/// Why a value does not fit its schema. It quotes no value where a string or a collection is expected: that may be a secret.
fn mismatch(path: &str, schema: &Value, value: &Value) -> Option<String> {
    if let Some(allowed) = schema["enum"].as_array() {
        let names: Vec<_> = allowed.iter().filter_map(Value::as_str).collect();
        return (!allowed.contains(value))
            .then(|| format!("must be one of {}, not {}", names.join(", "), quote(value)));
    }
    let found = type_name(value);
    let is_scalar = value.is_number() || value.is_boolean();
    let is_quantity = schema["x-kubernetes-int-or-string"] == true;
    match schema["type"].as_str().unwrap_or_default() {
        "object" if !value.is_object() => Some(format!(
            "must be a mapping, not {found}{}",
            mapping_advice(schema, value)
        )),
        "array" if !value.is_array() => Some(format!("must be a list, not {found}")),
        "boolean" if !value.is_boolean() => {
            Some(format!("must be true or false, not {}", quote(value)))
        }
        "integer" => integer_mismatch(path, schema, value),
        // Admission reads a number as a quantity, as in `memory: 1073741824`.
        "string" if value.is_number() && schema["maxLength"] == quantity::MAX_SIZE_CHARS => None,
        "string"
            if value.is_number()
                && path.contains(".slo.")
                && (path.ends_with(".availability") || path.ends_with(".latency")) =>
        {
            Some("must be a percentage; write it as 99.9%".into())
        }
        "string" if is_scalar => Some(format!("must be a string, not {found}; put it in quotes")),
        "string" if !value.is_string() => Some(format!("must be a string, not {found}")),
        _ if is_quantity && !value.is_number() && !value.is_string() => Some(format!(
            "must be a quantity such as 500m or 1Gi, not {found}"
        )),
        _ => None,
    }
}

fn integer_mismatch(path: &str, schema: &Value, value: &Value) -> Option<String> {
    let max = match schema["format"] == "int32" {
        true => i64::from(i32::MAX),
        false => i64::MAX,
    };
    if value
        .as_i64()
        .is_some_and(|it| (-max - 1..=max).contains(&it))
    {
        return None;
    }
    if value.as_f64().is_some_and(|it| it.fract() == 0.0) {
        return Some(format!("{} is out of range", quote(value)));
    }
    let unit = Unit::of(path);
    let of_unit = unit.map_or_else(String::new, |unit| format!(" of {}", unit.name()));
    let text = value.as_str().unwrap_or_default();
    let next_step = match (text.parse::<i64>(), unit.and_then(|unit| unit.count(text))) {
        (Ok(_), _) => "; remove the quotes".to_owned(),
        (_, Some(count)) => format!("; write {count}"),
        _ => {
            let description = schema["description"].as_str();
            description.map_or_else(String::new, |it| format!(" ({})", it.replace('\n', " ")))
        }
    };
    Some(format!(
        "must be a whole number{of_unit}, not {}{next_step}",
        quote(value)
    ))
}

/// The unit that a field's name ends in.
#[derive(Clone, Copy)]
enum Unit {
    Bytes,
    Time { name: &'static str, millis: u128 },
}

impl Unit {
    fn of(path: &str) -> Option<Self> {
        let time = |name, millis| Self::Time { name, millis };
        let units = [
            ("Bytes", Self::Bytes),
            ("Ms", time("milliseconds", 1)),
            ("Seconds", time("seconds", 1_000)),
            ("Days", time("days", 86_400_000)),
        ];
        let mut units = units.into_iter();
        units.find_map(|(suffix, unit)| path.ends_with(suffix).then_some(unit))
    }

    fn name(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Time { name, .. } => name,
        }
    }

    /// How many units a text such as `1h30m` or `4Mi` is, if that is a whole number.
    fn count(self, text: &str) -> Option<u128> {
        let (amount, unit) = match self {
            Self::Bytes => (quantity::nanos(&Quantity(text.to_owned()))?, 1_000_000_000),
            Self::Time { millis, .. } => {
                let span: Span = text.parse().ok()?;
                let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
                (duration.as_nanos().try_into().ok()?, millis * 1_000_000)
            }
        };
        (amount % unit == 0).then_some(amount / unit)
    }
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a mapping",
    }
}

fn quote(value: &Value) -> String {
    match value {
        Value::Array(_) | Value::Object(_) => type_name(value).to_owned(),
        Value::String(text) => format!("{:?}", shorten(text)),
        scalar => scalar.to_string(),
    }
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(MAX_QUOTED_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
