//! The old replies that a member must ignore: grants of quota and of shares, and rings. A connection
//! pairs every other reply with its request.

use quorate_rate_limiter_core::admission::{SHARE_LEASE, TICK};
use quorate_rate_limiter_core::notification::{Message, Notification};

use super::state::{Frame, World};
use crate::queue::micros;

fn notification(frame: &Frame) -> Option<Notification> {
    let Frame::Message(bytes, _) = frame else {
        return None;
    };
    match Message::decode(bytes).expect("a message decodes") {
        Message::Notification(notification) => Some(notification),
        Message::Request(_) => None,
    }
}

pub(super) fn is_reply(frame: &Frame) -> bool {
    matches!(frame, Frame::AdmissionGrant(_))
        || matches!(
            notification(frame),
            Some(Notification::LeaseGrant { .. } | Notification::Ring(_))
        )
}

impl World {
    pub(super) fn state_for_replay(&self, at: usize, reply: &Frame) -> String {
        let process = self.nodes[at].process.as_ref().expect("the member runs");
        match (notification(reply), &process.admission) {
            // A member ignores rings until its first read, which may return an older one. It then
            // rightly takes the replayed ring.
            (Some(Notification::Ring(ring)), _) => {
                process.membership.version().max(ring.version).to_string()
            }
            (Some(_), _) => format!("{:?}", process.leases),
            (None, admission) => {
                let service = &admission.as_ref().expect("an admission seed").service;
                let now = micros(self.clock(at));
                let times = (now..=now + SHARE_LEASE).step_by(TICK as usize);
                let statuses = times.map(|time| service.status(time));
                let shares = statuses.map(|it| (it.limit, it.share, it.is_leased));
                format!("{:?}", Vec::from_iter(shares))
            }
        }
    }
}
