//! What the parts of a cluster are told once.

use std::time::Duration;

use super::map::Name;

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acknowledge {
    /// When the primary has it: what no replica has yet is lost with the primary.
    #[default]
    Primary,
    /// When all replicas in sync have it too, one at least: no single failure loses it.
    Replica,
}

/// Times, limits and who votes. All nodes of a cluster have the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a primary may answer after it asked for its lease.
    pub lease: Duration,
    /// By how many percent the fastest clock may run ahead of the slowest.
    pub drift_percent: u32,
    /// How often nodes ask.
    pub renew_every: Duration,
    /// After so long without a word a replica, or its primary, counts as gone.
    pub silence: Duration,
    /// When writes are acknowledged.
    pub acknowledge: Acknowledge,
    /// How many bytes of the history are kept for replicas that come back.
    pub backlog: u64,
    /// About how many bytes of a full synchronisation are sent at once.
    pub copy_bytes: usize,
    /// The nodes beside which the group's members run.
    pub group: Vec<Name>,
    /// How long the first nodes wait for the others before slots are given out.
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
    /// Says what is wrong.
    ///
    /// # Errors
    /// The first setting that does not fit.
    pub fn validate(&self) -> Result<(), &'static str> {
        let wrong = [
            (self.group.is_empty(), "some node must vote"),
            (
                self.renew_every.is_zero(),
                "leases must be renewed after some time",
            ),
            (
                self.lease < self.renew_every * 3,
                "a lease must last for three renewals",
            ),
            (
                self.silence < self.renew_every * 2,
                "silence must last for two renewals",
            ),
            (
                self.drift_percent > 50,
                "clocks that differ by half are no clocks",
            ),
        ];
        let wrong = wrong.iter().find(|(is_wrong, _)| *is_wrong);
        wrong.map_or(Ok(()), |(_, why)| Err(why))
    }

    /// How long a member must be silent before clients are told that it has failed. It outlasts a change of controller.
    pub(super) fn failure_timeout(&self) -> Duration {
        self.silence * 3
    }

    /// How long a controller waits before nobody can hold a lease that was asked for before.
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
