//! The simulated user, who edits the spec and responds to rollouts.

use fastrand::Rng;
use quorate_plan::ROLLOUT;
use quorate_wire::Suffrage;
use serde_json::{Value, json};

use super::nodes::{BROKEN, timestamp};
use super::world::World;
use super::{COUNT, NAME};
use crate::rollout::{FAULTY_SUFFIX, Policy, is_bad, user_response};

/// The user's desired spec and the time of the next edit.
#[derive(Clone, Debug)]
pub(super) struct User {
    pub members: i32,
    pub version: String,
    /// The version to revert to.
    good: String,
    paused: bool,
    policy: Policy,
    /// The user leaves a bad version to the automatic rollback.
    pub relies_on_rollback: bool,
    retention: (bool, bool),
    releases: u32,
    /// The size of each volume.
    pub gibibytes: u32,
    next: i64,
    /// When the deletion of the resource began. It is recreated afterwards.
    deleting: Option<i64>,
    has_recreated: bool,
    /// When to delete the claims of the earlier resource.
    clears_claims: Option<i64>,
}

impl User {
    pub fn new(rng: &mut Rng) -> Self {
        User {
            members: [1, 3, 3, 3, 5][rng.usize(0..5)],
            version: if rng.u8(..) < 12 {
                BROKEN.into()
            } else {
                "1.0.1".into()
            },
            good: "1.0.1".into(),
            paused: false,
            policy: Policy::any(rng),
            relies_on_rollback: false,
            retention: (rng.bool(), rng.bool()),
            releases: 1,
            gibibytes: 1,
            next: 0,
            deleting: None,
            has_recreated: false,
            clears_claims: None,
        }
    }

    pub fn spec(&self) -> Value {
        let policy = |delete: bool| if delete { "Delete" } else { "Retain" };
        let mut spec = json!({
            "image": format!("member:{}", self.version),
            "version": self.version,
            "paused": self.paused,
            "storage": {
                "size": format!("{}Gi", self.gibibytes),
                "retention": {
                    "whenDeleted": policy(self.retention.0), "whenScaled": policy(self.retention.1),
                },
            },
        });
        spec[COUNT.as_str()] = json!(self.members);
        self.policy.write_to(&mut spec);
        spec
    }

    /// Whether the version is broken or faulty.
    pub fn is_bad(&self) -> bool {
        is_bad(&self.version)
    }

    /// Whether the user has nothing left to revert.
    pub fn is_done(&self) -> bool {
        let is_seen_to = !self.is_bad() || self.relies_on_rollback;
        is_seen_to && !self.paused && self.deleting.is_none()
    }
}

impl World {
    /// What the user does now, if anything.
    pub(super) fn user_acts(&mut self) {
        self.clear_claims();
        if let Some(since) = self.user.deleting {
            self.finish_deletion(since);
            return;
        }
        let rare = self.has_orphaned_pods() || self.has_unreached_learner();
        let acts_early = rare && self.faults_allowed() && self.rng.u8(..) < 64;
        if self.now < self.user.next && !acts_early {
            return;
        }
        self.user.next = self.now + self.rng.i64(800..10_000);
        if self.respond_to_rollout() {
            return;
        }
        if !self.user.is_done() {
            self.undo();
        } else if self.faults_allowed() {
            self.random_edit();
        }
    }

    fn undo(&mut self) {
        self.user.paused = false;
        if self.user.is_bad() && !self.user.relies_on_rollback {
            let forward = self.rng.u8(..) < 80;
            self.user.version = if forward {
                self.release()
            } else {
                self.user.good.clone()
            };
        }
        if !self.user.is_bad() {
            self.user.good.clone_from(&self.user.version);
        }
        self.edit("back to what works");
    }

    /// Responds to a rollout that awaits a command. Returns whether there was one.
    fn respond_to_rollout(&mut self) -> bool {
        let status = self.api.resource.as_ref().map(|it| &it["status"]);
        let response = status.and_then(|status| user_response(status, &self.user.version));
        let Some((what, text)) = response else {
            return false;
        };
        self.counters.add(what);
        self.trace(|| format!("the user says {text}"));
        self.api.annotate(ROLLOUT, &text);
        true
    }

    /// Whether status has a stable revision to roll back to.
    fn has_stable_revision(&self) -> bool {
        let resource = self.api.resource.as_ref();
        resource.is_some_and(|it| !it["status"]["stable"].is_null())
    }

    fn release(&mut self) -> String {
        self.user.releases += 1;
        format!("1.0.{}", self.user.releases)
    }

    /// Picks the next edit, biased towards short, risky windows: a deletion while the pods have no StatefulSet, and scaling
    /// while a learner is unreached and would not learn of its removal.
    fn choose_edit(&mut self) -> u8 {
        match () {
            () if self.rng.bool() => self.rng.u8(0..20),
            () if self.has_orphaned_pods() => 17,
            () if self.has_unreached_learner() => 0,
            () => self.rng.u8(0..20),
        }
    }

    fn random_edit(&mut self) {
        match self.choose_edit() {
            0..6 => {
                self.user.members = [1, 3, 3, 5, 5, 7][self.rng.usize(0..6)];
                self.counters.add("edit: scale");
                self.edit("scale");
            }
            6..12 => {
                self.user.version = self.release();
                self.user.good.clone_from(&self.user.version);
                self.counters.add("edit: version");
                self.edit("another version");
            }
            12..15 => {
                self.user.version = BROKEN.into();
                self.user.relies_on_rollback =
                    self.has_stable_revision() && self.user.policy != Policy::None;
                self.counters.add("edit: broken version");
                self.edit("a broken version");
            }
            15 => {
                self.user.paused = true;
                self.counters.add("edit: pause");
                self.edit("pause");
            }
            19 if self.has_stable_revision() && self.user.policy.analyses() => {
                self.user.version = self.release() + FAULTY_SUFFIX;
                self.user.relies_on_rollback = true;
                self.counters.add("edit: version that answers with errors");
                self.edit("a version that answers with errors");
            }
            16 => {
                self.user.retention = (self.rng.bool(), self.rng.bool());
                self.edit("another retention");
            }
            17 if !self.user.has_recreated => {
                self.trace(|| "the user deletes the resource".into());
                self.count_orphaned_edit();
                self.user.has_recreated = true;
                self.user.deleting = Some(self.now);
                let now = timestamp(self.now).to_string();
                if let Some(resource) = &mut self.api.resource {
                    resource["metadata"]["deletionTimestamp"] = json!(now);
                }
            }
            18 => {
                self.user.gibibytes += 1;
                self.counters.add("edit: larger volumes");
                self.edit("larger volumes");
            }
            _ => {}
        }
    }

    fn edit(&mut self, why: &str) {
        let spec = self.user.spec();
        let line = format!(
            "the user edits ({why}): {} members, version {}",
            self.user.members, self.user.version
        );
        self.trace(|| line);
        self.count_orphaned_edit();
        self.api.edit_spec(spec);
    }

    fn count_orphaned_edit(&mut self) {
        let is_bare = self.has_orphaned_pods();
        self.counters
            .add_if("edited or deleted without a StatefulSet", is_bare);
    }

    /// Whether pods run without a StatefulSet.
    fn has_orphaned_pods(&self) -> bool {
        self.api.set.is_none() && !self.api.pods.is_empty()
    }

    fn has_unreached_learner(&self) -> bool {
        let current = self.group.configuration();
        let group_members = current.into_iter().flat_map(|current| &current.members);
        let mut learners =
            group_members.filter(|group_member| group_member.part == Suffrage::Learner);
        learners.any(|group_member| !self.group.held.contains_key(&group_member.id))
    }

    /// Completes a foreground deletion. The user then recreates the resource, and later deletes the old claims.
    fn finish_deletion(&mut self, since: i64) {
        if self.now - since < 1000 {
            return;
        }
        let uid = self.api.resource_uid().to_owned();
        self.api.collect_garbage(&uid, timestamp(self.now));
        if !self.api.is_clean() {
            return;
        }
        if self
            .api
            .claims
            .values()
            .any(|claim| claim.metadata.deletion_timestamp.is_some())
        {
            return;
        }
        self.trace(|| "the user recreates the resource".into());
        self.counters.add("deleted and recreated");
        self.count_group();
        self.group = self.group.recreated();
        self.late.clear();
        self.status_lost = false;
        self.user.deleting = None;
        self.user.relies_on_rollback = false;
        let spec = self.user.spec();
        self.api.create_resource(NAME, spec, timestamp(self.now));
        self.user.clears_claims = Some(self.now + self.rng.i64(1000..8000));
        self.user.next = self.now + self.rng.i64(2000..14_000);
    }

    fn clear_claims(&mut self) {
        let Some(due) = self.user.clears_claims else {
            return;
        };
        let uid = self.api.resource_uid().to_owned();
        if self.now < due || self.user.deleting.is_some() {
            return;
        }
        let foreign: Vec<(String, String)> = self
            .api
            .claims
            .iter()
            .filter(|(_, claim)| {
                claim
                    .metadata
                    .labels
                    .iter()
                    .flatten()
                    .all(|(key, value)| key != quorate_plan::OWNER_UID || *value != uid)
            })
            .filter_map(|(name, claim)| Some((name.clone(), claim.metadata.uid.clone()?)))
            .collect();
        for (name, claim) in foreign {
            self.api.delete_claim(&name, &claim, timestamp(self.now));
        }
        self.user.clears_claims = None;
    }
}
