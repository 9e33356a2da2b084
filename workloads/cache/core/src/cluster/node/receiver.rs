//! The receiving end of a replication or import stream: sequence numbers, gaps and timeouts.
//!
//! A replica with complete data starts a new stream after any trouble, because it resumes from its
//! position. A snapshot resumes only by whole slots, and an import not at all, so their streams are
//! repaired instead (go-back-N):
//! - After a gap, the receiver asks for the messages from the missing one on.
//! - During silence it repeats its acknowledgement. The sender answers with a heartbeat, which
//!   reveals a gap if its last messages were lost.

use std::time::Duration;

use crate::cluster::settings::Settings;

/// The factor by which the timeout grows with each stream that is silent after its first message.
const BACKOFF_FACTOR: u32 = 4;

/// What the receiver has to send besides the acknowledgements of new messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Ask for the stream with the new id.
    Restart,
    Resend,
    RepeatAck,
}

#[derive(Debug, Default)]
pub(super) struct Receiver {
    pub stream_id: u64,
    /// The next expected sequence number.
    pub next: u64,
    /// When the stream was requested, or last had a message without a gap. `None` restarts it.
    last_heard: Option<Duration>,
    /// Whether there was such a message in this round.
    has_heard: bool,
    /// Whether a message of this round came after a gap.
    has_gap: bool,
    /// The sequence number and the time of the latest `Resend`.
    last_resend: Option<(u64, Duration)>,
    last_ack: Duration,
    /// How many streams in a row have timed out after their first message.
    backoffs: u32,
}

impl Receiver {
    /// A receiver whose stream ids are above this one.
    pub fn after(stream_id: u64) -> Self {
        Self {
            stream_id,
            ..Self::default()
        }
    }

    /// Abandons the current stream.
    pub fn stop(&mut self) {
        *self = Self::after(self.stream_id + 1);
    }

    /// Whether a message of this stream is the next. Unless `repairs_gaps`, a gap ends the stream.
    pub fn expects(&mut self, sequence: u64, repairs_gaps: bool) -> bool {
        if sequence <= self.next {
            self.has_heard = true;
        } else if repairs_gaps && self.next > 0 {
            self.has_gap = true;
        } else {
            self.stop();
        }
        sequence == self.next
    }

    /// Whether this round had a message to acknowledge.
    pub fn has_heard(&self) -> bool {
        self.has_heard
    }

    pub fn on_ack_sent(&mut self, now: Duration) {
        self.last_ack = now;
    }

    /// Discounts a time in which this node read no messages.
    pub fn extend_timeout(&mut self, by: Duration) {
        self.last_heard = self.last_heard.map(|at| at + by);
    }

    /// Ends a round. `is_copying` says that a new stream would repeat a part of a snapshot.
    pub fn poll(
        &mut self,
        is_copying: bool,
        settings: &Settings,
        now: Duration,
    ) -> Option<Request> {
        if std::mem::take(&mut self.has_heard) {
            // The time that it took to apply the messages is not silence.
            self.last_heard = Some(now);
        }
        let is_copying = is_copying && self.next > 0;
        let retry_interval = settings.replication_timeout;
        let timeout = if is_copying {
            settings.resync_timeout
        } else if self.next == 1 {
            // The second message may be too large to arrive in time, and every new stream would start it again.
            let factor = BACKOFF_FACTOR.saturating_pow(self.backoffs);
            (retry_interval.saturating_mul(factor)).min(settings.resync_timeout.max(retry_interval))
        } else {
            retry_interval
        };
        if self.last_heard.is_none_or(|at| now >= at + timeout) {
            let backoffs = match self.next {
                0 => self.backoffs,
                1 => self.backoffs.saturating_add(1),
                _ => 0,
            };
            self.stop();
            self.backoffs = backoffs;
            self.last_heard = Some(now);
            return Some(Request::Restart);
        }
        // The rest of the send window follows one gap, and must not be requested once per message.
        let is_requested = self
            .last_resend
            .is_some_and(|(next, at)| next == self.next && now < at + retry_interval);
        if std::mem::take(&mut self.has_gap) && !is_requested {
            self.last_resend = Some((self.next, now));
            return Some(Request::Resend);
        }
        (is_copying && now >= self.last_ack + retry_interval).then_some(Request::RepeatAck)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_outlasts_the_timeout_gets_more_time_in_the_next_stream() {
        let settings = Settings::default();
        let (mut receiver, mut now) = (Receiver::default(), Duration::ZERO);
        assert_eq!(receiver.poll(false, &settings, now), Some(Request::Restart));
        let seconds_until_restart = |messages: u64| {
            for sequence in 0..messages {
                assert!(receiver.expects(sequence, false));
                receiver.next += 1;
            }
            let started = now;
            while receiver.poll(false, &settings, now).is_none() {
                now += Duration::from_secs(1);
            }
            (now - started).as_secs()
        };
        let seconds = [1, 0, 1, 1, 1, 2, 1].map(seconds_until_restart);
        assert_eq!(seconds, [1, 1, 4, 16, 60, 1, 1]);
    }
}
