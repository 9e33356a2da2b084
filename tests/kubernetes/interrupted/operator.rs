//! Runs the operator for the Kubernetes crash tests: as a task in this process, or as a child process that may exit at any
//! request.

use std::io::Read;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result};
use clap::Parser;
use kube::client::ClientBuilder;
use quorate_manager::{Settings, run_with};
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;

use super::fault::{Fault, FaultLayer, FaultPlan};
use crate::api_client::config;

/// The variable that passes its settings to the child process.
const SETTINGS_VARIABLE: &str = "QUORATE_INTERRUPTED";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Start {
    pub kubeconfig: PathBuf,
    pub namespace: String,
    pub plan: FaultPlan,
}

/// A running operator, stopped on drop.
pub enum Operator {
    InProcess(JoinHandle<Result<()>>),
    Subprocess(Box<Child>),
}

impl Drop for Operator {
    fn drop(&mut self) {
        if let Self::InProcess(task) = self {
            task.abort();
        }
    }
}

impl Operator {
    pub fn start(start: &Start) -> Result<Self> {
        // A child process is needed only if a fault exits it.
        if start.plan.fault != Fault::Exit || start.plan.at == 0 {
            let start = start.clone();
            return Ok(Self::InProcess(tokio::spawn(async move {
                run_operator(&start).await
            })));
        }
        let test = "interrupted::operator::a_process_of_its_own";
        let child = Command::new(std::env::current_exe()?)
            .args(["--exact", test, "--ignored", "--nocapture"])
            .env(SETTINGS_VARIABLE, serde_json::to_string(start)?)
            // The child exits when its standard input closes.
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self::Subprocess(Box::new(child)))
    }

    /// Whether it has exited: as planned, or because it could not renew its lease in time.
    pub async fn has_ended(&mut self) -> Result<bool> {
        match self {
            Self::InProcess(task) if task.is_finished() => {
                println!("an operator ended: {:?}", task.await?);
                Ok(true)
            }
            Self::InProcess(_) => Ok(false),
            Self::Subprocess(child) => match child.try_wait()? {
                Some(ended) => {
                    if !ended.success() {
                        println!("an operator ended: {ended}");
                    }
                    Ok(true)
                }
                None => Ok(false),
            },
        }
    }

    /// Stops it, so that it sends no more requests.
    pub async fn end(mut self) -> Result<()> {
        match &mut self {
            Self::InProcess(task) => {
                task.abort();
                // The error is the cancellation.
                let _ = task.await;
            }
            Self::Subprocess(child) => child.kill().await?,
        }
        Ok(())
    }
}

async fn run_operator(start: &Start) -> Result<()> {
    let namespace = start.namespace.as_str();
    let settings = Settings::try_parse_from([
        "quorate-operator",
        "--namespace",
        namespace,
        "--lease-namespace",
        namespace,
        "--identity",
        &start.plan.agent,
        "--listen",
        "127.0.0.1:0",
    ])?;
    let config = config(&start.kubeconfig).await?;
    let client = ClientBuilder::try_from(config)?.with_layer(&FaultLayer::new(start.plan.clone()));
    run_with(settings, quorate_plan::kinds(), client).await
}

#[test]
#[ignore = "started by the test of interrupted operators"]
fn a_process_of_its_own() -> Result<()> {
    let json = std::env::var(SETTINGS_VARIABLE).context("the operator settings are not set")?;
    let start: Start = serde_json::from_str(&json)?;
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0);
    });
    tokio::runtime::Runtime::new()?.block_on(run_operator(&start))
}
