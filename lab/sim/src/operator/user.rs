//! The spec that the operator simulation's user wants, and the edits that the user can make to it.

use quorate_plan::Voters;
use quorate_plan::testing::Example;
use serde_json::{Value, json};

use super::rollout::{FAULTY_SUFFIX, Policy, is_bad};
use super::settings::{Bursts, Setting};

pub(super) const FIRST_VERSION: &str = "1.0.1";

/// What a user can do to the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Scale,
    /// Scales the first pool to this size.
    ScaleTo(i32),
    Upgrade,
    /// An upgrade to a version that never starts.
    BrokenUpgrade,
    /// An upgrade to a version that returns errors.
    FaultyUpgrade,
    Pause,
    ChangeRetention,
    GrowVolumes,
    Delete,
}

/// `spec.storage`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Storage {
    pub gibibytes: u32,
    /// Whether claims are deleted with the resource, and on scale-in.
    pub deletes: (bool, bool),
}

#[derive(Clone, Debug)]
pub(super) struct User {
    pub example: &'static Example,
    /// The number of members per pool.
    pub members: Vec<i32>,
    pub version: String,
    /// Upgrades set only the image, so the operator cannot compare the members' versions.
    pub omits_version: bool,
    /// The version to revert to.
    pub good: String,
    releases: u32,
    pub paused: bool,
    pub policy: Policy,
    /// `None` leaves the kind's default.
    pub storage: Option<Storage>,
    /// The user leaves a bad version to the automatic rollback.
    pub relies_on_rollback: bool,
    pub next_edit: i64,
    pub has_deleted: bool,
    /// The user aborts the next paused rollout even if its version is good, and then retries it.
    pub aborts_next_pause: bool,
    /// The recreated resource adopts the claims of the earlier one.
    pub adopts_claims: bool,
    /// When to delete the claims of the earlier resource.
    pub clears_claims: Option<i64>,
    /// Further fields of the spec.
    pub fields: Vec<(&'static str, Value)>,
    /// The settings that the user edits.
    pub settings: Vec<Setting>,
    /// Whether a WebApp is bound to the resource.
    pub has_client: bool,
    /// `spec.tls` before its last edit.
    pub previous_tls: Option<Value>,
    pub bursts: Bursts,
}

impl User {
    /// A user with a valid initial spec.
    pub fn new(example: &'static Example, members: Vec<i32>) -> Self {
        User {
            example,
            members,
            version: FIRST_VERSION.into(),
            omits_version: false,
            good: FIRST_VERSION.into(),
            releases: 1,
            paused: false,
            policy: Policy::Never,
            storage: None,
            relies_on_rollback: false,
            next_edit: 0,
            has_deleted: false,
            aborts_next_pause: false,
            adopts_claims: false,
            clears_claims: None,
            fields: Vec::new(),
            settings: Vec::new(),
            has_client: false,
            previous_tls: None,
            bursts: Bursts::default(),
        }
    }

    /// The number of voters, if the only pool can have further members. Only a drain protects the
    /// data of those, whereas the Raft configuration also keeps a voter's pod and claim.
    pub fn max_voters(&self) -> Option<i32> {
        match (self.example.voters, self.example.pools) {
            (Some(Voters::First(voters)), [_]) => Some(voters),
            _ => None,
        }
    }

    pub fn get(&self, field: &str) -> Option<&Value> {
        Some(&self.fields.iter().find(|it| it.0 == field)?.1)
    }

    /// Sets one of the further fields. Null removes it.
    pub fn set(&mut self, field: &'static str, value: Value) {
        self.fields.retain(|it| it.0 != field);
        if !value.is_null() {
            self.fields.push((field, value));
        }
    }

    pub fn spec(&self) -> Value {
        let mut spec = self.example.sized(&self.members);
        if spec["mode"] == "Replicated" {
            // A Cache's field does not count the primary.
            spec["replicas"] = json!(self.members[0] - 1);
        }
        spec["image"] = json!(format!("member:{}", self.version));
        if !self.omits_version || self.version == FIRST_VERSION {
            spec["version"] = json!(self.version);
        }
        spec["paused"] = json!(self.paused);
        if let Some(Storage { gibibytes, deletes }) = self.storage {
            let policy = |delete: bool| if delete { "Delete" } else { "Retain" };
            spec["storage"] = json!({
                "size": format!("{gibibytes}Gi"),
                "retention": { "whenDeleted": policy(deletes.0), "whenScaled": policy(deletes.1) },
            });
        }
        for (field, value) in &self.fields {
            spec[field] = value.clone();
        }
        self.policy.write_to(&mut spec);
        spec
    }

    /// Switches to a new working version.
    pub fn release(&mut self) {
        self.releases += 1;
        self.version = format!("1.0.{}", self.releases);
        self.good.clone_from(&self.version);
    }

    /// Switches to a version that returns errors, which only an analysis detects.
    pub fn release_faulty(&mut self) {
        self.releases += 1;
        self.version = format!("1.0.{}{FAULTY_SUFFIX}", self.releases);
        self.relies_on_rollback = true;
    }

    /// Whether the requested version is broken or returns errors.
    pub fn is_bad(&self) -> bool {
        is_bad(&self.version)
    }

    /// Whether the user has nothing left to revert.
    pub fn is_done(&self) -> bool {
        !self.paused && (!self.is_bad() || self.relies_on_rollback)
    }
}
