//! The worker's event loop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::agent::{Agent, Effect, Input};
use quorate_job_queue_core::proto::ProcessId;
use quorate_member_runtime::Member;
use rustix::process::Signal;
use tokio::sync::mpsc;

use super::client::Client;
use super::process::Runner;
use super::status::Status;
use super::watchdog::{Message, now};

const QUEUE_CAPACITY: usize = 64;
const MAX_SLEEP: Duration = Duration::from_millis(250);
/// How long a drained worker tries to reach a leader. The schedulers may be shutting down too.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns when the worker has drained.
pub(super) async fn run(
    member: &Member,
    mut agent: Agent,
    client: Arc<Client>,
    runner: Arc<Runner>,
    status: Status,
) {
    let (inputs, mut received) = mpsc::channel(QUEUE_CAPACITY);
    let mut signals: BTreeMap<ProcessId, mpsc::UnboundedSender<Signal>> = BTreeMap::new();
    let (mut effects, mut leave_at) = (Vec::new(), None);
    while !agent.has_left() && leave_at.is_none_or(|at| now() < at) {
        let delay = agent
            .deadline()
            .map_or(MAX_SLEEP, |at| at.saturating_sub(now()).min(MAX_SLEEP));
        let input = tokio::select! {
            Some(input) = received.recv() => input,
            () = member.stop.cancelled(), if leave_at.is_none() => Input::Drain(member.settings.drain_timeout()),
            () = tokio::time::sleep(delay) => Input::Tick,
        };
        if matches!(input, Input::Drain(_)) || leave_at.is_some() && !signals.is_empty() {
            leave_at = Some(now() + LEAVE_TIMEOUT);
        }
        if let Input::Exited(id, _) = &input {
            signals.remove(id);
        }
        agent.step(input, now(), &mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Sync(request) => {
                    let (client, inputs) = (client.clone(), inputs.clone());
                    tokio::spawn(async move {
                        inputs
                            .send(Input::Response(
                                request.sequence,
                                client.sync(request).await,
                            ))
                            .await
                            .is_ok()
                    });
                }
                Effect::LeaseUntil(at) => runner.watchdog.send(&Message::LeaseUntil(at)),
                Effect::Start(id, launch) => {
                    _ = signals.insert(id, runner.start(id, launch, inputs.clone()))
                }
                Effect::Terminate(id) => {
                    _ = signals.get(&id).map(|process| process.send(Signal::TERM))
                }
                Effect::Kill(id) => _ = signals.get(&id).map(|process| process.send(Signal::KILL)),
            }
        }
        status.set_processes(agent.process_count());
        member.heartbeat.touch();
    }
}
