//! Drift detection: finds external changes to applied objects. Drift is reported before it is repaired, so the event is not lost
//! if the operator crashes in between.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Client;
use quorate_engine::Failure;
use quorate_plan::Object;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::OBJECTS;
use crate::apply::{Applier, created_by_us};

type Print = [u8; 32];

type Key = (&'static str, String);

/// The annotation with the last applied JSON. It lets a restarted operator tell an external change from a change of the desired
/// state.
const APPLIED: &str = "quorate.dev/applied";

/// The largest object that [`APPLIED`] holds in full. All annotations of an object share 256 KiB.
const MAX_RECORD_BYTES: usize = 32 << 10;

/// The field of a record that stands for the whole object.
const DIGEST: &str = "sha256";

/// Metadata fields that the API server changes on its own.
const CHANGING: [&str; 3] = ["resourceVersion", "managedFields", "generation"];

/// Fingerprints of our last apply of an object and of its result.
#[derive(Clone, Copy, Debug)]
struct Left {
    wanted: Print,
    living: Print,
    version: u64,
}

/// What this operator process has applied for one resource.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    left: BTreeMap<Key, Left>,
    /// Objects whose drift is reported but not yet repaired.
    told: BTreeSet<Key>,
}

/// An object to apply.
pub(crate) struct Task {
    api: Applier,
    /// The UID of the resource that it belongs to.
    owner: String,
    wanted: Value,
    print: Print,
}

/// The result of comparing a live object with the desired one.
#[derive(Debug)]
pub(crate) struct Found {
    /// The kind of drift, unless it was already reported.
    pub drift: Option<&'static str>,
    /// What [`DriftTracker::sync`] will do.
    pub todo: Todo,
}

/// The action that an object needs.
#[derive(Debug)]
pub(crate) enum Todo {
    /// None: it is up to date.
    Keep(Box<Object>),
    /// It does not exist.
    Make,
    /// It differs, or may differ, from the desired state.
    Change(Value),
}

impl Task {
    /// For the resource with the UID `owner`.
    pub fn new(
        client: &Client,
        namespace: &str,
        owner: &str,
        object: &Object,
    ) -> Result<Self, Failure> {
        let json = to_json(object)?;
        let api = Applier::new(client, namespace, &json, object.kind(), object.name());
        let content = json.to_string();
        let print = Sha256::digest(&content).into();
        let record = record(&json, content, &print);
        Ok(Self {
            api,
            owner: owner.to_owned(),
            print,
            wanted: marked(json, &record),
        })
    }

    fn key(&self) -> Key {
        (self.api.kind, self.api.name.clone())
    }

    /// Fails if the object belongs to another owner.
    fn expect_own(&self, living: &Object) -> Result<(), Failure> {
        if belongs(living.metadata(), &self.owner) {
            return Ok(());
        }
        let (kind, name) = (self.api.kind, &self.api.name);
        Err(Failure::Foreign(format!("{kind} {name}")))
    }

    /// Whether repeating the last apply would change the object.
    async fn is_edited(
        &self,
        living: &Object,
        json: &Value,
        found: &Print,
    ) -> Result<bool, Failure> {
        let recorded = mark(living.metadata());
        let applied = if recorded == self.wanted["metadata"]["annotations"][APPLIED].as_str() {
            self.wanted.clone()
        } else if recorded.is_some_and(is_digest) {
            // There is nothing to compare with. The object is applied anyway, because it is wanted differently now.
            return Ok(false);
        } else if let Some((content, applied)) = applied(living) {
            marked(to_json(&applied)?, content)
        } else {
            // The annotation itself was removed or overwritten.
            return Ok(true);
        };
        Ok(match self.api.try_out(applied, json).await? {
            Some(unedited) => print(&to_json(&unedited)?) != *found,
            None => true,
        })
    }
}

impl Ledger {
    /// Forgets an object that the operator deleted, so that the deletion is not drift.
    pub fn forget(&mut self, kind: &'static str, name: &str) {
        let key = (kind, name.to_owned());
        self.told.remove(&key);
        self.left.remove(&key);
    }

    /// Determines the action and any drift to report. `existed` says that an earlier operator process created the object.
    pub async fn compare(
        &mut self,
        task: &Task,
        living: Option<Object>,
        existed: bool,
    ) -> Result<Found, Failure> {
        let before = self.left.get(&task.key()).copied();
        let was_made = existed || before.is_some();
        let living = match living {
            Some(living) => living,
            None if !was_made => return Ok(self.found(task, None, Todo::Make)),
            // The cache may be stale, or the object may have lost the labels that select it.
            None => match task.api.read().await? {
                Some(living) => task.api.object(living)?,
                None => return Ok(self.found(task, Some("deleted"), Todo::Make)),
            },
        };
        let seen = version(&living);
        let is_wanted_still = before.is_some_and(|before| before.wanted == task.print);
        // The common case, which is cheap to check.
        if is_wanted_still && before.is_some_and(|before| before.version == seen) {
            return Ok(self.found(task, None, Todo::Keep(Box::new(living))));
        }
        let json = to_json(&living)?;
        task.expect_own(&living)?;
        let print = print(&json);
        let is_old = before.is_some_and(|before| before.version > seen);
        let is_as_left = before.is_some_and(|before| before.living == print);
        let is_edited = !is_old && !is_as_left && task.is_edited(&living, &json, &print).await?;
        // An operator that was killed right after creating the object has not converted its managed fields.
        let wanted = task.wanted["metadata"]["annotations"][APPLIED].as_str();
        let is_whole = mark(living.metadata()) == wanted && created_by_us(&json).is_none();
        if is_old || is_edited || !is_whole {
            return Ok(self.found(task, is_edited.then_some("edited"), Todo::Change(json)));
        }
        self.leave(task, &living)?;
        Ok(self.found(task, None, Todo::Keep(Box::new(living))))
    }

    /// Creates or updates the object.
    pub async fn settle(&mut self, task: &Task, todo: Todo) -> Result<Object, Failure> {
        let api = &task.api;
        let done = match todo {
            Todo::Keep(object) => return Ok(*object),
            Todo::Change(living) => api.change(&task.wanted, &living).await?,
            Todo::Make => match api.create(&task.wanted).await? {
                Some(made) => made,
                None => {
                    let living = api.read().await?.ok_or_else(|| api.conflict())?;
                    task.expect_own(&api.object(living.clone())?)?;
                    api.change(&task.wanted, &living).await?
                }
            },
        };
        let object = api.object(done)?;
        self.leave(task, &object)?;
        Ok(object)
    }

    fn found(&mut self, task: &Task, drift: Option<&'static str>, todo: Todo) -> Found {
        let drift = drift.filter(|_| self.told.insert(task.key()));
        Found { drift, todo }
    }

    /// Records the result of an apply.
    fn leave(&mut self, task: &Task, object: &Object) -> Result<(), Failure> {
        let left = Left {
            wanted: task.print,
            living: print(&to_json(object)?),
            version: version(object),
        };
        self.told.remove(&task.key());
        self.left.insert(task.key(), left);
        Ok(())
    }
}

/// The value of [`APPLIED`]: the object's JSON. For a ConfigMap or a large object it is only the owners and a digest.
fn record(object: &Value, content: String, digest: &Print) -> String {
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
fn marked(mut object: Value, content: &str) -> Value {
    object["metadata"]["annotations"][APPLIED] = json!(content);
    object
}

/// The [`APPLIED`] annotation of a live object, unless another field manager wrote it.
fn mark(living: &ObjectMeta) -> Option<&str> {
    let field = format!("f:{APPLIED}");
    let is_ours = living.managed_fields.iter().flatten().any(|entry| {
        let fields = entry.fields_v1.as_ref();
        fields.is_some_and(|fields| !fields.0["f:metadata"]["f:annotations"][&field].is_null())
            && entry.manager.as_deref() == Some(OBJECTS)
    });
    let mark = living.annotations.as_ref()?.get(APPLIED)?;
    is_ours.then_some(mark)
}

/// The [`APPLIED`] annotation of a live object, raw and parsed.
fn applied(living: &Object) -> Option<(&str, Object)> {
    let content = mark(living.metadata())?;
    let applied = Object::of(serde_json::from_str(content).ok()?)?;
    let is_it = applied.kind() == living.kind()
        && applied.name() == living.name()
        && applied.metadata().namespace == living.metadata().namespace;
    is_it.then_some((content, applied))
}

/// Whether a live object belongs to the resource with the UID `owner`: by its owner reference, or by the annotation if the
/// reference was removed.
pub(crate) fn belongs(living: &ObjectMeta, owner: &str) -> bool {
    let mut owners = living.owner_references.iter().flatten();
    if let Some(controller) = owners.find(|owner| owner.controller == Some(true)) {
        return controller.uid == owner;
    }
    let applied: Value = mark(living)
        .and_then(|mark| serde_json::from_str(mark).ok())
        .unwrap_or_default();
    let owners = applied["metadata"]["ownerReferences"].as_array();
    owners.into_iter().flatten().any(|it| it["uid"] == owner)
}

fn to_json(object: &Object) -> Result<Value, Failure> {
    serde_json::to_value(object).map_err(|error| Failure::Unavailable(error.to_string()))
}

fn version(object: &Object) -> u64 {
    let version = object.metadata().resource_version.as_deref();
    version
        .and_then(|version| version.parse().ok())
        .unwrap_or(0)
}

/// A hash of an object without its volatile fields.
fn print(object: &Value) -> Print {
    let mut hash = Sha256::new();
    for (name, field) in object.as_object().into_iter().flatten() {
        let is_metadata = name == "metadata";
        for (inner, value) in field.as_object().into_iter().flatten() {
            if name != "status" && !(is_metadata && CHANGING.contains(&inner.as_str())) {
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
    fn what_changes_by_itself_is_no_drift() {
        let object = json!({ "metadata": { "name": "a", "labels": { "x": "1" } }, "spec": { "replicas": 3 } });
        let mut later = object.clone();
        later["status"] = json!({ "replicas": 2 });
        later["metadata"]["resourceVersion"] = json!("7");
        assert_eq!(print(&object), print(&later));
        later["metadata"]["labels"]["x"] = json!("2");
        assert_ne!(print(&object), print(&later));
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
            let mut orphan = living(OBJECTS, json!([]));
            orphan.annotations = Some([(APPLIED.to_owned(), record)].into());
            assert!(belongs(&orphan, "r"));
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
    fn a_mark_that_another_hand_wrote_is_none() {
        assert!(mark(&living(OBJECTS, json!([]))).is_some());
        assert_eq!(mark(&living("kubectl-edit", json!([]))), None);
    }

    #[test]
    fn a_mark_that_is_none_of_ours_is_as_good_as_none() {
        let account = json!({ "kind": "ServiceAccount", "metadata": { "name": "a" } });
        let is = |expected: bool, content: &str| {
            let mut metadata = living(OBJECTS, json!([]));
            metadata.name = Some("a".into());
            metadata.annotations = Some([(APPLIED.to_owned(), content.to_owned())].into());
            let mut object = account.clone();
            object["metadata"] = json!(metadata);
            let living = Object::of(object).unwrap();
            assert_eq!(applied(&living).is_some(), expected, "{content}");
            assert!(!belongs(living.metadata(), "r"));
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
    fn an_object_whose_owner_reference_was_taken_away_is_known_by_its_mark() {
        let owner = |uid: &str, controller: bool| json!({ "apiVersion": "v1", "kind": "R", "name": "r", "uid": uid, "controller": controller });
        let is = |expected: bool, manager: &str, owners: Value| {
            let living = living(manager, owners.clone());
            assert_eq!(belongs(&living, "r"), expected, "{manager} {owners}");
        };
        is(true, OBJECTS, json!([owner("r", true)]));
        is(true, "kubectl-edit", json!([owner("r", true)]));
        is(true, OBJECTS, json!([]));
        is(true, OBJECTS, json!([owner("other", false)]));
        is(false, OBJECTS, json!([owner("other", true)]));
        is(false, "kubectl-edit", json!([]));
        assert!(!belongs(&living(OBJECTS, json!([])), "another"));
    }
}
