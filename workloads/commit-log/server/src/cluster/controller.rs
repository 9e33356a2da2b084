//! The controller's driver: proposes its commands to the metadata group and passes its messages to the data thread.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_commit_log_core::cluster::control::{Controller, Effect, Input};
use quorate_commit_log_core::cluster::{ClusterMetadata, Envelope, Message, read_state};
use quorate_group::{GroupAccess, GroupHandle, GroupsStatus};
use quorate_group_core::{Outcome, Reply, Request, Write};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// The channels from and to the data thread.
type Channels = (mpsc::Receiver<Envelope>, mpsc::Sender<(i32, Message)>);

/// Runs the controller until the data thread ends.
pub async fn run(
    broker_id: i32,
    session_timeout: Duration,
    group: GroupHandle,
    mut status: watch::Receiver<Arc<GroupsStatus>>,
    (mut inbox, outbox): Channels,
) {
    let origin = Instant::now();
    let mut controller = Controller::new(broker_id, session_timeout, Duration::ZERO);
    let mut in_flight = JoinSet::new();
    let (mut effects, mut inputs) = (Vec::new(), vec![Input::Tick]);
    loop {
        for input in inputs.drain(..) {
            controller.step(input, origin.elapsed(), &mut effects);
        }
        for effect in effects.drain(..) {
            match effect {
                // If the queue is full, drop the message: brokers retry.
                Effect::Send { to, message } => drop(outbox.try_send((to, message))),
                Effect::Propose {
                    proposal_id,
                    level,
                    commands,
                } => {
                    in_flight.spawn(propose(group.clone(), proposal_id, level, commands));
                }
            }
        }
        let rest = controller.deadline().saturating_sub(origin.elapsed());
        tokio::select! {
            envelope = inbox.recv() => match envelope {
                Some(envelope) => inputs.push(Input::Message(envelope)),
                None => return,
            },
            Some(done) = in_flight.join_next() => inputs.extend(done.into_iter().flatten()),
            Ok(()) = status.changed() => {
                inputs.push(Input::Leader(leader(&group)));
                inputs.extend(group.status().map(|status| Input::Level(status.level)));
                inputs.extend(applied(&group).map(Input::State));
            }
            () = tokio::time::sleep(rest.max(Duration::from_millis(1))) => inputs.push(Input::Tick),
        }
    }
}

/// The metadata that this member has applied.
fn applied(group: &GroupHandle) -> Option<Arc<ClusterMetadata>> {
    let view = group.view().ok()??;
    match read_state(&*view, group.id()) {
        Ok(state) => Some(Arc::new(state)),
        Err(error) => {
            group.read_failed(&error);
            None
        }
    }
}

/// The id of the broker that hosts the Raft leader, parsed from the end of its name.
fn leader(group: &GroupHandle) -> Option<i32> {
    let status = group.status()?;
    let leader = status.leader?;
    let mut members = status.configuration.members.into_iter();
    let leader = members.find(|member| member.id == leader)?;
    let (_, number) = leader.name.rsplit_once('-')?;
    number.parse().ok()
}

async fn propose(group: GroupHandle, proposal_id: u64, level: u32, commands: Bytes) -> Vec<Input> {
    let write = Write {
        session: None,
        command: commands,
    };
    let response = match group
        .request(Request::VersionedWrite { level, write })
        .await
    {
        Reply::Outcome {
            outcome: Outcome::Response(response),
            ..
        } => Some(response),
        _ => None,
    };
    // Deliver the new metadata before the response.
    let state = applied(&group).map(Input::State);
    let proposed = Input::Proposed {
        proposal_id,
        response,
    };
    state.into_iter().chain([proposed]).collect()
}
