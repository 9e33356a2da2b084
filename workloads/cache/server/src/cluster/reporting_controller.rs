//! Runs the controller, and publishes its lossy failovers for the member's status.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_cache_core::cluster::control::{Controller, Effect, Event, Input, LossyFailover};
use quorate_cache_core::cluster::{MapStateMachine, Message, Name};
use quorate_multi_raft_core::metadata;
use tokio::sync::watch;

/// See [`Controller::lossy_failovers`].
pub type LossyFailovers = BTreeMap<u32, LossyFailover>;

pub struct ReportingController {
    pub controller: Controller,
    pub lossy_failovers: watch::Sender<LossyFailovers>,
}

impl metadata::Controller for ReportingController {
    type Machine = MapStateMachine;
    type Event = Event;
    type Output = (Name, Message);

    fn step(&mut self, input: Input, now: Duration, out: &mut Vec<Effect>) {
        self.controller.step(input, now, out);
        let current = self.controller.lossy_failovers();
        if *self.lossy_failovers.borrow() != *current {
            self.lossy_failovers.send_replace(current.clone());
        }
    }

    fn deadline(&self) -> Duration {
        self.controller.deadline()
    }

    fn failed_members(&self, now: Duration) -> Vec<String> {
        self.controller.failed_members(now)
    }
}
