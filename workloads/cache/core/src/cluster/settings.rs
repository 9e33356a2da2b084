//! Cluster settings.

use std::time::Duration;

use super::map::Name;

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acknowledge {
    /// When the primary has it. Unreplicated writes are lost with the primary.
    #[default]
    Primary,
    /// When all in-sync replicas, and at least one, have it too. No single failure loses it.
    Replica,
}

/// Timeouts, limits and Raft voters. They must be equal on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a primary may serve after it sent a granted renewal.
    pub lease: Duration,
    /// By how many percent the fastest clock may run ahead of the slowest.
    pub drift_percent: u32,
    /// The interval between renewals.
    pub renew_every: Duration,
    /// A replica or primary counts as disconnected after this much silence.
    pub silence: Duration,
    /// When writes are acknowledged.
    pub acknowledge: Acknowledge,
    /// The size of the replication backlog, in bytes.
    pub backlog: u64,
    /// The approximate size of one snapshot message.
    pub copy_bytes: usize,
    /// The nodes that run the Raft members.
    pub group: Vec<Name>,
    /// How long the controller waits for all nodes before it creates the first shards.
    pub gather: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            lease: Duration::from_millis(1500),
            drift_percent: 5,
            renew_every: Duration::from_millis(300),
            silence: Duration::from_millis(1000),
            acknowledge: Acknowledge::Primary,
            backlog: 16 << 20,
            copy_bytes: 64 << 10,
            group: Vec::new(),
            gather: Duration::from_secs(3),
        }
    }
}

impl Settings {
    /// Validates the settings.
    ///
    /// # Errors
    /// Describes the first invalid setting.
    pub fn validate(&self) -> Result<(), &'static str> {
        let wrong = [
            (self.group.is_empty(), "the Raft group needs at least one voter"),
            (
                self.renew_every.is_zero(),
                "the lease renewal interval must not be zero",
            ),
            (
                self.lease < self.renew_every * 3,
                "a lease must last for three renewals",
            ),
            (
                self.silence < self.renew_every * 2,
                "the replication timeout must last for two renewals",
            ),
            (
                self.drift_percent > 50,
                "the clock drift must be at most 50 percent",
            ),
        ];
        let wrong = wrong.iter().find(|(is_wrong, _)| *is_wrong);
        wrong.map_or(Ok(()), |(_, why)| Err(why))
    }

    /// How long a member must be silent before clients are told that it has failed. It outlasts a change of controller.
    pub(super) fn failure_timeout(&self) -> Duration {
        self.silence * 3
    }

    /// How long a controller waits for a lease to expire, allowing for clock drift.
    pub(super) fn lapse(&self) -> Duration {
        self.lease + self.lease * self.drift_percent / 100
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_hold_and_wrong_settings_are_named() {
        let good = Settings {
            group: vec!["a-0".into()],
            ..Settings::default()
        };
        assert_eq!(good.validate(), Ok(()));
        assert_eq!(good.lapse(), Duration::from_millis(1575));
        let wrong = Settings {
            group: Vec::new(),
            ..good
        };
        assert!(wrong.validate().unwrap_err().contains("vote"));
    }
}
