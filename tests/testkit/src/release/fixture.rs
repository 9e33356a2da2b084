//! Creates and checks the upgrade tests' fixtures. A fixture is a `quorate up` state folder written by a release, with the
//! contents that the release itself read from it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::{Map, Value, json};

use super::consent::{apply, completed_manifest};
use super::{Build, backups, cases, restart_together};
use crate::command::output;
use crate::fixture_case::{APP, Case, DEADLINE, secret};
use crate::{Member, Up};

const ARCHIVE: &str = "state.tar.gz";
const CONTENTS: &str = "contents.json";

/// The folder of one release's fixture.
#[derive(Clone, Debug)]
pub struct Fixture(PathBuf);

impl Fixture {
    /// The fixture in this folder, which need not exist yet.
    #[must_use]
    pub fn at(folder: PathBuf) -> Self {
        Self(folder)
    }

    /// Where it is.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.0
    }

    /// Has the release store data in every kind that it knows. Each kind gets a
    /// [part](Self::parts) of its own, because two cores cannot run all members at once. `scratch` is
    /// an empty folder.
    ///
    /// # Errors
    /// When a resource does not serve, or a client is missing.
    pub fn record(&self, build: &Build, scratch: &Path) -> Result<()> {
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for case in cases::all() {
            if case.binaries.iter().all(|it| build.binary(it).is_file()) {
                parts.entry(case.app()).or_default().push(case);
            }
        }
        for (name, cases) in parts {
            let scratch = scratch.join(name);
            std::fs::create_dir(&scratch)?;
            Self(self.0.join(name)).record_part(build, &cases, &scratch)?;
        }
        Ok(())
    }

    /// The fixtures with a state folder each, which the other methods act on. Up to format 3, a
    /// release has only one.
    ///
    /// # Errors
    /// When the folder cannot be read.
    pub fn parts(&self) -> Result<Vec<Self>> {
        if self.0.join(ARCHIVE).exists() {
            return Ok(vec![self.clone()]);
        }
        let folders = std::fs::read_dir(&self.0)?.map(|entry| Ok(entry?.path()));
        let folders: BTreeSet<_> = folders.collect::<Result<_>>()?;
        Ok(folders.into_iter().map(Self).collect())
    }

    /// Stores the data of these cases, stops the release, and archives its state folder.
    fn record_part(&self, build: &Build, cases: &[Case], scratch: &Path) -> Result<()> {
        let manifests = [secret()]
            .into_iter()
            .chain(cases.iter().map(Case::manifest));
        let manifests = manifests.map(|manifest| format!("---\n{manifest}\n"));
        let (file, state) = (scratch.join("resources.yaml"), scratch.join("state"));
        std::fs::write(&file, manifests.collect::<String>())?;
        let arguments = ["-f", file.to_str().context("the path is not UTF-8")?];
        let mut up = Up::start(&build.binary("quorate"), &state, &arguments)?;
        for case in cases {
            case.wait_ready(&up)?;
            (case.write)(&up, case).with_context(|| case.key())?;
        }
        let (mut contents, mut backups) = (Map::new(), Map::new());
        for case in cases {
            up.wait(&format!("{} is read", case.key()), DEADLINE, || {
                contents.insert(case.key(), (case.read)(&up, case)?);
                Ok(true)
            })?;
            if let Some(read) = case.read_restorable {
                let name = backups::create(&up, case)?;
                backups.insert(
                    case.key(),
                    json!({ "name": name, "contents": read(&up, case)? }),
                );
            }
        }
        let expected =
            json!({ "resources": contents, "backups": backups, "objects": objects(&up)? });
        for case in cases {
            if let Some(interrupt) = case.open_work.and_then(|work| work.interrupt) {
                interrupt(&up, case).with_context(|| case.key())?;
            }
        }
        let stopped = up.stop(Signal::TERM, DEADLINE)?;
        ensure!(stopped.success(), "quorate up: {stopped}");

        std::fs::create_dir_all(&self.0)?;
        // Log segments are preallocated: as sparse files they unpack quickly.
        let sparse = scratch.join("sparse");
        let mut copy = Command::new("cp");
        output(
            copy.args(["-a", "--sparse=always"])
                .arg(&state)
                .arg(&sparse),
        )?;
        let mut tar = Command::new("tar");
        tar.args(["--create", "--gzip", "--sparse", "--sort=name"]);
        tar.args(["--owner=0", "--group=0", "--numeric-owner"]);
        // folder.json and pods/ tie the folder to this machine, and `up` writes them again. The rest are logs.
        let excluded = ["./folder.json", "./pods", "./logs", "LOG*"];
        tar.args(excluded.map(|path| format!("--exclude={path}")));
        tar.arg("--file").arg(self.0.join(ARCHIVE));
        output(tar.arg("--directory").arg(&sparse).arg("."))?;
        Ok(std::fs::write(
            self.0.join(CONTENTS),
            format!("{expected:#}\n"),
        )?)
    }

    /// Unpacks the state folder to `state`.
    ///
    /// # Errors
    /// When tar fails.
    pub fn restore(&self, state: &Path) -> Result<()> {
        std::fs::create_dir_all(state)?;
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--no-same-owner", "--file"]);
        output(tar.arg(self.0.join(ARCHIVE)).arg("--directory").arg(state)).map(drop)
    }

    /// Checks that an `up` on the restored folder serves exactly what the release stored, from the
    /// same volumes, and finishes the work that was in progress.
    ///
    /// # Errors
    /// Names the first difference.
    pub fn verify(&self, up: &Up) -> Result<()> {
        self.verify_contents(up)?;
        self.verify_objects(up)?;
        self.finish_work(up)
    }

    fn verify_objects(&self, up: &Up) -> Result<()> {
        let expected = self.expected()?;
        up.wait("the same objects", DEADLINE, || {
            let mut found = objects(up)?;
            // A later release may add Services.
            let services = &expected["objects"]["services"];
            if let Some(found) = found["services"].as_object_mut() {
                found.retain(|name, _| services.get(name).is_some());
            }
            compare("objects", &expected["objects"], &found).map(|()| true)
        })
    }

    fn finish_work(&self, up: &Up) -> Result<()> {
        for case in cases_in(&self.expected()?["resources"])? {
            if let Some(work) = case.open_work {
                (work.finish)(up, &case).with_context(|| case.key())?;
            }
        }
        Ok(())
    }

    /// Like [`Self::verify`], but before it finishes the work, it completes the manifests of the held
    /// resources, and compares their contents again once they have moved to mutual TLS.
    ///
    /// # Errors
    /// When a resource is not held, or names the first difference.
    pub fn verify_with_consent(&self, up: &Up) -> Result<()> {
        self.verify_contents(up)?;
        self.verify_objects(up)?;
        self.consent(up)?;
        self.verify_contents(up)?;
        // A volatile member gains a claim, and for that a new StatefulSet.
        let claims = "persistentvolumeclaims";
        let (expected, found) = (self.expected()?, objects(up)?);
        for (name, claim) in expected["objects"][claims]
            .as_object()
            .into_iter()
            .flatten()
        {
            compare(name, claim, &found[claims][name])?;
        }
        self.finish_work(up)
    }

    /// Adds the lines that keep its behaviour to each resource's manifest.
    fn consent(&self, up: &Up) -> Result<()> {
        for case in cases_in(&self.expected()?["resources"])? {
            apply(up, &completed_manifest(up, &case)?)?;
        }
        Ok(())
    }

    /// Checks the upgrade of members that are too old to roll, which `up` runs for the resources
    /// of the selected kinds. They must restart together, and only with consent.
    ///
    /// # Errors
    /// When a step does not end as it should, or names the first difference in the data.
    pub fn verify_restart_together(&self, up: &Up, is_selected: fn(&str) -> bool) -> Result<()> {
        let expected = self.expected()?;
        let mut cases = cases_in(&expected["resources"])?;
        cases.retain(|case| is_selected(case.kind));
        ensure!(!cases.is_empty(), "the fixture has no such resource");
        restart_together::run(up, &cases)?;
        for case in &cases {
            let key = case.key();
            up.wait(&format!("{key} has its contents"), DEADLINE, || {
                let found = (case.read)(up, case)?;
                compare_contents(case, &expected["resources"][&key], found).map(|()| true)
            })?;
        }
        let claims = "persistentvolumeclaims";
        let found = objects(up)?;
        let members = up.members()?;
        let stored = expected["objects"][claims]
            .as_object()
            .into_iter()
            .flatten();
        for (name, claim) in stored {
            let is_used = |pod: &Member| *name == format!("data-{}", pod.name);
            if members.iter().any(is_used) {
                compare(name, claim, &found[claims][name])?;
            }
        }
        Ok(())
    }

    /// Unpacks the state folder with the resources of only one kind. Returns their image.
    ///
    /// # Errors
    /// When a file cannot be read or removed, or the fixture lacks the kind.
    pub fn restore_only(&self, kind: &str, state: &Path) -> Result<String> {
        self.restore(state)?;
        let cases = cases::all();
        let case = cases.iter().find(|case| case.kind == kind);
        let app = case.context("no such kind")?.app();
        let mut image = None;
        for objects in std::fs::read_dir(state.join("objects"))? {
            let Ok(files) = std::fs::read_dir(objects?.path().join("default")) else {
                continue;
            };
            for entry in files {
                let file = entry?.path();
                let object: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
                let is_other = match object["kind"].as_str() {
                    Some("StatefulSet" | "Pod") => object["metadata"]["labels"][APP] != app,
                    _ => object["apiVersion"] == "quorate.dev/v1alpha1" && object["kind"] != kind,
                };
                if is_other {
                    std::fs::remove_file(file)?;
                } else if object["kind"] == "StatefulSet" {
                    let container = &object["spec"]["template"]["spec"]["containers"][0];
                    image = container["image"].as_str().map(str::to_owned);
                }
            }
        }
        image.with_context(|| format!("the fixture has no {kind}"))
    }

    /// Checks that resources that were created again serve what the release stored, from the same claims and identities.
    ///
    /// # Errors
    /// Names the first difference.
    pub fn verify_adopted(&self, up: &Up) -> Result<()> {
        self.verify_contents(up)?;
        let claims = "persistentvolumeclaims";
        let expected = self.expected()?;
        compare(claims, &expected["objects"][claims], &objects(up)?[claims])
    }

    /// Restores the backups in the unpacked folder `state` under a new `quorate up`, compares the
    /// contents, and finishes the work that was in progress. Returns the number of backups.
    ///
    /// # Errors
    /// Names the first difference.
    pub fn verify_backups(&self, quorate: &Path, state: &Path) -> Result<usize> {
        let expected = self.expected()?["backups"].take();
        let cases = cases_in(&expected)?;
        if cases.is_empty() {
            return Ok(0);
        }
        let up = backups::restore(quorate, state, &cases, &expected)?;
        for case in &cases {
            let read = case.read_restorable.context("no case reads the backup")?;
            let key = case.key();
            case.wait_ready(&up)?;
            up.wait(&format!("{key} is restored"), DEADLINE, || {
                compare_contents(case, &expected[&key]["contents"], read(&up, case)?).map(|()| true)
            })?;
        }
        for case in &cases {
            if let Some(work) = case.open_work {
                (work.finish_restored)(&up, case)
                    .with_context(|| format!("the restored {}", case.key()))?;
            }
        }
        Ok(cases.len())
    }

    /// Whether the release has this kind.
    ///
    /// # Errors
    /// When the fixture cannot be read.
    pub fn has_kind(&self, kind: &str) -> Result<bool> {
        for part in self.parts()? {
            let cases = cases_in(&part.expected()?["resources"])?;
            if cases.iter().any(|case| case.kind == kind) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn expected(&self) -> Result<Value> {
        let text = std::fs::read(self.0.join(CONTENTS))?;
        Ok(serde_json::from_slice(&text)?)
    }

    /// Checks that every resource is Ready, and serves what the release stored.
    ///
    /// # Errors
    /// Names the first difference.
    pub fn verify_contents(&self, up: &Up) -> Result<()> {
        let expected = self.expected()?["resources"].take();
        let cases = cases_in(&expected)?;
        ensure!(!cases.is_empty(), "the fixture has no resources");
        for case in &cases {
            let key = case.key();
            case.wait_ready(up)?;
            // Followers and coordinators may still be loading.
            up.wait(&format!("{key} has its contents"), DEADLINE, || {
                compare_contents(case, &expected[&key], (case.read)(up, case)?).map(|()| true)
            })?;
        }
        Ok(())
    }
}

/// The case of each key in a section of the expected contents.
fn cases_in(section: &Value) -> Result<Vec<Case>> {
    let mut cases = cases::all();
    cases.retain(|case| section.get(case.key()).is_some());
    for (key, _) in section.as_object().into_iter().flatten() {
        ensure!(
            cases.iter().any(|case| case.key() == *key),
            "no case reads {key}"
        );
    }
    Ok(cases)
}

/// The objects that must survive an upgrade.
fn objects(up: &Up) -> Result<Value> {
    let mut objects = json!({});
    for plural in ["statefulsets", "persistentvolumeclaims", "services"] {
        let list: Value = serde_json::from_str(&up.run(&["get", plural, "-o", "json"])?)?;
        for object in list["items"].as_array().context("the list has no items")? {
            let name = object["metadata"]["name"]
                .as_str()
                .context("the object has no name")?;
            objects[plural][name] = json!(identity(object));
        }
    }
    Ok(objects)
}

/// An object's UID. A claim also has its member's identity, which changes when the member is wiped and copies its data from
/// the others.
pub(super) fn identity(object: &Value) -> String {
    let metadata = &object["metadata"];
    let ids = [
        &metadata["uid"],
        &metadata["annotations"]["quorate.dev/incarnation"],
    ];
    let ids: Vec<_> = ids.into_iter().filter_map(Value::as_str).collect();
    ids.join(" ")
}

fn compare_contents(case: &Case, expected: &Value, mut found: Value) -> Result<()> {
    if case.may_gain_fields {
        remove_added_fields(expected, &mut found);
    }
    compare(&case.key(), expected, &found)
}

fn remove_added_fields(expected: &Value, found: &mut Value) {
    match found {
        Value::Object(fields) => fields.retain(|name, field| {
            remove_added_fields(&expected[name], field);
            expected.get(name).is_some()
        }),
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                remove_added_fields(&expected[index], item);
            }
        }
        _ => {}
    }
}

/// Fails with the path of the first difference.
fn compare(path: &str, expected: &Value, found: &Value) -> Result<()> {
    match (expected, found) {
        _ if expected == found => Ok(()),
        (Value::Object(one), Value::Object(other)) => {
            for key in one.keys().chain(other.keys()) {
                compare(&format!("{path}/{key}"), &expected[key], &found[key])?;
            }
            bail!("{path}: expected {expected}, found {found}")
        }
        _ => bail!("{path}: expected {expected}, found {found}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_added_fields_keeps_changed_values_and_added_items() {
        let mut found = json!({ "items": [{ "id": 2, "new": 0 }, 3], "new": 0 });
        remove_added_fields(&json!({ "items": [{ "id": 1 }] }), &mut found);
        assert_eq!(found, json!({ "items": [{ "id": 2 }, 3] }));
    }

    #[test]
    fn a_missing_a_changed_and_an_extra_value_are_named() {
        let expected = json!({ "keys": { "a": "1", "b": "2" } });
        assert!(compare("x", &expected, &expected).is_ok());
        for (keys, difference) in [
            (json!({ "a": "1" }), r#"x/keys/b: expected "2", found null"#),
            (
                json!({ "a": "0", "b": "2" }),
                r#"x/keys/a: expected "1", found "0""#,
            ),
            (
                json!({ "a": "1", "b": "2", "c": 3 }),
                "x/keys/c: expected null, found 3",
            ),
        ] {
            let error = compare("x", &expected, &json!({ "keys": keys })).unwrap_err();
            assert_eq!(error.to_string(), difference);
        }
    }
}
