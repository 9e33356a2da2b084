//! The object store of `quorate up`, with API server semantics: uid, resourceVersion, generation, preconditions and owner
//! references. Reads come from memory; each object is persisted as a JSON file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use tokio::sync::watch;

use crate::open_folder::OpenFolder;
use crate::resources::ResourceTypes;
use crate::state_dir::{Durability, StateDirError, io_error, make_dir, replace_json, sync_dir};

use history::History;
pub(crate) use load::entries;
use object::{CLAIMS, is_transient};
pub use object::{ObjectKey, StoreError};

/// The objects of one state folder.
#[derive(Debug)]
pub struct Store {
    folder: OpenFolder,
    pub(crate) types: &'static ResourceTypes,
    load_warnings: Vec<String>,
    state: Mutex<State>,
    changed: watch::Sender<u64>,
    state_changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    objects: BTreeMap<ObjectKey, Value>,
    version: u64,
    history: History,
    /// Objects whose file is damaged. Their uid survives in their dependents' owner references.
    lost: BTreeSet<ObjectKey>,
    write_error: Option<String>,
}

impl Store {
    /// Loads the stored objects of these types. Objects in damaged files are lost and reported by [`Store::load_warnings`].
    ///
    /// # Errors
    /// When the folder itself cannot be used.
    pub fn open(folder: &Path, types: &'static ResourceTypes) -> Result<Self, StateDirError> {
        make_dir(folder)?;
        let loaded = load::load(folder, types)?;
        Ok(Self {
            folder: OpenFolder::open(folder)?,
            types,
            load_warnings: loaded.warnings,
            state: Mutex::new(State {
                objects: loaded.objects,
                version: loaded.version,
                history: History::starting_at(loaded.version),
                lost: loaded.lost,
                write_error: None,
            }),
            changed: watch::Sender::new(0),
            state_changed: watch::Sender::new(()),
        })
    }

    /// Warnings from loading the files.
    pub fn load_warnings(&self) -> &[String] {
        &self.load_warnings
    }

    /// Fails if the folder has moved, because writes to the old path could corrupt another folder.
    pub(crate) fn check_not_moved(&self) -> Result<(), StateDirError> {
        if !self.folder.has_moved() {
            return Ok(());
        }
        let folder = self.folder.path();
        let root = folder.parent().unwrap_or(folder);
        Err(StateDirError::Moved(root.to_owned()))
    }

    /// A receiver that is notified of every change.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Like [`Store::changes`], but ignores [`Store::set_counters`].
    pub(crate) fn state_changes(&self) -> watch::Receiver<()> {
        self.state_changed.subscribe()
    }

    /// The watch events after `version`, and the current version; `None` if `version` has expired.
    pub(crate) fn events_after(
        &self,
        version: u64,
        selects: impl Fn(&ObjectKey) -> bool,
    ) -> Option<(String, u64)> {
        let state = self.lock();
        Some((state.history.after(version, selects)?, state.version))
    }

    /// One object.
    pub fn get(&self, key: &ObjectKey) -> Option<Value> {
        self.read(key, Value::clone)
    }

    /// Like [`Store::get`], but copies only what `pick` returns. `pick` must not use the store.
    pub(crate) fn read<T>(&self, key: &ObjectKey, pick: impl FnOnce(&Value) -> T) -> Option<T> {
        self.lock().objects.get(key).map(pick)
    }

    /// One object, which must exist.
    pub(crate) fn require(&self, key: &ObjectKey) -> Result<Value, StoreError> {
        self.get(key)
            .ok_or_else(|| StoreError::NotFound(key.clone()))
    }

    /// One typed object. `None` also if it does not parse, which only an external edit can cause.
    pub fn get_as<T: DeserializeOwned>(
        &self,
        plural: &str,
        namespace: &str,
        name: &str,
    ) -> Option<T> {
        serde_json::from_value(self.get(&ObjectKey::new(plural, namespace, name))?).ok()
    }

    /// All objects of a type, ordered by namespace and name.
    pub fn list(&self, plural: &str, namespace: Option<&str>) -> Vec<Value> {
        self.select(plural, namespace, |object| Some(object.clone()))
    }

    /// The objects of [`Store::list`] that `keep` accepts. `keep` must not use the store.
    pub(crate) fn filter(
        &self,
        plural: &str,
        namespace: Option<&str>,
        keep: impl Fn(&Value) -> bool,
    ) -> Vec<Value> {
        self.select(plural, namespace, |object| {
            keep(object).then(|| object.clone())
        })
    }

    /// Like [`Store::list`], but copies only what `pick` returns. `pick` must not use the store.
    pub(crate) fn select<T>(
        &self,
        plural: &str,
        namespace: Option<&str>,
        pick: impl FnMut(&Value) -> Option<T>,
    ) -> Vec<T> {
        self.select_with_version(plural, namespace, pick).0
    }

    /// [`Store::select`], and the resourceVersion at which it was taken.
    pub(crate) fn select_with_version<T>(
        &self,
        plural: &str,
        namespace: Option<&str>,
        pick: impl FnMut(&Value) -> Option<T>,
    ) -> (Vec<T>, u64) {
        let state = self.lock();
        let first = ObjectKey::new(plural, namespace.unwrap_or_default(), "");
        let wanted = state.objects.range(first..).take_while(|(key, _)| {
            key.plural == plural && namespace.is_none_or(|namespace| key.namespace == namespace)
        });
        let picked = wanted.map(|(_, object)| object).filter_map(pick).collect();
        (picked, state.version)
    }

    /// Whether the object exists with this resourceVersion.
    pub(crate) fn is_at_version(&self, key: &ObjectKey, version: &str) -> bool {
        self.lock().checked(key, None, Some(version)).is_ok()
    }

    /// [`Store::list`] in their own type.
    pub fn list_as<T: DeserializeOwned>(&self, plural: &str, namespace: Option<&str>) -> Vec<T> {
        self.list(plural, namespace)
            .into_iter()
            .filter_map(|object| serde_json::from_value(object).ok())
            .collect()
    }

    /// The store's resourceVersion, as a list reports it.
    pub fn version(&self) -> u64 {
        self.lock().version
    }

    /// The error if the latest change could not be persisted. Objects may then be stale.
    pub fn write_error(&self) -> Option<String> {
        self.lock().write_error.clone()
    }

    /// Creates an object and assigns its uid and resourceVersion.
    pub fn create(&self, plural: &str, mut object: Value) -> Result<Value, StoreError> {
        let key = ObjectKey::of(plural, &object)?;
        let mut state = self.lock();
        if state.objects.contains_key(&key) {
            return Err(StoreError::Exists(key));
        }
        let lost = state.lost.contains(&key);
        let file = load::quarantine_path(&self.file(&key));
        if lost && plural == CLAIMS && file.exists() {
            return Err(StoreError::Quarantined { key, file });
        }
        let uid = match lost.then(|| state.uid_of_lost(&key, self.types)).flatten() {
            Some(uid) => uid,
            None => new_uid()?,
        };
        let metadata = metadata_mut(&mut object)?;
        metadata.insert("namespace".into(), json!(key.namespace));
        metadata.insert("uid".into(), json!(uid));
        metadata.insert("creationTimestamp".into(), json!(now()));
        metadata.insert("generation".into(), json!(1));
        self.persist(&mut state, key, object)
    }

    /// Replaces everything of an object but its identity and status. A `uid` or `resourceVersion` in the new metadata
    /// must be that of the old.
    pub fn replace(&self, plural: &str, mut object: Value) -> Result<Value, StoreError> {
        let key = ObjectKey::of(plural, &object)?;
        let mut state = self.lock();
        let old = state.checked(
            &key,
            object["metadata"]["uid"].as_str(),
            object["metadata"]["resourceVersion"].as_str(),
        )?;
        let same_spec =
            without(old, &["metadata", "status"]) == without(&object, &["metadata", "status"]);
        let generation =
            old["metadata"]["generation"].as_i64().unwrap_or(1) + i64::from(!same_spec);
        let fixed = [
            "uid",
            "creationTimestamp",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "resourceVersion",
        ];
        let kept: Vec<_> = fixed
            .iter()
            .map(|field| (*field, old["metadata"][field].clone()))
            .collect();
        let status = old.get("status").cloned();
        let metadata = metadata_mut(&mut object)?;
        metadata.insert("namespace".into(), json!(key.namespace));
        metadata.insert("generation".into(), json!(generation));
        for (field, value) in kept {
            if value.is_null() {
                metadata.remove(field)
            } else {
                metadata.insert(field.into(), value)
            };
        }
        match (status, object.as_object_mut()) {
            (Some(status), Some(fields)) => drop(fields.insert("status".into(), status)),
            (None, Some(fields)) => drop(fields.remove("status")),
            (_, None) => {}
        }
        self.persist(&mut state, key, object)
    }

    /// Changes an object in place, status and metadata included; its identity cannot be changed. `uid` and
    /// `resource_version` are preconditions.
    pub fn edit(
        &self,
        key: &ObjectKey,
        uid: Option<&str>,
        resource_version: Option<&str>,
        change: impl FnOnce(&mut Value),
    ) -> Result<Value, StoreError> {
        let mut state = self.lock();
        let mut object = state.checked(key, uid, resource_version)?.clone();
        change(&mut object);
        self.persist(&mut state, key.clone(), object)
    }

    /// Replaces the status of this version of a resource by one that differs only in counters.
    pub(crate) fn set_counters(
        &self,
        key: &ObjectKey,
        resource_version: Option<&str>,
        status: Value,
    ) -> Result<Value, StoreError> {
        let mut state = self.lock();
        let mut object = state.checked(key, None, resource_version)?.clone();
        object["status"] = status;
        self.write_version(&mut state, key.clone(), object)
    }

    /// Requests deletion. A pod is removed when its process has exited, a claim when no pod uses it, and any other object at
    /// once.
    pub fn delete(&self, key: &ObjectKey, uid: Option<&str>) -> Result<(), StoreError> {
        if !matches!(key.plural.as_str(), "pods" | "persistentvolumeclaims") {
            return self.remove(key, uid);
        }
        self.edit(key, uid, None, |pod| {
            if pod["metadata"]["deletionTimestamp"].is_null() {
                pod["metadata"]["deletionTimestamp"] = json!(now());
            }
        })?;
        Ok(())
    }

    /// Removes an object immediately.
    pub fn remove(&self, key: &ObjectKey, uid: Option<&str>) -> Result<(), StoreError> {
        let mut state = self.lock();
        let mut object = state.checked(key, uid, None)?.clone();
        self.check_not_moved()?;
        self.folder.write(&self.file(key), |file| {
            match fs::remove_file(file) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(io_error("cannot remove", file)(error));
                }
                _ => {}
            }
            if let Some(folder) = file.parent().filter(|_| !is_transient(&key.plural)) {
                sync_dir(folder).map_err(io_error("cannot sync the removal of", file))?;
            }
            Ok(())
        })?;
        state.objects.remove(key);
        let version = next_version(state.version);
        state.version = version;
        object["metadata"]["resourceVersion"] = json!(version.to_string());
        state.history.push(version, key.clone(), "DELETED", &object);
        self.changed.send_modify(|count| *count += 1);
        self.state_changed.send_replace(());
        Ok(())
    }

    /// The objects whose owners are all deleted. An owner with a damaged file or an unknown type does not count as deleted.
    pub fn orphans(&self) -> Vec<(ObjectKey, String)> {
        let state = self.lock();
        let alive: BTreeSet<&str> = state
            .objects
            .values()
            .filter_map(|object| object["metadata"]["uid"].as_str())
            .collect();
        let gone = |namespace: &str, owner: &Value| {
            let known = owner["uid"].as_str().is_some_and(|uid| alive.contains(uid));
            let lost = self.types.of_object(owner).is_none_or(|resource_type| {
                let name = owner["name"].as_str().unwrap_or_default();
                let key = ObjectKey::new(&resource_type.plural, namespace, name);
                state.lost.contains(&key)
            });
            !known && !lost
        };
        let orphaned = |key: &ObjectKey, object: &Value| {
            let owners = object["metadata"]["ownerReferences"]
                .as_array()
                .map_or(&[][..], Vec::as_slice);
            !owners.is_empty() && owners.iter().all(|owner| gone(&key.namespace, owner))
        };
        let uid = |object: &Value| {
            object["metadata"]["uid"]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        state
            .objects
            .iter()
            .filter(|(key, object)| orphaned(key, object))
            .map(|(key, object)| (key.clone(), uid(object)))
            .collect()
    }

    fn persist(
        &self,
        state: &mut State,
        key: ObjectKey,
        object: Value,
    ) -> Result<Value, StoreError> {
        if state.objects.get(&key) == Some(&object) {
            return Ok(object);
        }
        let stored = self.write_version(state, key, object)?;
        self.state_changed.send_replace(());
        Ok(stored)
    }

    fn write_version(
        &self,
        state: &mut State,
        key: ObjectKey,
        mut object: Value,
    ) -> Result<Value, StoreError> {
        let version = next_version(state.version);
        metadata_mut(&mut object)?.insert("resourceVersion".into(), json!(version.to_string()));
        // All objects but the transient ones must survive a machine crash.
        let transient = is_transient(&key.plural);
        let durability = if transient {
            Durability::Process
        } else {
            Durability::Machine
        };
        let write = |file: &Path| replace_json(file, &object, durability);
        let kept = self
            .check_not_moved()
            .and_then(|()| self.folder.write(&self.file(&key), write));
        state.write_error = kept.as_ref().err().map(ToString::to_string);
        // Pod status must stay current in memory even on a full disk.
        if !transient {
            kept?;
        }
        state.version = version;
        if state.lost.remove(&key) {
            // The quarantined file is now obsolete.
            let _ = fs::remove_file(load::quarantine_path(&self.file(&key)));
        }
        let old = state.objects.insert(key.clone(), object.clone());
        let event_type = if old.is_some() { "MODIFIED" } else { "ADDED" };
        state.history.push(version, key, event_type, &object);
        self.changed.send_modify(|count| *count += 1);
        Ok(object)
    }

    fn file(&self, key: &ObjectKey) -> PathBuf {
        self.folder
            .path()
            .join(&key.plural)
            .join(&key.namespace)
            .join(format!("{}.json", key.name))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Every update leaves the state consistent, so a poisoned lock is safe to use.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// The object, if it exists and meets the uid and resourceVersion preconditions.
    fn checked(
        &self,
        key: &ObjectKey,
        uid: Option<&str>,
        version: Option<&str>,
    ) -> Result<&Value, StoreError> {
        let old = self.objects.get(key);
        let old = old.ok_or_else(|| StoreError::NotFound(key.clone()))?;
        let holds = |field: &str, wanted: Option<&str>| {
            wanted.is_none_or(|wanted| old["metadata"][field].as_str() == Some(wanted))
        };
        if holds("uid", uid) && holds("resourceVersion", version) {
            Ok(old)
        } else {
            Err(StoreError::Conflict(key.clone()))
        }
    }

    /// Recovers the uid of an object with a damaged file from its dependents' owner references.
    fn uid_of_lost(&self, lost: &ObjectKey, types: &ResourceTypes) -> Option<String> {
        let beside = self
            .objects
            .iter()
            .filter(|(key, _)| key.namespace == lost.namespace);
        let mut owners = beside
            .filter_map(|(_, object)| object["metadata"]["ownerReferences"].as_array())
            .flatten();
        let owner = owners.find(|owner| {
            owner["name"] == lost.name.as_str()
                && types
                    .of_object(owner)
                    .is_some_and(|resource_type| resource_type.plural == lost.plural)
        })?;
        Some(owner["uid"].as_str()?.to_owned())
    }
}

fn metadata_mut(object: &mut Value) -> Result<&mut Map<String, Value>, StoreError> {
    let metadata = object.get_mut("metadata").and_then(Value::as_object_mut);
    metadata.ok_or_else(|| StoreError::Invalid("metadata must be an object with a name".into()))
}

fn without(object: &Value, fields: &[&str]) -> Value {
    let mut object = object.clone();
    if let Some(map) = object.as_object_mut() {
        map.retain(|name, _| !fields.contains(&name.as_str()));
    }
    object
}

/// Follows the clock, so that the versions of deleted objects are not reused after a restart.
fn next_version(last: u64) -> u64 {
    u64::try_from(Timestamp::now().as_microsecond())
        .unwrap_or(0)
        .max(last + 1)
}

/// The time as objects carry it: RFC 3339, whole seconds.
pub(crate) fn now() -> String {
    Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

fn new_uid() -> Result<String, StateDirError> {
    let source = Path::new("/proc/sys/kernel/random/uuid");
    Ok(fs::read_to_string(source)
        .map_err(io_error("cannot read", source))?
        .trim()
        .to_owned())
}

mod history;
mod load;
mod object;
#[cfg(test)]
mod tests;
