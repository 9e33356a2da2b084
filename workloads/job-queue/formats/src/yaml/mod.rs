//! Reads the YAML of a job, a workflow or a cron job as JSON.
//!
//! A scalar's field decides its type, not its spelling. `2024_01`, `0x1F` and `no` are therefore
//! text as written, except in the few fields that take a number or a boolean.

mod tree;

use serde_json::Value;

use tree::Node;

/// Reads one document of YAML or JSON.
///
/// # Errors
/// The message has the cause and its position.
pub fn read(text: &str) -> Result<Value, String> {
    let text = text.trim_start_matches('\u{feff}');
    serde_json::from_str(text).or_else(|_| {
        let root = tree::parse(text).map_err(|error| format!("invalid YAML: {error}"))?;
        Ok(root.map_or(Value::Null, |root| to_json(&root, Place::Field)))
    })
}

/// Where a node is in a spec.
#[derive(Clone, Copy)]
enum Place {
    /// The value of a field: text, or null for none.
    Field,
    /// An element of a list: text, or an object with fields.
    Element,
    /// A field that takes numbers or a boolean.
    Typed,
    /// A map from the user's own names to text.
    TextMap,
    Items,
    Item,
    /// Inside a structured item, which its job gets as JSON.
    Json,
}

impl Place {
    fn of_entry(self, key: &str) -> Self {
        match (self, key) {
            (Self::Typed, _) => Self::Typed,
            (Self::TextMap, _) => Self::Element,
            (Self::Item | Self::Json, _) => Self::Json,
            (_, "items") => Self::Items,
            (_, "env" | "secretEnv" | "nodeSelector" | "parameters" | "timeParameters") => {
                Self::TextMap
            }
            (_, "resources" | "replicas" | "retries" | "parallelism" | "toleratedFailures") => {
                Self::Typed
            }
            (_, "allowFailure" | "failFast" | "paused" | "id") => Self::Typed,
            _ if key.ends_with("Seconds") => Self::Typed,
            _ => Self::Field,
        }
    }

    fn of_element(self) -> Self {
        match self {
            Self::Items => Self::Item,
            Self::Item | Self::Json => Self::Json,
            _ => Self::Element,
        }
    }
}

fn to_json(node: &Node, place: Place) -> Value {
    match node {
        Node::Quoted(text) => text.as_str().into(),
        Node::Plain(text) => resolve(text, place).unwrap_or_else(|| text.as_str().into()),
        Node::Sequence(nodes) => nodes
            .iter()
            .map(|node| to_json(node, place.of_element()))
            .collect(),
        Node::Mapping(entries) => entries
            .iter()
            .map(|(key, node)| (key.clone(), to_json(node, place.of_entry(key))))
            .collect(),
    }
}

/// The value of an unquoted scalar, unless it is text.
fn resolve(text: &str, place: Place) -> Option<Value> {
    match (place, text) {
        (Place::Element | Place::Item, _) => None,
        (_, "" | "~" | "null" | "Null" | "NULL") => Some(Value::Null),
        (Place::Typed | Place::Json, "True" | "TRUE") => Some(true.into()),
        (Place::Typed | Place::Json, "False" | "FALSE") => Some(false.into()),
        (Place::Json, _) => text.parse().ok(),
        // YAML has more spellings of numbers than JSON, such as `3_600` and `.5`.
        (Place::Typed, _) => text
            .parse()
            .ok()
            .or_else(|| serde_saphyr::from_str(text).ok().filter(Value::is_number)),
        _ => None,
    }
}
