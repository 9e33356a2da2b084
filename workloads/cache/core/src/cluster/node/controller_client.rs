//! Finds the Cache cluster's active controller, which runs on the Raft leader. A node sends its requests there, or tries the Raft
//! members in turn. It also schedules the renewals of its lease.

use std::time::Duration;

use super::Effect;
use crate::cluster::bus::{ControllerRequest, Message};
use crate::cluster::map::Name;
use crate::cluster::settings::Settings;

/// The delay before following a redirect, so that two members that name each other cause no busy loop.
const REDIRECT_DELAY: Duration = Duration::from_millis(10);

/// Tracks the active controller and the time of the next lease renewal.
#[derive(Debug)]
pub(super) struct ControllerClient {
    active: Option<Name>,
    /// Selects the Raft member to try while the active controller is unknown.
    guess: usize,
    last_heard: Duration,
    next: Duration,
}

impl ControllerClient {
    pub fn new(now: Duration) -> Self {
        Self {
            active: None,
            guess: 0,
            last_heard: now,
            next: now,
        }
    }

    /// When the next lease renewal is due.
    pub fn next(&self) -> Duration {
        self.next
    }

    /// Makes the next lease renewal due immediately.
    pub fn renew_now(&mut self) {
        self.next = Duration::ZERO;
    }

    /// Gives the controller more time to respond.
    pub fn extend_timeout(&mut self, by: Duration) {
        self.last_heard += by;
    }

    /// Records a controller's report of the active one. Only the active controller names itself.
    pub fn on_active_controller(&mut self, from: &Name, active: Option<Name>, now: Duration) {
        let is_active = active.as_ref() == Some(from);
        if is_active {
            self.last_heard = now;
        }
        let changed = active.is_some() && active != self.active;
        if changed {
            self.active = active;
            if !is_active {
                self.next = self.next.min(now + REDIRECT_DELAY);
            }
        }
    }

    /// Whether a lease renewal is due. Moves on to the next member if the current one is silent.
    pub fn is_due(&mut self, now: Duration, settings: &Settings) -> bool {
        if now < self.next {
            return false;
        }
        self.next = now + settings.renew_interval;
        if now > self.last_heard + settings.renew_interval * 2 {
            self.last_heard = now;
            self.active = None;
            self.guess += 1;
        }
        true
    }

    /// Sends a request to the active controller, or to the current guess.
    pub fn send(&self, request: ControllerRequest, settings: &Settings, out: &mut Vec<Effect>) {
        let group = &settings.group;
        let guess = group.get(self.guess % group.len().max(1));
        if let Some(to) = self.active.as_ref().or(guess) {
            out.push(Effect::Send {
                to: to.clone(),
                message: Message::Request(request),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_controller_is_replaced_by_the_next_member() {
        let group: Vec<Name> = vec!["a".into(), "b".into(), "c".into()];
        let settings = Settings {
            group: group.clone(),
            ..Settings::default()
        };
        let mut client = ControllerClient::new(Duration::ZERO);
        client.on_active_controller(&group[0], Some(group[0].clone()), Duration::ZERO);
        let mut out = Vec::new();
        for renewal in 1..=6 {
            assert!(client.is_due(settings.renew_interval * renewal, &settings));
            client.send(ControllerRequest::FAILURES, &settings, &mut out);
        }
        let receivers = out.iter().map(|effect| match effect {
            Effect::Send { to, .. } => &**to,
            other => panic!("{other:?}"),
        });
        assert_eq!(Vec::from_iter(receivers), ["a", "a", "b", "b", "b", "c"]);
    }
}
