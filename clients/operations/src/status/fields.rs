//! Accessors for API objects whose fields may be absent.

use serde_json::Value;

/// A string; empty if the value is none.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// An array; empty if the value is none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// `metadata.name`.
pub fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// `metadata.namespace`.
pub fn namespace(object: &Value) -> &str {
    text(&object["metadata"]["namespace"])
}
