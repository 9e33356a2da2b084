//! A worker's `/status` and `/readyz`.

use std::time::{Duration, Instant};

use quorate_member_runtime::Member;
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_wire::{MemberStatus, SummaryPair};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A worker stays ready through an election.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(10);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Activity {
    processes: usize,
    contacted_at: Option<Instant>,
    error: String,
    logged_at: Option<Instant>,
}

#[derive(Clone)]
pub(super) struct Status {
    info: MemberInfo,
    has_tls: bool,
    stop: CancellationToken,
    activity: watch::Sender<Activity>,
}

impl Status {
    pub fn new(member: &Member, has_tls: bool) -> Self {
        Self {
            info: member.info.clone(),
            has_tls,
            stop: member.stop.clone(),
            activity: watch::Sender::default(),
        }
    }

    pub fn set_processes(&self, count: usize) {
        self.activity
            .send_modify(|activity| activity.processes = count);
    }

    pub fn on_contact(&self) {
        self.activity
            .send_modify(|activity| activity.contacted_at = Some(Instant::now()));
    }

    pub fn on_error(&self, error: String) {
        self.activity.send_modify(|activity| {
            if activity
                .logged_at
                .is_none_or(|at| at.elapsed() > LOG_INTERVAL)
            {
                tracing::warn!(error, "cannot sync with a scheduler");
                activity.logged_at = Some(Instant::now());
            }
            activity.error = error;
        });
    }
}

impl StatusSource for Status {
    fn status(&self) -> MemberStatus {
        let mut status = self.info.status(String::new(), self.readiness().is_ok());
        status.insecure = !self.has_tls;
        status.summary = vec![
            SummaryPair::steady("role", "Worker"),
            SummaryPair::volatile("jobs", self.activity.borrow().processes),
        ];
        status
    }

    fn readiness(&self) -> Result<(), String> {
        let activity = self.activity.borrow();
        match activity.contacted_at {
            _ if self.stop.is_cancelled() => Err("the worker is draining".into()),
            Some(at) if at.elapsed() < CONTACT_TIMEOUT => Ok(()),
            _ => Err(format!(
                "the worker has no contact with a leading scheduler. {}",
                activity.error
            )),
        }
    }
}
