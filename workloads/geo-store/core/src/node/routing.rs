//! Routes a GeoStore request to a replica in this region, forwards it if that is another member, and enforces its timeouts.

use std::time::Duration;

use quorate_store::{Read, StateError};

use super::io::{Effect, MemberId};
use super::message::{Forward, ForwardResponse, Message};
use super::peer::Peer;
use super::pending::{Accepted, Origin};
use super::state::Node;
use crate::api::{Error, MULTIPLE_WINNERS, Request, Response};
use crate::causal::{Actor, Partition};
use crate::partition_set::PartitionSet;
use crate::proto;

/// How much longer a forwarding member waits than the replica, so that the replica's more exact error arrives first.
const FORWARD_MARGIN: Duration = Duration::from_millis(500);

impl<S: Read> Node<S> {
    pub(super) fn accept(
        &mut self,
        origin: Origin,
        request: Request,
        deadline: Option<Duration>,
    ) -> Result<(), StateError> {
        if self.pending.is_full() {
            self.respond(
                origin,
                Err(Error::Unavailable(
                    "the member has too many requests in progress".into(),
                )),
            );
            return Ok(());
        }
        if self.refuses_conditional_writes() && request.is_conditional_write() {
            self.respond(origin, Err(Error::Invalid(MULTIPLE_WINNERS.into())));
            return Ok(());
        }
        let (partition, leaf) = self.replica.locate(&request.command);
        let (at, round) = (self.now.monotonic, self.round);
        self.route(Accepted {
            origin,
            request,
            partition,
            leaf,
            at,
            deadline,
            round,
            ticket: None,
            last_id: self.last_id,
        })
    }

    /// Fails a forwarded request whose sender has stopped waiting, or else returns it. After a pause
    /// of this member, it would overwrite what the client has written since its timeout.
    pub(super) fn fail_if_late(&mut self, accepted: Accepted) -> Option<Accepted> {
        if accepted.deadline.is_none_or(|at| self.now.monotonic < at) {
            return Some(accepted);
        }
        let error = Error::Unavailable("the request reached its replica too late".into());
        self.respond(accepted.origin, Err(error));
        None
    }

    /// How long a member waits for the response to a request that it has forwarded.
    fn forward_timeout(&self) -> Duration {
        self.config.request_timeout + self.config.session_timeout + FORWARD_MARGIN
    }

    fn route(&mut self, accepted: Accepted) -> Result<(), StateError> {
        let Some(accepted) = self.fail_if_late(accepted) else {
            return Ok(());
        };
        let partition = accepted.partition;
        let (is_owner, is_serving) = (self.owned.contains(partition), self.serves(partition));
        if self.pending.blocked.contains(partition) {
            self.block(
                accepted,
                "earlier requests for this key's partition are still waiting",
            );
            return Ok(());
        }
        let Some(accepted) = self.route_to_first(accepted) else {
            return Ok(());
        };
        let other = match accepted.origin {
            Origin::Client(_) if !(is_owner && is_serving) => {
                self.choose_coordinator(partition, is_serving)
            }
            _ => None,
        };
        match (other, accepted.origin) {
            (Some((ordinal, actor)), _) => self.forward(ordinal, actor, accepted),
            (None, _) if is_serving => return self.coordinate(accepted),
            (None, Origin::Member { ordinal, id }) => self.refuse_forward(ordinal, id),
            (None, _) if is_owner && !self.has_copy(partition) && !self.is_contacting_peers() => {
                self.respond(accepted.origin, Err(Error::Loading));
            }
            (None, _) if is_owner => {
                self.block(accepted, "this key's replica is still catching up")
            }
            (None, _) if self.placement.members == 0 => {
                let error = Error::Unavailable(
                    "this region has no members in the spec; use another region".into(),
                );
                self.respond(accepted.origin, Err(error));
            }
            (None, _) => self.block(
                accepted,
                "no replica of this key is reachable in this region",
            ),
        }
        Ok(())
    }

    /// The first replica that is up and serving. If there is none, a former replica still serves: this member or another.
    fn choose_coordinator(&self, partition: Partition, is_serving: bool) -> Option<(u32, Actor)> {
        let replicas = self.placement.replicas(partition).iter();
        let replicas = replicas.filter_map(|ordinal| self.local_peer(*ordinal));
        let others = self
            .peers
            .iter()
            .filter(|peer| !is_serving && self.is_local(peer));
        let is_usable = |peer: &&Peer| {
            self.is_up(peer) && peer.is_reachable(self.now.monotonic) && peer.serves(partition)
        };
        let peer = replicas.chain(others).find(is_usable)?;
        Some((peer.id.ordinal, peer.actor()?))
    }

    pub(super) fn forward(&mut self, ordinal: u32, to_actor: Actor, accepted: Accepted) {
        let (id, request) = (self.next_id(), proto::encode_request(&accepted.request));
        let own_deadline = accepted.at + self.forward_timeout();
        let deadline = accepted
            .deadline
            .map_or(own_deadline, |it| it.min(own_deadline));
        let peer = self.local_peer(ordinal);
        let deadline = peer.and_then(|peer| peer.clock_at(deadline));
        self.send(
            self.local_id(ordinal),
            Message::Forward(Forward {
                id,
                to_actor,
                request,
                deadline_ms: deadline.map(|at| at.as_millis() as u64),
            }),
        );
        self.pending.forwarded.insert(id, (ordinal, accepted));
        self.counters.forwarded_requests += 1;
    }

    /// Returns a request to the member that forwarded it, without running it.
    pub(super) fn refuse_forward(&mut self, ordinal: u32, id: u64) {
        let response = ForwardResponse { id, result: None };
        self.send(self.local_id(ordinal), Message::ForwardResponse(response));
    }

    pub(super) fn on_forward(&mut self, ordinal: u32, forward: Forward) -> Result<(), StateError> {
        let origin = Origin::Member {
            ordinal,
            id: forward.id,
        };
        if !self.pending.is_new_forward(forward.id) {
            return Ok(());
        }
        let request = match forward.to_actor == self.config.replica.actor {
            true => proto::decode_request(forward.request),
            false => Err(Error::Timeout(
                "the replica restarted; a write may have taken effect".into(),
            )),
        };
        let deadline = forward.deadline_ms.map(Duration::from_millis);
        match request {
            Ok(request) => return self.accept(origin, request, deadline),
            Err(error) => self.respond(origin, Err(error)),
        }
        Ok(())
    }

    pub(super) fn on_forward_response(&mut self, response: ForwardResponse) {
        let Some((_, accepted)) = self.pending.forwarded.remove(&response.id) else {
            return;
        };
        match response.result {
            Some(result) => self.respond(accepted.origin, proto::decode_result(result)),
            None => self.block(accepted, "this key is moving between members"),
        }
    }

    /// Retries the reads that were forwarded to a member whose connection failed. The outcome of the writes is unknown.
    pub(super) fn fail_forwarded(&mut self, to: &MemberId) {
        if to.region != self.config.me.region {
            return;
        }
        let failed = self
            .pending
            .forwarded
            .extract_if(.., |_, (ordinal, _)| *ordinal == to.ordinal);
        for (_, (_, accepted)) in failed.collect::<Vec<_>>() {
            if accepted.request.is_write() {
                let error = format!(
                    "the connection to replica {to} failed; the write may have taken effect"
                );
                self.respond(accepted.origin, Err(Error::Timeout(error)));
            } else {
                self.block(
                    accepted,
                    "no replica of this key is reachable in this region",
                );
            }
        }
    }

    /// Parks a request, and later ones for its partition behind it. At its timeout it fails for this reason instead.
    pub(super) fn block(&mut self, accepted: Accepted, reason: &str) {
        if self.now.monotonic >= accepted.at + self.config.request_timeout {
            return self.respond(accepted.origin, Err(Error::Unavailable(reason.into())));
        }
        self.pending.blocked.0 |= self.scope_of(&accepted).0;
        self.pending.parked.push(accepted);
    }

    pub(super) fn retry_parked(&mut self) -> Result<(), StateError> {
        self.pending.blocked = PartitionSet::default();
        self.pending.awaiting_index.clear();
        self.pending.may_progress = false;
        let parked = std::mem::take(&mut self.pending.parked);
        parked.into_iter().try_for_each(|mut accepted| {
            // Its key may have moved.
            (accepted.partition, accepted.leaf) = self.replica.locate(&accepted.request.command);
            self.route(accepted)
        })
    }

    /// Fails the requests that have waited too long for other members.
    pub(super) fn expire_requests(&mut self) {
        let (now, timeout) = (self.now.monotonic, self.config.request_timeout);
        let writes = self
            .pending
            .writes
            .extract_if(.., |write| now >= write.at + timeout);
        for write in writes.collect::<Vec<_>>() {
            let missing = write.quorum.missing();
            let error = format!(
                "{missing} of the required replicas did not acknowledge in time; the write may still take effect"
            );
            self.respond(write.origin, Err(Error::Timeout(error)));
        }
        self.reroute_reads();
        let timeout = self.forward_timeout();
        let forwarded = self
            .pending
            .forwarded
            .extract_if(.., |_, (_, it)| now >= it.at + timeout);
        for (_, (ordinal, accepted)) in forwarded.collect::<Vec<_>>() {
            let error = format!(
                "replica {} did not respond in time; a write may have taken effect",
                self.local_id(ordinal)
            );
            self.respond(accepted.origin, Err(Error::Timeout(error)));
        }
    }

    pub(super) fn respond(&mut self, origin: Origin, result: Result<Response, Error>) {
        match origin {
            Origin::Client(id) => self.effects.push(Effect::Respond(id, result)),
            Origin::Member { ordinal, id } => {
                let result = Some(proto::encode_result(&result));
                self.send(
                    self.local_id(ordinal),
                    Message::ForwardResponse(ForwardResponse { id, result }),
                );
            }
        }
    }
}
