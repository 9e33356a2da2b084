//! The overlap in a resource's status.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{
    ConditionType, OverlapStatus, Status, UsedResource, remove_condition, set_condition,
};

/// What an overlap waits for, with the names of those members or clients.
#[derive(Clone)]
pub(super) enum Phase {
    WaitingForMembers(String),
    WaitingForClients(String),
    Ending(String),
}

/// The status fields of one step.
pub struct OverlapReport {
    pub(super) overlap: Option<OverlapStatus>,
    pub(super) uses: Vec<UsedResource>,
    pub(super) password: Option<Phase>,
    pub(super) anonymous: Option<Phase>,
}

impl OverlapReport {
    /// Whether time alone may end the overlap.
    pub fn is_in_progress(&self) -> bool {
        self.anonymous.is_some() || self.password.is_some()
    }

    pub fn write_to(self, status: &mut Status, now: Timestamp) {
        status.overlap = self.overlap;
        status.uses = self.uses;
        for (type_, phase, what) in [
            (
                ConditionType::PasswordOverlap,
                self.password,
                "a replaced password is still valid",
            ),
            (
                ConditionType::AnonymousAccess,
                self.anonymous,
                "clients without credentials are still served",
            ),
        ] {
            let Some(phase) = phase else {
                remove_condition(&mut status.conditions, type_);
                continue;
            };
            let (reason, message) = match phase {
                Phase::WaitingForMembers(names) => (
                    "WaitingForMembers",
                    format!("{what}: waiting for {names} to load the new credentials"),
                ),
                Phase::WaitingForClients(names) => (
                    "WaitingForClients",
                    format!(
                        "{what}: waiting for {names} to use the new credentials, for at most spec.clientOverlapSeconds"
                    ),
                ),
                Phase::Ending(names) => (
                    "Ending",
                    format!("{what}: waiting for {names} to stop accepting that"),
                ),
            };
            let generation = status.observed_generation;
            set_condition(
                &mut status.conditions,
                type_,
                true,
                reason,
                &message,
                generation,
                Time(now),
            );
        }
    }
}
