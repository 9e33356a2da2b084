//! Runs a world event by event, without random faults, and passes a plan's calls to its nodes.

use fastrand::Rng;
use quorate_lab_plan::Workload;

use super::script::{Call, Response, Script};
use super::shape::DataShape;
use super::world::{CallHandler, Config, Kind, Phase, ProcessEvent, World};
use crate::queue::Time;

impl<K: Kind> World<K> {
    /// A world with exact clocks and a healthy network.
    pub fn scripted(kind: K, mut config: Config<K>, workload: Workload, rng: Rng) -> Self {
        (config.max_drift, config.max_wall_offset) = (0, 0);
        let mut world = Self::with(kind, config, DataShape::PLAIN, rng, false);
        world.script = Some(Script {
            workload,
            calls: Default::default(),
            responses: Vec::new(),
        });
        world.aim.operation = None;
        world.network.has_message_faults = false;
        world.begin();
        world
    }

    /// Whether a plan chooses the load and the faults, so that a kind must add none of its own.
    pub fn is_scripted(&self) -> bool {
        self.script.is_some()
    }

    pub fn script(&mut self) -> &mut Script {
        self.script.as_mut().expect("the run is scripted")
    }

    /// Handles the next event if it is due by `time`. Otherwise advances to `time` and returns false.
    pub fn step_until(&mut self, time: Time) -> bool {
        let Some(event) = self.queue.next_until(time) else {
            return false;
        };
        self.dispatch(event);
        K::check_promises(self);
        self.run_audits();
        true
    }

    /// Hands a call to the process that runs on a node now, after `delay` and after any pause.
    pub fn call_after(&mut self, delay: Time, at: usize, call: Call, handler: CallHandler<K>) {
        let generation = Some(self.nodes[at].generation);
        self.schedule(
            self.now() + delay,
            at,
            generation,
            ProcessEvent::Call(handler, call),
        );
    }

    /// The call with this ID, if its client still waits for it.
    pub fn open_call(&self, id: u64) -> Option<Call> {
        self.script.as_ref()?.calls.get(&id).copied()
    }

    /// Responds to a call, if its client still waits for it.
    pub fn respond(&mut self, id: u64, response: Response) {
        if self.open_call(id).is_some() {
            self.script().responses.push((id, response));
        }
    }

    /// Describes why the cluster is not fully available.
    pub fn not_ready(&self) -> Option<String> {
        if let Some(node) = self
            .nodes
            .iter()
            .find(|node| node.is_wanted && node.process.is_none())
        {
            return Some(format!("{} does not run", node.name));
        }
        if self.is_group_incomplete() {
            return Some("the Raft group lacks a leader or a member".into());
        }
        K::lagging(self)
    }

    /// Runs the checks at the end of a run.
    pub fn end_script(&mut self) {
        self.enter_phase(Phase::Over);
        self.run_audits();
        self.check_replay();
    }
}
