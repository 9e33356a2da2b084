//! A worker process: drives the sans-io agent with gRPC calls and child processes.

mod cgroup;
mod client;
mod driver;
mod process;
mod status;
pub(crate) mod watchdog;

use std::future::pending;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use anyhow::Context;
use quorate_job_queue_core::agent::Agent;
use quorate_job_queue_core::proto::SyncRequest;
use quorate_member_runtime::Member;
use quorate_server_base::fd_limit::FdLimit;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};

use crate::settings::MemberSettings;

/// Runs until shutdown (`Ok`) or a fatal error.
pub(crate) async fn run(
    member: Member,
    settings: &MemberSettings,
    pool: &str,
) -> anyhow::Result<()> {
    let health = member.bind_health().await?;
    FdLimit::raise();
    close_inherited_files_on_exec()?;
    // Jobs run as the same user, and could otherwise read the session secret from this process's memory.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    let agent = Agent::new(SyncRequest {
        pool: pool.into(),
        ordinal: settings.ordinal().unwrap_or_default(),
        session: quorate_certificates::random_bytes()
            .map_err(anyhow::Error::msg)?
            .to_vec()
            .into(),
        capacity: settings.capacity.clone(),
        address: settings.common.bind_address.to_string(),
        ..SyncRequest::default()
    });
    let cgroup = cgroup::Cgroup::own().unwrap_or_else(|error| { tracing::warn!(%error, "cgroups are unavailable, so jobs run without CPU and memory limits"); cgroup::Cgroup::Unavailable });
    let (watchdog, mut watchdog_process) =
        watchdog::Watchdog::spawn().context("cannot start the watchdog")?;
    let runner = process::Runner::new(
        &format!("{}-{}", member.info.name, member.info.cluster),
        cgroup,
        watchdog,
    )
    .context("cannot create the jobs' directory")?;
    let status = status::Status::new(&member, settings.ca_file.is_some());
    member.serve_health(health, status.clone());
    let client = client::Client::new(&member, settings, pool, status.clone());
    let service = async {
        tokio::select! {
            () = driver::run(&member, agent, Arc::new(client), Arc::new(runner), status) => Ok(()),
            _ = watchdog_process.wait() => Err(anyhow::anyhow!("the watchdog has exited, so leases cannot be enforced")),
        }
    };
    member.serve(service, pending()).await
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
