//! The worker's event loop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::agent::{Agent, Effect, Input};
use quorate_job_queue_core::proto::ProcessId;
use quorate_member_runtime::Member;
use tokio::sync::{mpsc, watch};

use super::process::{Runner, Stop};
use super::status::Status;
use super::watchdog::now;

const MAX_SLEEP: Duration = Duration::from_millis(250);
/// How long a drained worker tries to reach a leader. The schedulers may be shutting down too.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns when the worker has drained.
pub(super) async fn run(
    member: &Member,
    mut agent: Agent,
    mut received: mpsc::Receiver<Input>,
    runner: Arc<Runner>,
    status: Status,
) {
    let mut grace_period = Duration::ZERO;
    let mut signals: BTreeMap<ProcessId, watch::Sender<Stop>> = BTreeMap::new();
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
        match &input {
            Input::Exited(id, _) => _ = signals.remove(id),
            Input::Response(_, Some(response)) => {
                grace_period = Duration::from_millis(response.grace_period_ms)
            }
            _ => {}
        }
        agent.step(input, now(), &mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Sync(request) => {
                    let runner = runner.clone();
                    tokio::spawn(async move {
                        let response =
                            Input::Response(request.sequence, runner.client.sync(request).await);
                        _ = runner.inputs.send(response).await;
                    });
                }
                Effect::LeaseUntil(at) => runner.supervisors.set_lease(at),
                Effect::Start(id, launch) => {
                    _ = signals.insert(id, runner.start(id, launch, grace_period))
                }
                Effect::Terminate(id) => {
                    _ = signals
                        .get(&id)
                        .map(|process| process.send(Stop::Terminate))
                }
                Effect::Kill(id) => _ = signals.get(&id).map(|process| process.send(Stop::Kill)),
            }
        }
        status.set_processes(agent.process_count());
        member.heartbeat.touch();
    }
}
