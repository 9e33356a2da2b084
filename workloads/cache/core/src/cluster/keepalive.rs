//! Renews a primary's lease while a long command blocks its node. The caller runs it on another thread.
//!
//! It repeats the node's last renewal with a new send time. The rest of it is a delayed duplicate, which the bus allows, and the
//! node still checks each grant against its own role and epoch.

use std::time::Duration;

use super::bus::ControllerRequest;
use super::settings::Settings;

/// Repeats a node's lease renewal when the next one is late.
#[derive(Debug)]
pub struct Keepalive {
    interval: Duration,
    max_stall: Duration,
    /// The node's last renewal, and the time of that or of its latest progress.
    last: Option<(ControllerRequest, Duration)>,
    deadline: Duration,
}

impl Keepalive {
    /// A node that is blocked for `max_stall` without progress counts as hung, and loses its lease.
    pub fn new(settings: &Settings, max_stall: Duration) -> Self {
        Self {
            interval: settings.renew_interval * 4 / 3,
            max_stall,
            last: None,
            deadline: Duration::ZERO,
        }
    }

    /// Observes a request that the node sends.
    pub fn on_request(&mut self, request: &ControllerRequest, now: Duration) {
        if let ControllerRequest::Renew { .. } = request {
            self.last = Some((request.clone(), now));
            self.deadline = now + self.interval;
        }
    }

    /// Reports when the command that blocks the node last advanced.
    pub fn on_progress(&mut self, at: Duration) {
        if let Some((_, last)) = &mut self.last {
            *last = at.max(*last);
        }
    }

    /// The time of the next [`Self::tick`].
    pub fn deadline(&self) -> Duration {
        self.deadline
    }

    /// The renewal to send. It goes to all voters, because the blocked node cannot follow a change of controller.
    pub fn tick(&mut self, now: Duration) -> Option<ControllerRequest> {
        self.deadline = now + self.interval;
        match self.last {
            Some((
                ControllerRequest::Renew {
                    version, position, ..
                },
                at,
            )) if now < at + self.max_stall => Some(ControllerRequest::Renew {
                sent: now.as_micros() as u64,
                version,
                position,
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_renewal_is_repeated_until_the_node_counts_as_hung() {
        let (settings, seconds) = (Settings::default(), Duration::from_secs);
        let renewal = |sent| ControllerRequest::Renew {
            sent,
            version: 7,
            position: None,
        };
        let mut keepalive = Keepalive::new(&settings, seconds(30));
        keepalive.on_request(&renewal(0), seconds(0));
        keepalive.on_request(&ControllerRequest::FAILURES, seconds(0));
        assert!(keepalive.deadline() > settings.renew_interval);
        assert_eq!(keepalive.tick(seconds(29)), Some(renewal(29_000_000)));
        assert_eq!(keepalive.tick(seconds(30)), None);
        keepalive.on_progress(seconds(100));
        assert_eq!(keepalive.tick(seconds(129)), Some(renewal(129_000_000)));
        assert_eq!(keepalive.tick(seconds(130)), None);
    }
}
