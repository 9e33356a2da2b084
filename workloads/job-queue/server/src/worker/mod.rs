//! A worker process: drives the sans-io agent with gRPC calls and child processes.
//!
//! The agent starts one watchdog, which forks a supervisor for each concurrent job.

mod cgroup;
mod channel;
mod client;
mod driver;
mod grants;
mod health;
mod landlock;
mod process;
mod process_tree;
mod scratch;
mod spool;
mod status;
mod supervisor;
mod supervisor_pool;
mod sys;
pub(crate) mod watchdog;

use std::future::pending;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use quorate_job_queue_core::agent::Agent;
use quorate_job_queue_core::proto::SyncRequest;
use quorate_job_queue_files::BackgroundTask;
use quorate_member_runtime::Member;
use quorate_server_base::fd_limit::FdLimit;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};

use crate::settings::MemberSettings;

const QUEUE_CAPACITY: usize = 64;
/// How long an exiting worker waits for the watchdog to clean up.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until shutdown (`Ok`) or a fatal error.
pub(crate) async fn run(
    member: Member,
    settings: &MemberSettings,
    pool: &str,
) -> anyhow::Result<()> {
    let health = member.bind_health().await?;
    member
        .registry
        .register(Box::new(BackgroundTask::errors()))?;
    FdLimit::raise();
    close_inherited_files_on_exec()?;
    // Jobs run as the same user, and could otherwise read the session secret from this process's memory.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    let grants = grants::Grants {
        secrets_dir: settings.secrets_dir.clone(),
        volumes_dir: settings.volumes_dir.clone(),
    };
    let agent = Agent::new(SyncRequest {
        pool: pool.into(),
        ordinal: settings.ordinal().unwrap_or_default(),
        session: quorate_certificates::random_bytes()
            .map_err(anyhow::Error::msg)?
            .to_vec()
            .into(),
        capacity: settings.capacity.clone(),
        address: settings.common.bind_address.to_string(),
        secrets: grants.secrets(),
        volumes: grants.volumes(),
        ..SyncRequest::default()
    });
    let cgroup = cgroup::Cgroup::own().inspect_err(|error| {
        tracing::warn!(%error, "cgroups are unavailable, so jobs have no CPU limit, and their memory is sampled");
    });
    let dir = std::env::temp_dir().join(format!("{}-{}", member.info.name, member.info.cluster));
    let scratch = Arc::new(scratch::Scratch::new(
        std::path::absolute(dir)?,
        "/tmp".as_ref(),
    ));
    let hidden_dir = landlock::check(&settings.token_dir).inspect_err(|error| {
        tracing::warn!(%error, "the pool's token cannot be hidden, so jobs can read it");
    });
    let config = watchdog::Config {
        hidden_dir: hidden_dir.ok(),
        cgroup: cgroup.ok(),
        scratch_link: scratch.link.clone(),
    };
    let (supervisors, mut watchdog_process) =
        supervisor_pool::SupervisorPool::new(&config).context("cannot start the watchdog")?;
    let status = status::Status::new(&member, settings.ca_file.is_some());
    member.serve_health(health, status.clone());
    let client = client::Client::new(&member, settings, pool, status.clone());
    let (inputs, received) = tokio::sync::mpsc::channel(QUEUE_CAPACITY);
    let runner = Arc::new(process::Runner {
        supervisors,
        health: health::Health::new(scratch.clone(), inputs.clone()),
        scratch,
        grants,
        files: client.files(),
        client,
        inputs,
        shutdown: member.stop.clone(),
    });
    runner.health.probe().await;
    let service = async {
        tokio::select! {
            () = driver::run(&member, agent, received, runner.clone(), status) => Ok(()),
            never = runner.health.monitor() => match never {},
            _ = watchdog_process.wait() => Err(anyhow::anyhow!("the watchdog has exited, so leases cannot be enforced")),
        }
    };
    let result = member.serve(service, pending()).await;
    runner.supervisors.close();
    _ = tokio::time::timeout(CLEANUP_TIMEOUT, watchdog_process.wait()).await;
    result
}

/// A supervisor may pass a lock as an open file. A job that inherited it could keep this worker from restarting.
fn close_inherited_files_on_exec() -> std::io::Result<()> {
    for entry in std::fs::read_dir("/proc/self/fd")? {
        if let Ok(number @ 3..) = entry?.file_name().to_string_lossy().parse() {
            #[expect(
                unsafe_code,
                reason = "nothing in this process owns an inherited descriptor"
            )]
            // SAFETY: the call only sets a flag that all of our own descriptors have. On a closed one it fails.
            let descriptor = unsafe { BorrowedFd::borrow_raw(number) };
            _ = fcntl_setfd(descriptor, FdFlags::CLOEXEC);
        }
    }
    Ok(())
}
