//! The controller's driver: connects its state machine to the Raft group and the data thread.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_cache_core::cluster::control::{Controller, Effect, Input, Outcome};
use quorate_cache_core::cluster::{
    ClusterMap, ControllerRequest, Layout, Message, Name, ProcessId, Settings, read_map,
};
use quorate_group::{GroupAccess, GroupHandle, GroupsStatus};
use quorate_group_core::{Outcome as Applied, Reply, Request, Write};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::clock::Clock;

/// The controller task's channels.
pub struct Channels {
    /// Requests from nodes, through the data thread.
    pub requests: mpsc::Receiver<(ProcessId, ControllerRequest)>,
    /// Messages to nodes, through the data thread.
    pub responses: mpsc::Sender<(Name, Message)>,
    /// Desired layouts from the operator.
    pub layouts: mpsc::Receiver<Layout>,
}

/// Runs the controller until the data thread ends.
pub async fn run(
    id: ProcessId,
    settings: Settings,
    clock: Clock,
    group: GroupHandle,
    mut status: watch::Receiver<Arc<GroupsStatus>>,
    mut channels: Channels,
) {
    let mut controller = Controller::new(id, settings, clock.now());
    let mut in_flight = JoinSet::new();
    let mut effects = Vec::new();
    let mut inputs = vec![Input::Tick];
    loop {
        for input in inputs.drain(..) {
            controller.step(input, clock.now(), &mut effects);
        }
        for effect in effects.drain(..) {
            match effect {
                // Drop the message if the data thread is slow: nodes retry.
                Effect::Send { to, message } => drop(channels.responses.try_send((to, message))),
                Effect::Read { round } => {
                    in_flight.spawn(read(group.clone(), round));
                }
                Effect::Propose {
                    proposal_id,
                    command,
                } => {
                    in_flight.spawn(propose(group.clone(), proposal_id, command));
                }
            }
        }
        let delay = controller.deadline().saturating_sub(clock.now());
        tokio::select! {
            ask = channels.requests.recv() => match ask {
                Some((from, ask)) => inputs.push(Input::Request { from, request: ask }),
                None => return,
            },
            Some(layout) = channels.layouts.recv() => inputs.push(Input::SetLayout(layout)),
            Some(done) = in_flight.join_next() => inputs.extend(done.into_iter().flatten()),
            Ok(()) = status.changed() => {
                inputs.extend(group.status().map(|status| Input::Level(status.level)));
                inputs.push(Input::Leader(leader(&group)));
                inputs.extend(applied_map(&group).map(Input::Map));
            }
            () = tokio::time::sleep(delay.max(Duration::from_millis(1))) => inputs.push(Input::Tick),
        }
    }
}

/// The map as this member has applied it.
fn applied_map(group: &GroupHandle) -> Option<Arc<ClusterMap>> {
    let view = group.view().ok()??;
    match read_map(&*view, group.id()) {
        Ok(map) => Some(Arc::new(map)),
        Err(error) => {
            group.read_failed(&error);
            None
        }
    }
}

fn leader(group: &GroupHandle) -> Option<Name> {
    let status = group.status()?;
    let leader = status.leader?;
    let mut members = status.configuration.members.into_iter();
    members
        .find(|member| member.id == leader)
        .map(|member| member.name.into())
}

async fn read(group: GroupHandle, round: u64) -> Vec<Input> {
    let map = match group.request(Request::Read).await {
        Reply::Ready => applied_map(&group),
        _ => None,
    };
    vec![Input::Read { round, map }]
}

async fn propose(group: GroupHandle, proposal_id: u64, command: Bytes) -> Vec<Input> {
    let write = Write {
        session: None,
        command,
    };
    let outcome = match group.request(Request::Write(write)).await {
        Reply::Outcome {
            outcome: Applied::Response(response),
            ..
        } => Outcome::Applied(response),
        Reply::Refused(_) => Outcome::Refused,
        _ => Outcome::Unknown,
    };
    // Deliver the map first. It already reflects the proposal.
    let map = applied_map(&group).map(Input::Map);
    map.into_iter()
        .chain([Input::Proposed {
            proposal_id,
            outcome,
        }])
        .collect()
}
