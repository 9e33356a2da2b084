//! A RaftCluster member's `/status` and `/readyz` responses. Test builds can force it to be unready.

use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::health::StatusSource;
use quorate_wire::MemberStatus;

use crate::build_variant::Build;

/// The status source of the health listener.
pub struct StatusReporter {
    /// The Raft group's status.
    pub group: GroupStatusSource,
    /// The build, which may force unreadiness.
    pub build: Build,
}

impl StatusSource for StatusReporter {
    fn status(&self) -> MemberStatus {
        let mut status = self.group.status();
        status.ready = self.readiness().is_ok();
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if let Some(why) = self.build.unready {
            return Err(why.into());
        }
        self.group.readiness()
    }
}
