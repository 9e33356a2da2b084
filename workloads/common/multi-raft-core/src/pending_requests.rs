//! A Raft group's pending requests (writes, membership changes and transfers), and deduplication of forwarded commands.
//!
//! Invariant: **a command leaves this member at most once**. It is appended locally or forwarded to the leader once.
//! After that, only the log or the leader's reply can decide its outcome. If neither does in time, the reply is
//! [`Reply::Unknown`].

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use quorate_raft::{CorrelationId, Entry, Index, MemberId, Now, Refusal, Term, TransferOutcome};

use crate::planted::planted;
use crate::request::{Refused, Reply};
use crate::step_context::Shared;

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client or administrator of this member.
    Client(CorrelationId),
    /// A member that forwarded a command.
    Member { from: MemberId, id: u64 },
}

/// The type of a pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Command,
    /// Done when a configuration that is not joint is applied at or after its index.
    Change,
    Transfer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Passed to the Raft core.
    Submitted,
    /// Appended to the local log.
    Proposed { index: Index, term: Term },
    /// Forwarded to the leader.
    Forwarded { to: MemberId },
}

#[derive(Debug)]
struct Pending {
    origin: Origin,
    kind: Kind,
    stage: Stage,
    bytes: usize,
    deadline: Now,
}

/// A reply and its recipient.
pub(crate) type AddressedReply = (Origin, Reply);

/// A group's pending requests, by request id.
#[derive(Debug, Default)]
pub(crate) struct PendingRequests {
    pending: BTreeMap<u64, Pending>,
    /// Proposals by index. Several may share an index, because a new leader can reuse it.
    proposed: BTreeSet<(Index, u64)>,
    deadlines: BTreeSet<(Now, u64)>,
}

impl PendingRequests {
    /// Admits a request if the limits allow it, and returns its request id.
    pub(crate) fn admit(
        &mut self,
        shared: &mut Shared,
        now: Now,
        origin: Origin,
        kind: Kind,
        bytes: usize,
    ) -> Result<u64, Refused> {
        shared.admit(bytes)?;
        let (request_id, deadline) = (
            shared.next_request_id(),
            now + shared.config.request_timeout,
        );
        self.pending.insert(
            request_id,
            Pending {
                origin,
                kind,
                stage: Stage::Submitted,
                bytes,
                deadline,
            },
        );
        self.deadlines.insert((deadline, request_id));
        Ok(request_id)
    }

    /// Records that the command was forwarded to the leader.
    pub(crate) fn forwarded(&mut self, request_id: u64, to: MemberId) {
        if let Some(pending) = self.pending.get_mut(&request_id) {
            pending.stage = Stage::Forwarded { to };
        }
    }

    /// The target and id of the latest request, if it belongs to `correlation_id` and was forwarded.
    pub(crate) fn latest_forwarded(
        &self,
        correlation_id: CorrelationId,
    ) -> Option<(MemberId, u64)> {
        let (request_id, pending) = self.pending.last_key_value()?;
        match pending.stage {
            Stage::Forwarded { to } if pending.origin == Origin::Client(correlation_id) => {
                Some((to, *request_id))
            }
            _ => None,
        }
    }

    /// Records that the Raft core appended the request.
    pub(crate) fn proposed(&mut self, request_id: u64, index: Index, term: Term) {
        if let Some(pending) = self.pending.get_mut(&request_id) {
            pending.stage = Stage::Proposed { index, term };
            self.proposed.insert((index, request_id));
        }
    }

    /// Completes a request that the Raft core refused. Returns `None` if it is not pending.
    pub(crate) fn refused(
        &mut self,
        shared: &mut Shared,
        request_id: u64,
        reason: Refusal,
    ) -> Option<AddressedReply> {
        let pending = self.remove(shared, request_id)?;
        let refused = match pending.kind {
            Kind::Command => to_client_refusal(reason),
            Kind::Change | Kind::Transfer => Refused::Raft(reason),
        };
        Some((pending.origin, Reply::Refused(refused)))
    }

    /// Completes a leadership transfer request.
    pub(crate) fn transferred(
        &mut self,
        shared: &mut Shared,
        request_id: u64,
        outcome: TransferOutcome,
    ) -> Option<AddressedReply> {
        let reply = match outcome {
            TransferOutcome::Done => Reply::Transferred(true),
            TransferOutcome::Failed => Reply::Transferred(false),
            TransferOutcome::Unknown => Reply::Unknown,
        };
        Some((self.remove(shared, request_id)?.origin, reply))
    }

    /// Completes a forwarded command. Only the member that it was forwarded to may reply.
    pub(crate) fn on_forward_reply(
        &mut self,
        shared: &mut Shared,
        from: MemberId,
        request_id: u64,
        reply: Reply,
    ) -> Option<AddressedReply> {
        let was_forwarded = self
            .pending
            .get(&request_id)
            .is_some_and(|pending| pending.stage == Stage::Forwarded { to: from });
        if !was_forwarded {
            return None;
        }
        Some((self.remove(shared, request_id)?.origin, reply))
    }

    /// Refuses proposals whose index was committed with another term's entry. They will never be applied.
    pub(crate) fn committed(
        &mut self,
        shared: &mut Shared,
        entries: &[Entry],
        hint: Option<MemberId>,
    ) -> Vec<AddressedReply> {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Vec::new();
        };
        let overwritten: Vec<u64> = self
            .at(first.index..=last.index)
            .filter(|(index, term, _)| {
                entries
                    .get((index - first.index) as usize)
                    .is_none_or(|entry| entry.term != *term)
            })
            .map(|(.., request_id)| request_id)
            .collect();
        self.remove_all(
            shared,
            overwritten,
            &Reply::Refused(Refused::NoLeader { hint }),
        )
    }

    /// Completes the command that was applied at `index` in `term`.
    pub(crate) fn applied(
        &mut self,
        shared: &mut Shared,
        index: Index,
        term: Term,
        reply: impl FnOnce() -> Reply,
    ) -> Option<AddressedReply> {
        let (.., request_id) = self
            .at(index..=index)
            .find(|(_, proposed, _)| *proposed == term)?;
        Some((self.remove(shared, request_id)?.origin, reply()))
    }

    /// Completes the membership changes up to `index`, where a non-joint configuration was applied.
    pub(crate) fn settled(&mut self, shared: &mut Shared, index: Index) -> Vec<AddressedReply> {
        let is_change = |request_id: &u64| {
            self.pending
                .get(request_id)
                .is_some_and(|pending| pending.kind == Kind::Change)
        };
        let done: Vec<u64> = self
            .at(0..=index)
            .map(|(.., request_id)| request_id)
            .filter(is_change)
            .collect();
        self.remove_all(shared, done, &Reply::Done)
    }

    /// Fails the proposals that a snapshot at `index` covers. Their outcome is unknown.
    pub(crate) fn covered(&mut self, shared: &mut Shared, index: Index) -> Vec<AddressedReply> {
        let covered: Vec<u64> = self
            .at(0..=index)
            .map(|(.., request_id)| request_id)
            .collect();
        let reply = if planted!(CoveredIsRefused) {
            Reply::Refused(Refused::NoLeader { hint: None })
        } else {
            Reply::Unknown
        };
        self.remove_all(shared, covered, &reply)
    }

    /// Fails the commands forwarded to an unreachable member. They may or may not have arrived.
    pub(crate) fn unreachable(&mut self, shared: &mut Shared, to: MemberId) -> Vec<AddressedReply> {
        let sent = self.forwarded_to(to);
        self.remove_all(shared, sent, &Reply::Unknown)
    }

    /// The ids of pending commands that were forwarded to `to`.
    pub(crate) fn forwarded_to(&self, to: MemberId) -> Vec<u64> {
        let sent = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.stage == Stage::Forwarded { to });
        sent.map(|(request_id, _)| *request_id).collect()
    }

    /// Fails the requests that timed out.
    pub(crate) fn expire(&mut self, shared: &mut Shared, now: Now) -> Vec<AddressedReply> {
        let late: Vec<u64> = self
            .deadlines
            .iter()
            .take_while(|(deadline, _)| *deadline <= now)
            .map(|(_, request_id)| *request_id)
            .collect();
        self.remove_all(shared, late, &Reply::Unknown)
    }

    /// Fails all requests with an unknown outcome, because this member goes out of service.
    pub(crate) fn abandon(&mut self, shared: &mut Shared) -> Vec<AddressedReply> {
        let all: Vec<u64> = self.pending.keys().copied().collect();
        self.remove_all(shared, all, &Reply::Unknown)
    }

    pub(crate) fn deadline(&self) -> Option<Now> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    fn at(
        &self,
        range: std::ops::RangeInclusive<Index>,
    ) -> impl Iterator<Item = (Index, Term, u64)> {
        self.proposed
            .range((*range.start(), 0)..=(*range.end(), u64::MAX))
            .filter_map(
                |(_, request_id)| match self.pending.get(request_id)?.stage {
                    Stage::Proposed { index, term } => Some((index, term, *request_id)),
                    _ => None,
                },
            )
    }

    fn remove(&mut self, shared: &mut Shared, request_id: u64) -> Option<Pending> {
        let pending = self.pending.remove(&request_id)?;
        self.deadlines.remove(&(pending.deadline, request_id));
        if let Stage::Proposed { index, .. } = pending.stage {
            self.proposed.remove(&(index, request_id));
        }
        shared.release(pending.bytes);
        Some(pending)
    }

    fn remove_all(
        &mut self,
        shared: &mut Shared,
        request_ids: Vec<u64>,
        reply: &Reply,
    ) -> Vec<AddressedReply> {
        let removed = request_ids
            .into_iter()
            .filter_map(|request_id| self.remove(shared, request_id));
        removed
            .map(|pending| (pending.origin, reply.clone()))
            .collect()
    }
}

/// Maps a Raft refusal to the refusal that clients and forwarding members understand.
pub(crate) fn to_client_refusal(reason: Refusal) -> Refused {
    match reason {
        Refusal::NotLeader(hint) => Refused::NoLeader { hint },
        Refusal::Transferring | Refusal::NotReady => Refused::NoLeader { hint: None },
        Refusal::Busy(_) => Refused::Busy(reason.to_string()),
        reason => Refused::Raft(reason),
    }
}

/// Whether a forwarded command is a duplicate. The network may duplicate messages, and a reply must hold for every copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwardCopy {
    /// The first copy. No other copy was or will be accepted.
    First,
    /// A copy was seen before, and its reply stands.
    Duplicate,
    /// An earlier copy may have been accepted, so this one can be neither accepted nor refused.
    Unknown,
}

/// Recently forwarded command ids per sender, for the latest term that this process led. The ids outlive the leadership,
/// because a late copy must not be refused when the first is in the log. The stream transport never duplicates. On a
/// network that does, only the latest [`ForwardDedup::MAX_IDS_PER_SENDER`] ids of a sender are recognised.
#[derive(Debug, Default)]
pub(crate) struct ForwardDedup {
    /// The term at startup. Before the restart, this member may have led this or any earlier term.
    start_term: Term,
    term: Term,
    by_sender: BTreeMap<MemberId, RecentIds>,
}

#[derive(Debug, Default)]
struct RecentIds {
    ids: BTreeSet<u64>,
    order: std::collections::VecDeque<u64>,
}

impl ForwardDedup {
    const MAX_IDS_PER_SENDER: usize = 4096;
    const MAX_SENDERS: usize = 256;

    pub(crate) fn new(began_in: Term) -> Self {
        Self {
            start_term: began_in,
            ..Self::default()
        }
    }

    /// Classifies a command sent to the leader of `term`. `is_leader` is true if this member is that leader now.
    pub(crate) fn classify(
        &mut self,
        is_leader: bool,
        term: Term,
        from: MemberId,
        id: u64,
    ) -> ForwardCopy {
        if is_leader && term > self.term {
            (self.term, self.by_sender) = (term, BTreeMap::new());
        }
        if term != self.term {
            // In a newer term, nothing was accepted here. For an older term, that is no longer known.
            return if term > self.term.max(self.start_term) {
                ForwardCopy::First
            } else {
                ForwardCopy::Unknown
            };
        }
        if self.by_sender.len() >= Self::MAX_SENDERS && !self.by_sender.contains_key(&from) {
            return ForwardCopy::Unknown;
        }
        let recent = self.by_sender.entry(from).or_default();
        if !recent.ids.insert(id) {
            return ForwardCopy::Duplicate;
        }
        recent.order.push_back(id);
        if recent.order.len() > Self::MAX_IDS_PER_SENDER
            && let Some(oldest) = recent.order.pop_front()
        {
            recent.ids.remove(&oldest);
        }
        ForwardCopy::First
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_raft::{MemberAddress, Payload};

    use super::*;
    use crate::config::Config;

    fn shared() -> Shared {
        let config = Config {
            max_pending_requests: 3,
            max_pending_bytes: 100,
            ..Config::new(MemberAddress::default(), 1)
        };
        Shared::new(config, MemberId(1))
    }

    fn admit(
        requests: &mut PendingRequests,
        shared: &mut Shared,
        correlation_id: CorrelationId,
    ) -> u64 {
        requests
            .admit(
                shared,
                Duration::ZERO,
                Origin::Client(correlation_id),
                Kind::Command,
                10,
            )
            .unwrap()
    }

    fn entry(index: Index, term: Term) -> Entry {
        Entry {
            index,
            term,
            payload: Payload::Empty,
        }
    }

    #[test]
    fn proposal_is_matched_by_index_and_term() {
        let (mut requests, mut shared) = (PendingRequests::default(), shared());
        let (first, second) = (
            admit(&mut requests, &mut shared, 1),
            admit(&mut requests, &mut shared, 2),
        );
        requests.proposed(first, 5, 1);
        requests.proposed(second, 5, 3);
        let lost = requests.committed(&mut shared, &[entry(4, 3), entry(5, 3)], None);
        assert_eq!(
            lost,
            [(
                Origin::Client(1),
                Reply::Refused(Refused::NoLeader { hint: None })
            )]
        );
        assert_eq!(requests.applied(&mut shared, 5, 1, || Reply::Done), None);
        assert_eq!(
            requests.applied(&mut shared, 5, 3, || Reply::Done),
            Some((Origin::Client(2), Reply::Done))
        );
        assert_eq!(shared.load, Default::default());
        assert_eq!(requests.deadline(), None);
    }

    #[test]
    fn forward_reply_is_accepted_once_and_only_from_the_target() {
        let (mut requests, mut shared) = (PendingRequests::default(), shared());
        let request_id = admit(&mut requests, &mut shared, 1);
        requests.forwarded(request_id, MemberId(2));
        assert_eq!(
            requests.on_forward_reply(&mut shared, MemberId(3), request_id, Reply::Done),
            None
        );
        assert!(
            requests
                .on_forward_reply(&mut shared, MemberId(2), request_id, Reply::Done)
                .is_some()
        );
        assert_eq!(
            requests.on_forward_reply(&mut shared, MemberId(2), request_id, Reply::Done),
            None
        );
    }

    #[test]
    fn lost_requests_have_unknown_outcome() {
        let (mut requests, mut shared) = (PendingRequests::default(), shared());
        let request_id = admit(&mut requests, &mut shared, 1);
        requests.forwarded(request_id, MemberId(2));
        assert_eq!(requests.unreachable(&mut shared, MemberId(3)), []);
        assert_eq!(
            requests.unreachable(&mut shared, MemberId(2)),
            [(Origin::Client(1), Reply::Unknown)]
        );
        let request_id = admit(&mut requests, &mut shared, 2);
        requests.proposed(request_id, 7, 1);
        assert_eq!(
            requests.covered(&mut shared, 7),
            [(Origin::Client(2), Reply::Unknown)]
        );
        admit(&mut requests, &mut shared, 3);
        assert_eq!(
            requests.expire(&mut shared, Duration::from_millis(4999)),
            []
        );
        assert_eq!(
            requests.expire(&mut shared, Duration::from_millis(5000)),
            [(Origin::Client(3), Reply::Unknown)]
        );
    }

    #[test]
    fn the_table_is_bounded_in_number_and_bytes() {
        let (mut requests, mut shared) = (PendingRequests::default(), shared());
        let mut admit = |bytes| {
            requests.admit(
                &mut shared,
                Duration::ZERO,
                Origin::Client(1),
                Kind::Command,
                bytes,
            )
        };
        assert!(admit(90).is_ok());
        assert!(
            matches!(admit(20), Err(Refused::Busy(what)) if what.contains("max-pending-bytes"))
        );
        assert!(admit(5).is_ok() && admit(5).is_ok());
        assert!(
            matches!(admit(0), Err(Refused::Busy(what)) if what.contains("max-pending-requests"))
        );
    }

    #[test]
    fn duplicate_forward_is_detected_while_the_first_may_be_in_the_log() {
        let mut seen = ForwardDedup::new(3);
        let (b, c) = (MemberId(2), MemberId(3));
        assert_eq!(seen.classify(true, 4, b, 9), ForwardCopy::First);
        assert_eq!(seen.classify(true, 4, c, 9), ForwardCopy::First);
        assert_eq!(seen.classify(true, 4, b, 9), ForwardCopy::Duplicate);
        assert_eq!(
            seen.classify(false, 4, b, 9),
            ForwardCopy::Duplicate,
            "leads no more"
        );
        assert_eq!(
            seen.classify(false, 4, b, 8),
            ForwardCopy::First,
            "to be refused"
        );
        assert_eq!(
            seen.classify(false, 3, b, 7),
            ForwardCopy::Unknown,
            "may have led before the restart"
        );
        assert_eq!(
            seen.classify(false, 6, b, 7),
            ForwardCopy::First,
            "never led"
        );
        assert_eq!(
            seen.classify(true, 7, b, 9),
            ForwardCopy::First,
            "another term"
        );
        assert_eq!(
            seen.classify(false, 4, b, 9),
            ForwardCopy::Unknown,
            "forgotten"
        );
    }

    #[test]
    fn forward_dedup_is_bounded() {
        let mut seen = ForwardDedup::new(0);
        for id in 0..=ForwardDedup::MAX_IDS_PER_SENDER as u64 {
            assert_eq!(seen.classify(true, 1, MemberId(2), id), ForwardCopy::First);
        }
        let oldest = seen.classify(true, 1, MemberId(2), 0);
        assert_eq!(oldest, ForwardCopy::First, "the documented limit");
        for from in 3..2 + ForwardDedup::MAX_SENDERS as u64 {
            assert_eq!(
                seen.classify(true, 1, MemberId(from), 1),
                ForwardCopy::First
            );
        }
        assert_eq!(
            seen.classify(true, 1, MemberId(999), 1),
            ForwardCopy::Unknown
        );
        assert_eq!(seen.by_sender.len(), ForwardDedup::MAX_SENDERS);
    }
}
