//! The controller's driver: connects its state machine to the Raft group and the data thread.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_cache_core::cluster::control::{Controller, Effect, Input, Outcome};
use quorate_cache_core::cluster::{Ask, Id, Layout, Map, Message, Name, Settings, read_map};
use quorate_group::{GroupAccess, GroupHandle, GroupsStatus};
use quorate_group_core::{Outcome as Applied, Reply, Request, Write};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::clock::Clock;

/// The controller task's channels.
pub struct Ends {
    /// Requests from nodes, through the data thread.
    pub asks: mpsc::Receiver<(Id, Ask)>,
    /// Messages to nodes, through the data thread.
    pub tells: mpsc::Sender<(Name, Message)>,
    /// Desired layouts from the operator.
    pub wants: mpsc::Receiver<Layout>,
}

/// Runs the controller until the data thread ends.
pub async fn run(
    id: Id,
    settings: Settings,
    clock: Clock,
    group: GroupHandle,
    mut status: watch::Receiver<Arc<GroupsStatus>>,
    mut ends: Ends,
) {
    let mut controller = Controller::new(id, settings, clock.now());
    let mut under_way = JoinSet::new();
    let mut effects = Vec::new();
    let mut inputs = vec![Input::Tick];
    loop {
        for input in inputs.drain(..) {
            controller.step(input, clock.now(), &mut effects);
        }
        for effect in effects.drain(..) {
            match effect {
                // Drop the message if the data thread is slow: nodes retry.
                Effect::Send { to, message } => drop(ends.tells.try_send((to, message))),
                Effect::Read { round } => {
                    under_way.spawn(read(group.clone(), round));
                }
                Effect::Propose { ticket, command } => {
                    under_way.spawn(propose(group.clone(), ticket, command));
                }
            }
        }
        let rest = controller.deadline().saturating_sub(clock.now());
        tokio::select! {
            ask = ends.asks.recv() => match ask {
                Some((from, ask)) => inputs.push(Input::Ask { from, ask }),
                None => return,
            },
            Some(layout) = ends.wants.recv() => inputs.push(Input::Want(layout)),
            Some(done) = under_way.join_next() => inputs.extend(done.into_iter().flatten()),
            Ok(()) = status.changed() => {
                inputs.extend(group.status().map(|status| Input::Level(status.level)));
                inputs.push(Input::Leader(leader(&group)));
                inputs.extend(applied(&group).map(Input::Map));
            }
            () = tokio::time::sleep(rest.max(Duration::from_millis(1))) => inputs.push(Input::Tick),
        }
    }
}

/// The map as this member has applied it.
fn applied(group: &GroupHandle) -> Option<Arc<Map>> {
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
        Reply::Ready => applied(&group),
        _ => None,
    };
    vec![Input::Read { round, map }]
}

async fn propose(group: GroupHandle, ticket: u64, command: Bytes) -> Vec<Input> {
    let write = Write {
        session: None,
        command,
    };
    let outcome = match group.request(Request::Write(write)).await {
        Reply::Outcome {
            outcome: Applied::Answer(answer),
            ..
        } => Outcome::Applied(answer),
        Reply::Refused(_) => Outcome::Refused,
        _ => Outcome::Unknown,
    };
    // Deliver the map first. It already reflects the proposal.
    let map = applied(&group).map(Input::Map);
    map.into_iter()
        .chain([Input::Proposed { ticket, outcome }])
        .collect()
}
