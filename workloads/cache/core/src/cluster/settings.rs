//! The settings of a Cache cluster: write acknowledgement, timeouts, limits and Raft voters.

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
    /// How long a primary may serve after it sent a granted lease renewal.
    pub lease: Duration,
    /// By how many percent the fastest clock may run ahead of the slowest.
    pub drift_percent: u32,
    /// The interval between lease renewals.
    pub renew_interval: Duration,
    /// A replica or primary counts as disconnected after this much silence.
    pub replication_timeout: Duration,
    /// A resync or a slot migration starts again after this long without progress, like Redis's `repl-timeout`.
    pub resync_timeout: Duration,
    /// When writes are acknowledged.
    pub acknowledge: Acknowledge,
    /// Whether nodes keep their keys on disk. It differs between nodes while it is rolled out.
    pub is_persistent: bool,
    /// The size of the replication backlog, in bytes.
    pub backlog: u64,
    /// The approximate size of one snapshot message.
    pub snapshot_chunk_bytes: usize,
    /// The number of snapshot chunks between two reports of the remaining slots. After a failover, a
    /// replica resumes from the last report. Not zero.
    pub chunks_per_report: u32,
    /// The maximum number of unacknowledged messages per replica. Not zero.
    pub send_window: usize,
    /// The nodes that run the Raft members.
    pub group: Vec<Name>,
    /// How long the controller waits for all nodes before it creates the first shards.
    pub bootstrap_wait: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            lease: Duration::from_millis(1500),
            drift_percent: 5,
            renew_interval: Duration::from_millis(300),
            replication_timeout: Duration::from_millis(1000),
            resync_timeout: Duration::from_secs(60),
            acknowledge: Acknowledge::Primary,
            is_persistent: false,
            backlog: 16 << 20,
            snapshot_chunk_bytes: 64 << 10,
            chunks_per_report: 16,
            send_window: 16,
            group: Vec::new(),
            bootstrap_wait: Duration::from_secs(3),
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
            (
                self.group.is_empty(),
                "the Raft group needs at least one voter",
            ),
            (
                self.renew_interval.is_zero(),
                "the lease renewal interval must not be zero",
            ),
            (
                self.lease < self.renew_interval * 3,
                "a lease must last for three renewals",
            ),
            (
                self.replication_timeout < self.renew_interval * 2,
                "the replication timeout must last for two renewals",
            ),
            (
                self.drift_percent > 50,
                "the clock drift must be at most 50 percent",
            ),
        ];
        let wrong = wrong.iter().find(|(is_wrong, _)| *is_wrong);
        wrong.map_or(Ok(()), |(_, reason)| Err(reason))
    }

    /// How long a node must be silent before clients are told that it has failed. It outlasts a change of controller.
    pub(super) fn failure_timeout(&self) -> Duration {
        self.replication_timeout * 3
    }

    /// How long a node that the layout does not need must be silent before the map forgets it.
    pub fn forget_timeout(&self) -> Duration {
        self.replication_timeout * 4
    }

    /// How long a controller waits for a lease to expire, allowing for clock drift.
    pub(super) fn lease_wait(&self) -> Duration {
        self.lease + self.lease * self.drift_percent / 100
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid_and_errors_name_the_setting() {
        let good = Settings {
            group: vec!["a-0".into()],
            ..Settings::default()
        };
        assert_eq!(good.validate(), Ok(()));
        assert_eq!(good.lease_wait(), Duration::from_millis(1575));
        let wrong = Settings {
            group: Vec::new(),
            ..good
        };
        assert!(wrong.validate().unwrap_err().contains("vote"));
    }
}
