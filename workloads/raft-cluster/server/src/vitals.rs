//! The member's status and readiness, with the override that test builds use.

use quorate_group::GroupVitals;
use quorate_node::health::Vitals;
use quorate_wire::MemberStatus;

use crate::build::Build;

/// The status source of the health listener.
pub struct MemberVitals {
    /// The Raft group's status.
    pub vitals: GroupVitals,
    /// The build, which may force unreadiness.
    pub build: Build,
}

impl Vitals for MemberVitals {
    fn status(&self) -> MemberStatus {
        let mut status = self.vitals.status();
        status.ready = self.readiness().is_ok();
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if let Some(why) = self.build.unready {
            return Err(why.into());
        }
        self.vitals.readiness()
    }
}
