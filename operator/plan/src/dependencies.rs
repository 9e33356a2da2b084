//! The objects that the operator reads by name for a resource: Secrets, ConfigMaps and other
//! resources. One may name the next, so the engine reads until nothing more is requested.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde::Deserialize;
use serde_json::Value;

/// An object in the resource's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DependencyKey {
    /// As `secrets`.
    pub plural: &'static str,
    pub name: String,
}

impl DependencyKey {
    pub fn secret(name: &str) -> Self {
        Self {
            plural: "secrets",
            name: name.into(),
        }
    }
}

/// The objects that were read. `None` stands for one that does not exist.
#[derive(Clone, Default, PartialEq)]
pub struct Dependencies(pub BTreeMap<DependencyKey, Option<Value>>);

/// Omits the content of Secrets.
impl fmt::Debug for Dependencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Dependencies {
    /// A reader of these objects.
    pub fn reader(&self) -> DependencyReader<'_> {
        DependencyReader {
            read: self,
            unread: BTreeSet::new(),
            misses: 0,
        }
    }
}

/// Looks up dependencies, and records those that the host has yet to read.
pub struct DependencyReader<'a> {
    read: &'a Dependencies,
    /// They appeared to be missing, so a result is final only if this is empty.
    pub unread: BTreeSet<DependencyKey>,
    /// How often a Secret or a shared password was missing.
    pub(crate) misses: usize,
}

impl<'a> DependencyReader<'a> {
    pub(crate) fn get(&mut self, plural: &'static str, name: &str) -> Option<&'a Value> {
        let key = DependencyKey {
            plural,
            name: name.into(),
        };
        let found = self.read.0.get(&key);
        if found.is_none() {
            self.unread.insert(key);
        }
        found?.as_ref()
    }

    /// Whether a Secret was read already.
    pub(crate) fn has_read(&self, secret: &str) -> bool {
        self.read.0.contains_key(&DependencyKey::secret(secret))
    }

    pub(crate) fn secret(&mut self, name: &str) -> Result<&'a Value, String> {
        let found = self.get("secrets", name);
        self.misses += usize::from(found.is_none());
        found.ok_or_else(|| format!("there is no Secret {name}"))
    }

    /// The text under a Secret's key. Members ignore trailing newlines, so they are removed.
    pub(crate) fn secret_text(&mut self, name: &str, key: &str) -> Result<String, String> {
        let bytes = ByteString::deserialize(&self.secret(name)?["data"][key])
            .map_err(|_| format!("the Secret {name} has no key {key}"))?;
        let text = str::from_utf8(&bytes.0)
            .map_err(|_| format!("the key {key} of the Secret {name} is not UTF-8"))?;
        Ok(text.trim_end_matches(['\r', '\n']).into())
    }
}

/// The Service Binding Secrets that a resource should and should not own.
#[derive(Default)]
pub struct SecretChanges {
    /// To create, or to update if they differ.
    pub wanted: Vec<Secret>,
    /// The names of those to delete.
    pub unused: Vec<String>,
}
