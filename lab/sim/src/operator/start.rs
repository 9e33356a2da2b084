//! The initial state of a seed of the operator simulation. Most seeds start from a copy of a
//! cluster that is Ready, because creating one costs as much as the rest of a short run.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_plan::AnyKind;

use super::cluster::Cluster;
use super::controller::Controller;
use super::edits::any_user;
use super::members::Members;
use super::parameters::Parameters;
use super::settings;
use super::user::{Storage, User};
use super::world::World;
use crate::counters::Counters;
use crate::harness::draw_run_length;

/// The typical period of faults and edits, in milliseconds.
const FAULT_TIME: u64 = 6000;

thread_local! {
    /// Worlds by member model, kind and spec. Each depends on nothing else, so neither does a seed.
    static READY: RefCell<BTreeMap<String, Box<dyn Any>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Plants a bug, and drops the clusters that another operator has created.
#[cfg(feature = "planted-bugs")]
pub(super) fn plant(bug: Option<quorate_plan::planted::Bug>) {
    READY.with_borrow_mut(BTreeMap::clear);
    quorate_plan::planted::plant(bug);
}

impl<M: Members> World<M> {
    /// A run whose spec and faults are drawn from a seed.
    pub fn from_seed(kind: &'static dyn AnyKind, seed: u64, print: bool) -> Result<Self, String> {
        let mut rng = Rng::with_seed(seed);
        let mut user = any_user::<M>(kind.example(), &mut rng);
        if M::SCENARIOS.edits_settings {
            settings::draw(kind, &mut user, &mut rng);
        }
        // Without a Raft group to form, a new cluster is cheap.
        let new_one_in = if kind.example().voters.is_some() {
            5
        } else {
            3
        };
        let mut world = if user.is_bad() || rng.u8(..new_one_in) == 0 {
            Self::new(Cluster::new(kind, user.clone(), rng.fork()))
        } else {
            Self::ready(kind, &user, print)?
        };
        if M::SCENARIOS.edits_settings {
            settings::draw_retention(kind, &mut user, &mut rng);
        }
        let cluster = &mut world.cluster;
        cluster.print = print;
        cluster.counters = Counters::default();
        cluster.api.edit_spec(user.spec());
        cluster.user = user;
        cluster.api.rules.max_unavailable_gate = rng.bool();
        cluster.controller = Controller::any(&mut rng);
        cluster.parameters = Parameters::draw(M::SCENARIOS.faults, M::SCENARIOS.edits, &mut rng);
        let fault_time = draw_run_length(&mut rng, FAULT_TIME).cast_signed();
        cluster.faults = cluster.now..cluster.now + fault_time;
        world.members.draw(&mut rng);
        cluster.rng = rng;
        let description = format!("{:?}", cluster.parameters);
        cluster.trace(&description);
        world.next_reconcile = cluster.now;
        Ok(world)
    }

    fn ready(kind: &'static dyn AnyKind, user: &User, print: bool) -> Result<Self, String> {
        let model = std::any::type_name::<M>();
        let spec = (&user.members, &user.fields, user.has_client);
        let key = format!("{model} {} {spec:?}", kind.names().kind);
        let cached = READY.with_borrow(|all| all.get(&key)?.downcast_ref::<Self>().cloned());
        if let Some(world) = cached {
            return Ok(world);
        }
        let mut creator = User::new(user.example, user.members.clone());
        creator.fields.clone_from(&user.fields);
        creator.has_client = user.has_client;
        creator.storage = user.storage.map(|storage| Storage {
            deletes: (false, false),
            ..storage
        });
        let mut world = Self::new(Cluster::new(kind, creator, Rng::with_seed(0)));
        world.cluster.print = print;
        world.run()?;
        READY.with_borrow_mut(|all| all.insert(key, Box::new(world.clone())));
        Ok(world)
    }
}
