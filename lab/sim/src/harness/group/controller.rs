//! Runs a workload's cluster controller beside each member of the simulated metadata Raft group, through the production
//! [`Driver`].

use std::time::Duration;

use quorate_multi_raft_core::Request;
use quorate_multi_raft_core::metadata::{Action, Controller, Driver, GROUP};
use quorate_store::MapStore;

use super::event::GroupEvent;
use crate::harness::work::metered;
use crate::harness::world::{Kind, World};

/// A kind with a metadata group. It calls [`World::tick_controller`] from [`Kind::wake`], and
/// [`World::notify_controller`] from [`Kind::on_group_event`]. The controller runs on the node's monotonic clock.
pub(crate) trait MetadataKind: Kind {
    type Controller: Controller;

    /// The driver of a process's controller, if it has one.
    fn driver(process: &mut Self::Process) -> Option<&mut Driver<Self::Controller>>;

    /// Executes an effect of the controller that does not go to the group.
    fn on_output(world: &mut World<Self>, at: usize, output: Output<Self>);

    /// Passes a controller's request to its member. Override it to delay requests.
    fn on_request(world: &mut World<Self>, at: usize, id: u64, request: Request) {
        world.group_request(at, id, request);
    }
}

type Output<K> = <<K as MetadataKind>::Controller as Controller>::Output;

impl<K: MetadataKind> World<K> {
    /// Gives a controller an input from outside the group.
    pub fn controller_event(&mut self, at: usize, event: <K::Controller as Controller>::Event) {
        self.drive(at, |driver, _, clock| driver.on_event(event, clock));
    }

    /// Ticks a controller if its deadline has passed.
    pub fn tick_controller(&mut self, at: usize) {
        self.drive(at, |driver, _, clock| {
            if driver.deadline() <= clock {
                metered(|| driver.tick(clock));
            }
        });
    }

    /// Passes the member's replies and status to its controller, and ignores other events.
    pub fn notify_controller(&mut self, at: usize, event: GroupEvent<'_>) {
        match event {
            GroupEvent::Reply(id, reply) => self.drive(at, |driver, store, clock| {
                driver.on_reply(id, reply, store, clock)
            }),
            GroupEvent::Changed => {
                let member = self.nodes[at].member.as_ref();
                let status = member.and_then(|member| member.groups.status(GROUP));
                self.drive(at, |driver, store, clock| {
                    driver.on_status(status.as_ref(), store, clock)
                });
            }
            _ => {}
        }
    }

    /// Calls the driver, schedules a wake-up for its deadline and executes its actions.
    fn drive(
        &mut self,
        at: usize,
        call: impl FnOnce(&mut Driver<K::Controller>, &MapStore, Duration),
    ) {
        let (clock, node) = (self.clock(at), &mut self.nodes[at]);
        let Some(driver) = node.process.as_mut().and_then(K::driver) else {
            return;
        };
        call(driver, &node.disk.raft.store, clock);
        let (deadline, actions) = (driver.deadline(), driver.take_actions());
        self.wake_at_deadline(at, deadline);
        for action in actions {
            match action {
                Action::Request { id, request } => K::on_request(self, at, id, request),
                Action::Output(output) => K::on_output(self, at, output),
                Action::ReadFailed(error) => panic!("n-{at} cannot read the metadata: {error}"),
            }
        }
    }
}
