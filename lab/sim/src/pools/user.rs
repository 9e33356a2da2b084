//! The simulated user, who edits the resource's spec.

use fastrand::Rng;
use quorate_plan::ROLLOUT;
use quorate_plan::testing::{Example, PoolSize};
use serde_json::{Value, json};

use super::world::World;
use crate::operator::nodes::{BROKEN, timestamp};
use crate::rollout::{FAULTY_SUFFIX, Policy, is_bad, user_response};

#[derive(Clone, Debug)]
pub(super) struct User {
    example: &'static Example,
    /// The number of members per pool.
    pub members: Vec<i32>,
    pub version: String,
    good: String,
    paused: bool,
    pub policy: Policy,
    /// The user expects the operator to roll a bad version back.
    expects_rollback: bool,
    releases: u32,
    next: i64,
}

impl User {
    pub fn new(example: &'static Example, rng: &mut Rng) -> Self {
        let pick = |size: &PoolSize| size.members[rng.usize(..size.members.len())];
        let members = example.pools.iter().map(pick).collect();
        let starts_broken = rng.u8(..) < 20;
        let policy = Policy::any(rng);
        let mut user = User::with_members(example, members);
        user.policy = policy;
        if starts_broken {
            user.version = BROKEN.into();
        }
        user
    }

    /// A user with a valid initial spec.
    pub fn with_members(example: &'static Example, members: Vec<i32>) -> Self {
        User {
            example,
            members,
            version: "1.0.1".into(),
            good: "1.0.1".into(),
            paused: false,
            policy: Policy::None,
            expects_rollback: false,
            releases: 1,
            next: 0,
        }
    }

    pub fn spec(&self) -> Value {
        let mut spec = self.example.sized(&self.members);
        spec["image"] = json!(format!("member:{}", self.version));
        spec["version"] = json!(self.version);
        spec["paused"] = json!(self.paused);
        self.policy.write_to(&mut spec);
        spec
    }

    /// Switches to a new working version.
    pub fn release(&mut self) {
        self.releases += 1;
        self.version = format!("1.0.{}", self.releases);
        self.good.clone_from(&self.version);
        self.expects_rollback = false;
    }

    /// Switches to a version that returns errors, which only an analysis detects.
    pub fn release_bad(&mut self) {
        self.releases += 1;
        self.version = format!("1.0.{}{FAULTY_SUFFIX}", self.releases);
        self.expects_rollback = true;
    }

    /// Whether the requested version is broken or returns errors.
    pub fn is_bad(&self) -> bool {
        is_bad(&self.version)
    }

    /// Whether the user has nothing left to revert.
    pub fn is_done(&self) -> bool {
        !self.paused && (!self.is_bad() || self.expects_rollback)
    }
}

impl World {
    /// Takes the user's next action, if one is due.
    pub(super) fn step_user(&mut self) {
        if self.now < self.user.next {
            return;
        }
        self.user.next = self.now + self.rng.i64(800..12_000);
        let is_done = self.user.is_done();
        if self.api.is_deleting() || self.respond_to_rollout() || is_done && !self.faults_allowed()
        {
            return;
        }
        // A rollback needs a stable version.
        let ran = !self.api.resource["status"]["stable"].is_null();
        let what = match (is_done, self.rng.u8(0..23)) {
            (false, turn) => {
                self.user.paused = false;
                if !self.user.expects_rollback {
                    if self.user.is_bad() && turn < 8 {
                        self.user.release();
                    }
                    self.user.version.clone_from(&self.user.good);
                }
                "edit: back to what works"
            }
            (_, 0..9) => {
                let pool = self.rng.usize(..self.user.example.pools.len());
                let sizes = self.user.example.pools[pool].members;
                self.user.members[pool] = sizes[self.rng.usize(..sizes.len())];
                "edit: scale"
            }
            (_, 9..15) => {
                self.user.release();
                "edit: version"
            }
            (_, 15..18) => {
                self.user.version = BROKEN.into();
                self.user.expects_rollback = ran && self.user.policy != Policy::None;
                "edit: broken version"
            }
            (_, 18..21) if ran && self.user.policy.analyses() => {
                self.user.release_bad();
                "edit: version that answers with errors"
            }
            (_, 18..22) => {
                self.user.paused = true;
                "edit: pause"
            }
            _ => {
                self.count("deleted");
                self.trace(|| "deleted".into());
                self.api.delete_resource(timestamp(self.now));
                return;
            }
        };
        self.count(what);
        let spec = self.user.spec();
        self.trace(|| format!("{what}: {spec}"));
        self.api.edit_spec(spec);
    }

    /// Responds to a rollout that waits for the user. Returns whether there was one.
    fn respond_to_rollout(&mut self) -> bool {
        let response = user_response(&self.api.resource["status"], &self.user.version);
        let Some((what, text)) = response else {
            return false;
        };
        self.count(what);
        self.trace(|| format!("the user says {text}"));
        self.api.annotate(ROLLOUT, &text);
        true
    }
}
