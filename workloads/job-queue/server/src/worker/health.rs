//! Probes the scratch folder, and tells the agent when the worker cannot start jobs.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::agent::Input;
use tokio::sync::{Mutex, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::scratch::Scratch;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Health {
    scratch: Arc<Scratch>,
    inputs: mpsc::Sender<Input>,
    /// Locked during a probe, so that results arrive in order.
    problem: Mutex<String>,
}

impl Health {
    pub fn new(scratch: Arc<Scratch>, inputs: mpsc::Sender<Input>) -> Self {
        Self {
            scratch,
            inputs,
            problem: Mutex::default(),
        }
    }

    pub async fn monitor(&self) -> Infallible {
        loop {
            sleep(PROBE_INTERVAL).await;
            self.probe().await;
        }
    }

    pub async fn probe(&self) {
        let mut reported = self.problem.lock().await;
        let scratch = self.scratch.clone();
        let mut probe = spawn_blocking(move || {
            scratch.sweep();
            scratch.probe()
        });
        let result = loop {
            match timeout(PROBE_TIMEOUT, &mut probe).await {
                Ok(result) => break result.unwrap_or_else(|error| Err(error.into())),
                Err(_) => {
                    self.report(&mut reported, "the scratch disk does not respond".into())
                        .await
                }
            }
        };
        let problem = result.err().map(|error| error.to_string());
        self.report(&mut reported, problem.unwrap_or_default())
            .await;
    }

    async fn report(&self, reported: &mut String, problem: String) {
        if problem == *reported {
            return;
        }
        if problem.is_empty() {
            tracing::info!("the worker can start jobs again");
        } else {
            tracing::warn!(problem, "the worker cannot start jobs");
        }
        reported.clone_from(&problem);
        _ = self.inputs.send(Input::Problem(problem)).await;
    }
}
