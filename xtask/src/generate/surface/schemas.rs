//! Lists the fields in the JSON schemas of the CRDs and the Helm chart's values.

use serde_json::Value;

/// A CRD's names, printer columns, subresources and fields, status included.
pub fn crd(crd: &Value) -> Vec<String> {
    let (spec, names) = (&crd["spec"], &crd["spec"]["names"]);
    let kind = format!("crd {}", text(&names["kind"]));
    let mut entries = vec![
        format!("{kind} name {}", text(&crd["metadata"]["name"])),
        format!("{kind} scope {}", text(&spec["scope"])),
    ];
    for (list, label) in [("shortNames", "short-name"), ("categories", "category")] {
        entries.extend(items(&names[list]).map(|name| format!("{kind} {label} {}", text(name))));
    }
    for version in items(&spec["versions"]).filter(|version| version["served"] == true) {
        let prefix = format!("{kind} {}", text(&version["name"]));
        let columns = items(&version["additionalPrinterColumns"]);
        entries.extend(columns.map(|column| format!("{prefix} column {}", text(&column["name"]))));
        let subresources = members(&version["subresources"]);
        entries.extend(subresources.map(|(name, _)| format!("{prefix} subresource {name}")));
        let schema = &version["schema"]["openAPIV3Schema"];
        children(&format!("{prefix} "), schema, &mut entries);
    }
    entries
}

/// A chart's values.
pub fn chart(name: &str, schema: &Value) -> Vec<String> {
    let mut entries = Vec::new();
    children(&format!("chart {name} "), schema, &mut entries);
    entries
}

pub fn children(path: &str, schema: &Value, entries: &mut Vec<String>) {
    for (name, child) in members(&schema["properties"]) {
        field(&format!("{path}.{name}"), child, entries);
    }
    for (key, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        if schema[key].is_object() {
            field(&format!("{path}{suffix}"), &schema[key], entries);
        }
    }
}

fn field(path: &str, schema: &Value, entries: &mut Vec<String>) {
    match &schema["type"] {
        Value::Array(types) => entries.extend(types.iter().map(|t| format!("{path} {}", text(t)))),
        Value::String(name) => entries.push(format!("{path} {name}")),
        _ => entries.push(format!("{path} any")),
    }
    let values = items(&schema["enum"]).filter(|value| !value.is_null());
    entries.extend(values.map(|value| format!("{path} enum {}", text(value))));
    if let Some(value) = schema.get("default") {
        default(path, value, entries);
    }
    children(path, schema, entries);
}

/// A default is recorded field by field, so that a new field does not change an entry.
fn default(path: &str, value: &Value, entries: &mut Vec<String>) {
    if value.is_object() {
        entries.push(format!("{path} default {{}}"));
        for (name, value) in members(value) {
            default(&format!("{path}.{name}"), value, entries);
        }
    } else if let Some(list) = value.as_array() {
        entries.push(format!("{path} default length {}", list.len()));
        for (position, value) in list.iter().enumerate() {
            default(&format!("{path}[{position}]"), value, entries);
        }
    } else {
        entries.push(format!("{path} default {value}"));
    }
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_have_types_enum_values_and_defaults() {
        let schema = json!({ "properties": {
            "limits": { "type": "object", "default": { "size": 3 }, "additionalProperties": { "type": "integer" } },
            "modes": { "type": "array", "default": ["On"], "items": { "type": "string", "enum": ["On", null], "default": "On" } },
        }});
        let expected = [
            "chart c .limits object",
            "chart c .limits default {}",
            "chart c .limits.size default 3",
            "chart c .limits.* integer",
            "chart c .modes array",
            "chart c .modes default length 1",
            "chart c .modes[0] default \"On\"",
            "chart c .modes[] string",
            "chart c .modes[] enum On",
            "chart c .modes[] default \"On\"",
        ];
        assert_eq!(chart("c", &schema), expected);
    }

    #[test]
    fn a_crd_has_its_names_and_the_fields_of_served_versions() {
        let version = |name: &str, served: bool| {
            json!({
                "name": name,
                "served": served,
                "additionalPrinterColumns": [{ "name": "Age" }],
                "subresources": { "scale": {} },
                "schema": { "openAPIV3Schema": { "properties": { "status": { "type": "object" } } } },
            })
        };
        let definition = json!({
            "metadata": { "name": "things.example.com" },
            "spec": {
                "scope": "Namespaced",
                "names": { "kind": "Thing", "shortNames": ["th"] },
                "versions": [version("v1", false), version("v2", true)],
            },
        });
        let expected = [
            "crd Thing name things.example.com",
            "crd Thing scope Namespaced",
            "crd Thing short-name th",
            "crd Thing v2 column Age",
            "crd Thing v2 subresource scale",
            "crd Thing v2 .status object",
        ];
        assert_eq!(crd(&definition), expected);
    }
}
