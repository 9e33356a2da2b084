//! One resource in the upgrade tests' fixtures (data written by earlier releases): its spec, how to write its data, and how to
//! read it back.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::{Member, Up};

/// A generous timeout that only catches hangs.
/// Opening an earlier release's fixture upgrades all of its resources at once, pod by pod.
pub(crate) const DEADLINE: Duration = Duration::from_secs(600);

/// The label whose value is [`Case::app`].
pub(crate) const APP: &str = "app.kubernetes.io/name";

/// The name of a Secret in every fixture.
pub(crate) const SECRET: &str = "fixture";
/// The password in [`SECRET`].
pub(crate) const PASSWORD: &str = "fixture-password";

/// The manifest of [`SECRET`].
pub(crate) fn secret() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": SECRET },
        "stringData": { "password": PASSWORD },
    })
}

/// Reads the contents of a resource.
pub(crate) type Read = fn(&Up, &Case) -> Result<Value>;

/// Acts on a resource as a client would.
pub(crate) type Step = fn(&Up, &Case) -> Result<()>;

/// Work that is in progress when the release is backed up and stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenWork {
    /// Runs just before the release stops, for work that a clean stop would finish.
    pub interrupt: Option<Step>,
    /// Finishes the work on the release's volumes, and checks the result.
    pub finish: Step,
    /// The same after a restore.
    pub finish_restored: Step,
}

/// A resource in a fixture.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    /// Its kind, as in a manifest.
    pub kind: &'static str,
    pub name: &'static str,
    /// The member binaries that it needs. A release that lacks one gets no such resource. The
    /// last one names the part of the fixture that has the resource.
    pub binaries: &'static [&'static str],
    pub spec: Value,
    /// Stores its data, as a client would.
    pub write: Step,
    /// Reads everything back, without changing it. The result must not depend on the time or on which member leads.
    pub read: Read,
    /// Reads what a restore preserves. If it is set, the fixture has a backup.
    pub read_restorable: Option<Read>,
    /// Whether the contents are API responses, to which a later release may add fields.
    pub may_gain_fields: bool,
    /// What `write` leaves unfinished.
    pub open_work: Option<OpenWork>,
}

impl Case {
    /// As `KIND/NAME`.
    pub(crate) fn key(&self) -> String {
        format!("{}/{}", self.kind, self.name)
    }

    /// Its kind as in labels and in the name of its binary, such as `raft-cluster`.
    pub(crate) fn app(&self) -> &'static str {
        let binary = self.binaries.last().expect("a case has a binary");
        binary.trim_start_matches("quorate-")
    }

    /// Waits until the resource is Ready.
    pub(crate) fn wait_ready(&self, up: &Up) -> Result<()> {
        up.wait_ready(&self.kind.to_ascii_lowercase(), self.name, DEADLINE)
    }

    /// The client URLs of its members; never empty.
    pub(crate) fn endpoints(&self, up: &Up) -> Result<Vec<String>> {
        let endpoints = up.endpoints(&self.kind.to_ascii_lowercase(), self.name)?;
        ensure!(!endpoints.is_empty(), "{} has no endpoint", self.key());
        Ok(endpoints)
    }

    /// The member with the lowest name.
    pub(crate) fn first_member(&self, up: &Up) -> Result<Member> {
        let mut members = up.members()?;
        members.retain(|it| it.name.starts_with(&format!("{}-", self.name)));
        let first = members.into_iter().min_by_key(|it| it.name.clone());
        first.with_context(|| format!("{} has no member", self.key()))
    }

    pub(crate) fn backup_volume(&self) -> Value {
        json!({ "claimName": format!("{}-backups", self.kind.to_ascii_lowercase()) })
    }

    pub(crate) fn manifest(&self) -> Value {
        let mut spec = self.spec.clone();
        if self.read_restorable.is_some() {
            spec["backup"] = json!({ "volume": self.backup_volume() });
        }
        json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": self.kind,
            "metadata": { "name": self.name, "namespace": "default" }, "spec": spec,
        })
    }
}
