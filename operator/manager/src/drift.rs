//! The operator's drift detection: finds external changes to the objects that it applied. Drift is reported before it is
//! repaired, so the event is not lost if the operator crashes in between.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Client;
use quorate_engine::HostError;
use quorate_plan::Object;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::OBJECTS_MANAGER;
use crate::apply::{Applier, created_by_us};
use crate::drift_history::DriftHistory;

type Fingerprint = [u8; 32];

type Key = (&'static str, String);

/// The annotation with the last applied JSON. It lets a restarted operator tell an external change from a change of the desired
/// state.
pub(crate) const APPLIED: &str = "quorate.dev/applied";

/// The largest object that [`APPLIED`] holds in full. All annotations of an object share 256 KiB.
const MAX_RECORD_BYTES: usize = 32 << 10;

/// The field of a record that stands for the whole object.
const DIGEST: &str = "sha256";

/// Metadata fields that the API server changes on its own.
const VOLATILE_METADATA: [&str; 3] = ["resourceVersion", "managedFields", "generation"];

/// Fingerprints of our last apply of an object and of its result.
#[derive(Clone, Copy, Debug)]
struct LastApplied {
    wanted: Fingerprint,
    live: Fingerprint,
    version: u64,
}

/// What this operator process has applied for one resource.
#[derive(Clone, Debug, Default)]
pub(crate) struct DriftTracker {
    last_applied: BTreeMap<Key, LastApplied>,
    /// Objects whose drift is reported but not yet repaired.
    reported: BTreeSet<Key>,
    pub history: DriftHistory,
}

/// An object to apply.
pub(crate) struct DesiredObject {
    api: Applier,
    /// The UID of the resource that it belongs to.
    owner: String,
    wanted: Value,
    fingerprint: Fingerprint,
}

/// The result of comparing a live object with the desired one.
#[derive(Debug)]
pub(crate) struct Comparison {
    /// The kind of drift, unless it was already reported.
    pub drift: Option<&'static str>,
    /// The field managers of an edit. A deletion, of the object or of a field, leaves no name.
    pub managers: BTreeSet<String>,
    /// What [`DriftTracker::sync`] will do.
    pub todo: SyncAction,
}

/// An external change of an object.
#[derive(Debug, Default)]
struct Edit {
    managers: BTreeSet<String>,
}

/// The action that an object needs.
#[derive(Debug)]
pub(crate) enum SyncAction {
    /// None: it is up to date.
    Keep(Box<Object>),
    /// It does not exist.
    Create,
    /// It differs, or may differ, from the desired state.
    Update(Value),
}

impl DesiredObject {
    /// For the resource with the UID `owner`.
    pub fn new(
        client: &Client,
        namespace: &str,
        owner: &str,
        object: &Object,
    ) -> Result<Self, HostError> {
        let json = to_json(object)?;
        let api = Applier::new(client, namespace, &json, object.kind(), object.name());
        let content = json.to_string();
        let print = Sha256::digest(&content).into();
        let record = record(&json, content, &print);
        Ok(Self {
            api,
            owner: owner.to_owned(),
            fingerprint: print,
            wanted: with_applied_annotation(json, &record),
        })
    }

    fn key(&self) -> Key {
        (self.api.kind, self.api.name.clone())
    }

    /// Fails if the object belongs to another owner.
    fn check_owned(&self, live_object: &Object) -> Result<(), HostError> {
        if is_owned_by(live_object.metadata(), &self.owner) {
            return Ok(());
        }
        let (kind, name) = (self.api.kind, &self.api.name);
        Err(HostError::NotOwned(format!("{kind} {name}")))
    }

    /// The edit that repeating the last apply would undo.
    async fn find_edit(
        &self,
        live_object: &Object,
        json: &Value,
        found: &Fingerprint,
    ) -> Result<Option<Edit>, HostError> {
        let recorded = applied_annotation(live_object.metadata());
        let applied = if recorded == self.wanted["metadata"]["annotations"][APPLIED].as_str() {
            self.wanted.clone()
        } else if recorded.is_some_and(is_digest) {
            // There is nothing to compare with. The object is applied anyway, because it is wanted differently now.
            return Ok(None);
        } else if let Some((content, applied)) = applied(live_object) {
            with_applied_annotation(to_json(&applied)?, content)
        } else {
            // The annotation itself was removed or overwritten.
            return Ok(Some(Edit::default()));
        };
        // An autoscaler or Argo Rollouts has taken a field over, as intended.
        let is_handed_over = |field: &&str| {
            !applied["spec"][field].is_null() && self.wanted["spec"][field].is_null()
        };
        if ["replicas", "selector"].iter().any(is_handed_over) {
            return Ok(None);
        }
        let Some(unedited) = self.api.dry_run(applied, json).await? else {
            return Ok(Some(Edit::default()));
        };
        let is_edited = fingerprint(&to_json(&unedited)?) != *found;
        Ok(is_edited.then(|| Edit {
            managers: displaced_managers(live_object.metadata(), unedited.metadata()),
        }))
    }
}

impl DriftTracker {
    /// Forgets an object that the operator deleted, so that the deletion is not drift.
    pub fn forget(&mut self, kind: &'static str, name: &str) {
        let key = (kind, name.to_owned());
        self.reported.remove(&key);
        self.last_applied.remove(&key);
    }

    /// Makes the next comparison return the object's drift again.
    pub fn set_unreported(&mut self, task: &DesiredObject) {
        self.reported.remove(&task.key());
    }

    /// Determines the action and any drift to report. `existed` says that an earlier operator process created the object.
    pub async fn compare(
        &mut self,
        task: &DesiredObject,
        live_object: Option<Object>,
        existed: bool,
    ) -> Result<Comparison, HostError> {
        let before = self.last_applied.get(&task.key()).copied();
        let was_made = existed || before.is_some();
        let live_object = match live_object {
            Some(live_object) => live_object,
            None if !was_made => return Ok(self.found(task, None, SyncAction::Create)),
            // The cache may be stale, or the object may have lost the labels that select it.
            None => match task.api.read().await? {
                Some(live_object) => task.api.object(live_object)?,
                None => return Ok(self.found(task, Some("deleted"), SyncAction::Create)),
            },
        };
        let seen = version(&live_object);
        let is_desired_unchanged = before.is_some_and(|before| before.wanted == task.fingerprint);
        // The common case, which is cheap to check.
        if is_desired_unchanged && before.is_some_and(|before| before.version == seen) {
            return Ok(self.found(task, None, SyncAction::Keep(Box::new(live_object))));
        }
        let json = to_json(&live_object)?;
        task.check_owned(&live_object)?;
        let print = fingerprint(&json);
        let is_old = before.is_some_and(|before| before.version > seen);
        let is_live_unchanged = before.is_some_and(|before| before.live == print);
        // An operator that was killed right after creating the object has not converted its managed fields.
        let wanted = task.wanted["metadata"]["annotations"][APPLIED].as_str();
        let is_whole =
            applied_annotation(live_object.metadata()) == wanted && created_by_us(&json).is_none();
        let checked = if is_old || is_live_unchanged {
            Ok(None)
        } else {
            task.find_edit(&live_object, &json, &print).await
        };
        let edit = match checked {
            Ok(edit) => edit,
            Err(error @ HostError::Conflict(_)) => return Err(error),
            Err(error) if is_whole => return Err(HostError::DriftUnchecked(Box::new(error))),
            // A policy may deny the last applied object, and admit the one that is wanted now.
            Err(_) => None,
        };
        if let Some(Edit { managers }) = edit {
            let found = self.found(task, Some("edited"), SyncAction::Update(json));
            return Ok(Comparison { managers, ..found });
        }
        if is_old || !is_whole {
            return Ok(self.found(task, None, SyncAction::Update(json)));
        }
        self.record_applied(task, &live_object)?;
        Ok(self.found(task, None, SyncAction::Keep(Box::new(live_object))))
    }

    /// Creates or updates the object.
    pub async fn sync(
        &mut self,
        task: &DesiredObject,
        todo: SyncAction,
    ) -> Result<Object, HostError> {
        let api = &task.api;
        let done = match todo {
            SyncAction::Keep(object) => return Ok(*object),
            SyncAction::Update(live_object) => api.apply(&task.wanted, &live_object).await?,
            SyncAction::Create => match api.create(&task.wanted).await? {
                Some(made) => made,
                None => {
                    let live_object = api.read().await?.ok_or_else(|| api.conflict())?;
                    task.check_owned(&api.object(live_object.clone())?)?;
                    api.apply(&task.wanted, &live_object).await?
                }
            },
        };
        let object = api.object(done)?;
        self.record_applied(task, &object)?;
        Ok(object)
    }

    fn found(
        &mut self,
        task: &DesiredObject,
        drift: Option<&'static str>,
        todo: SyncAction,
    ) -> Comparison {
        let drift = drift.filter(|_| self.reported.insert(task.key()));
        Comparison {
            drift,
            managers: BTreeSet::new(),
            todo,
        }
    }

    /// Records the result of an apply.
    fn record_applied(&mut self, task: &DesiredObject, object: &Object) -> Result<(), HostError> {
        let left = LastApplied {
            wanted: task.fingerprint,
            live: fingerprint(&to_json(object)?),
            version: version(object),
        };
        self.reported.remove(&task.key());
        self.last_applied.insert(task.key(), left);
        Ok(())
    }
}

/// The other field managers that lose fields when an apply turns `live` into `restored`.
fn displaced_managers(live: &ObjectMeta, restored: &ObjectMeta) -> BTreeSet<String> {
    let displaced = live.managed_fields.iter().flatten().filter(|entry| {
        let mut remaining = restored.managed_fields.iter().flatten();
        !remaining.any(|it| it.manager == entry.manager && it.fields_v1 == entry.fields_v1)
    });
    displaced
        .filter_map(|entry| entry.manager.clone())
        .filter(|manager| manager != OBJECTS_MANAGER)
        .collect()
}

/// The value of [`APPLIED`]: the object's JSON. For a ConfigMap or a large object it is only the owners and a digest.
fn record(object: &Value, content: String, digest: &Fingerprint) -> String {
    if object["kind"] != "ConfigMap" && content.len() <= MAX_RECORD_BYTES {
        return content;
    }
    let digest = digest.map(|byte| format!("{byte:02x}")).concat();
    let owners = &object["metadata"]["ownerReferences"];
    json!({ "metadata": { "ownerReferences": owners }, DIGEST: digest }).to_string()
}

fn is_digest(record: &str) -> bool {
    serde_json::from_str::<Value>(record).is_ok_and(|record| record[DIGEST].is_string())
}

/// Adds the [`APPLIED`] annotation.
fn with_applied_annotation(mut object: Value, content: &str) -> Value {
    object["metadata"]["annotations"][APPLIED] = json!(content);
    object
}

/// The [`APPLIED`] annotation of a live object, unless another field manager wrote it.
fn applied_annotation(live_object: &ObjectMeta) -> Option<&str> {
    let field = format!("f:{APPLIED}");
    let is_ours = live_object.managed_fields.iter().flatten().any(|entry| {
        let fields = entry.fields_v1.as_ref();
        fields.is_some_and(|fields| !fields.0["f:metadata"]["f:annotations"][&field].is_null())
            && entry.manager.as_deref() == Some(OBJECTS_MANAGER)
    });
    let mark = live_object.annotations.as_ref()?.get(APPLIED)?;
    is_ours.then_some(mark)
}

/// The [`APPLIED`] annotation of a live object, raw and parsed.
fn applied(live_object: &Object) -> Option<(&str, Object)> {
    let content = applied_annotation(live_object.metadata())?;
    let applied = Object::of(serde_json::from_str(content).ok()?)?;
    let is_same_object = applied.kind() == live_object.kind()
        && applied.name() == live_object.name()
        && applied.metadata().namespace == live_object.metadata().namespace;
    is_same_object.then_some((content, applied))
}

/// Whether a live object belongs to the resource with the UID `owner`: by its owner reference, or by the annotation if the
/// reference was removed.
pub(crate) fn is_owned_by(live_object: &ObjectMeta, owner: &str) -> bool {
    let mut owners = live_object.owner_references.iter().flatten();
    if let Some(controller) = owners.find(|owner| owner.controller == Some(true)) {
        return controller.uid == owner;
    }
    let applied: Value = applied_annotation(live_object)
        .and_then(|mark| serde_json::from_str(mark).ok())
        .unwrap_or_default();
    let owners = applied["metadata"]["ownerReferences"].as_array();
    owners.into_iter().flatten().any(|it| it["uid"] == owner)
}

fn to_json(object: &Object) -> Result<Value, HostError> {
    serde_json::to_value(object).map_err(|error| HostError::Unavailable(error.to_string()))
}

fn version(object: &Object) -> u64 {
    let version = object.metadata().resource_version.as_deref();
    version
        .and_then(|version| version.parse().ok())
        .unwrap_or(0)
}

/// A hash of an object without its volatile fields.
fn fingerprint(object: &Value) -> Fingerprint {
    let mut hash = Sha256::new();
    for (name, field) in object.as_object().into_iter().flatten() {
        let is_metadata = name == "metadata";
        for (inner, value) in field.as_object().into_iter().flatten() {
            if name != "status" && !(is_metadata && VOLATILE_METADATA.contains(&inner.as_str())) {
                hash.update(json!([name, inner, value]).to_string());
            }
        }
        if !field.is_object() {
            hash.update(json!([name, field]).to_string());
        }
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volatile_metadata_is_not_drift() {
        let object = json!({ "metadata": { "name": "a", "labels": { "x": "1" } }, "spec": { "replicas": 3 } });
        let mut later = object.clone();
        later["status"] = json!({ "replicas": 2 });
        later["metadata"]["resourceVersion"] = json!("7");
        assert_eq!(fingerprint(&object), fingerprint(&later));
        later["metadata"]["labels"]["x"] = json!("2");
        assert_ne!(fingerprint(&object), fingerprint(&later));
    }

    #[test]
    fn only_a_manager_that_loses_a_field_is_named() {
        let entry =
            |manager: &str, field: &str| json!({ "manager": manager, "fieldsV1": { field: {} } });
        let metadata = |entries: Value| -> ObjectMeta {
            serde_json::from_value(json!({ "managedFields": entries })).unwrap()
        };
        let status = entry("kube-controller-manager", "f:status");
        let label = entry("kubectl-label", "f:metadata");
        let scale = entry("kube-controller-manager", "f:spec");
        let live = metadata(json!([
            entry(OBJECTS_MANAGER, "f:data"),
            status,
            label,
            scale
        ]));
        let restored = metadata(json!([entry(OBJECTS_MANAGER, "f:spec"), status, label]));
        assert_eq!(
            Vec::from_iter(displaced_managers(&live, &restored)),
            ["kube-controller-manager"]
        );
    }

    #[test]
    fn the_record_of_a_config_map_or_a_large_object_is_a_short_digest() {
        let recorded = |kind: &str, data: &str| {
            let metadata = json!({ "name": "a", "ownerReferences": [{ "uid": "r" }] });
            let object = json!({ "kind": kind, "metadata": metadata, "data": { "file": data } });
            let content = object.to_string();
            record(&object, content.clone(), &Sha256::digest(content).into())
        };
        let large = "x".repeat(300 << 10);
        for (kind, data) in [("ConfigMap", "rules"), ("StatefulSet", large.as_str())] {
            let record = recorded(kind, data);
            assert!(record.len() < 256 && is_digest(&record), "{kind}");
            assert_ne!(record, recorded(kind, &format!("{data}!")));
            let mut orphan = living(OBJECTS_MANAGER, json!([]));
            orphan.annotations = Some([(APPLIED.to_owned(), record)].into());
            assert!(is_owned_by(&orphan, "r"));
        }
        assert!(!is_digest(&recorded("StatefulSet", "small")));
    }

    /// Metadata as applied for the resource `r`, with the annotation written by `manager`.
    fn living(manager: &str, owners: Value) -> ObjectMeta {
        let applied = json!({ "metadata": { "ownerReferences": [{ "uid": "r" }] } }).to_string();
        let fields = json!({ "f:metadata": { "f:annotations": { "f:quorate.dev/applied": {} } } });
        let metadata = json!({
            "annotations": { APPLIED: applied },
            "ownerReferences": owners,
            "managedFields": [{ "manager": manager, "fieldsV1": fields }],
        });
        serde_json::from_value(metadata).unwrap()
    }

    #[test]
    fn an_annotation_from_another_manager_is_ignored() {
        assert!(applied_annotation(&living(OBJECTS_MANAGER, json!([]))).is_some());
        assert_eq!(applied_annotation(&living("kubectl-edit", json!([]))), None);
    }

    #[test]
    fn an_invalid_annotation_is_ignored() {
        let account = json!({ "kind": "ServiceAccount", "metadata": { "name": "a" } });
        let is = |expected: bool, content: &str| {
            let mut metadata = living(OBJECTS_MANAGER, json!([]));
            metadata.name = Some("a".into());
            metadata.annotations = Some([(APPLIED.to_owned(), content.to_owned())].into());
            let mut object = account.clone();
            object["metadata"] = json!(metadata);
            let live_object = Object::of(object).unwrap();
            assert_eq!(applied(&live_object).is_some(), expected, "{content}");
            assert!(!is_owned_by(live_object.metadata(), "r"));
        };
        is(true, &account.to_string());
        is(false, "");
        is(false, "5");
        is(false, r#"{"kind":"ServiceAccount","metadata":5}"#);
        is(
            false,
            r#"{"kind":"ServiceAccount","metadata":{"name":"b"}}"#,
        );
        is(false, r#"{"kind":"ConfigMap","metadata":{"name":"a"}}"#);
    }

    #[test]
    fn the_annotation_identifies_an_object_without_owner_reference() {
        let owner = |uid: &str, controller: bool| json!({ "apiVersion": "v1", "kind": "R", "name": "r", "uid": uid, "controller": controller });
        let is = |expected: bool, manager: &str, owners: Value| {
            let live_object = living(manager, owners.clone());
            assert_eq!(
                is_owned_by(&live_object, "r"),
                expected,
                "{manager} {owners}"
            );
        };
        is(true, OBJECTS_MANAGER, json!([owner("r", true)]));
        is(true, "kubectl-edit", json!([owner("r", true)]));
        is(true, OBJECTS_MANAGER, json!([]));
        is(true, OBJECTS_MANAGER, json!([owner("other", false)]));
        is(false, OBJECTS_MANAGER, json!([owner("other", true)]));
        is(false, "kubectl-edit", json!([]));
        assert!(!is_owned_by(&living(OBJECTS_MANAGER, json!([])), "another"));
    }
}
