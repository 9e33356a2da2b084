//! A spec's reference to another resource in its namespace.
//!
//! Hosts read that resource on every observation, and record what the kind needs of it in the
//! status. Validation and decisions thus still depend on one resource alone.

use serde_json::Value;

/// How a kind refers to another.
#[derive(Clone, Copy, Debug)]
pub struct Reference {
    /// The plural of the other kind.
    pub plural: &'static str,
    /// The spec field whose `name` names the resource.
    pub field: &'static str,
    /// Updates the status of the first resource from the second, which may not exist.
    pub resolve: fn(&mut Value, Option<&Value>),
}

impl Reference {
    /// The name that this resource refers to, if any.
    #[must_use]
    pub fn name<'a>(&self, resource: &'a Value) -> Option<&'a str> {
        resource["spec"][self.field]["name"].as_str()
    }
}
