//! Runs a GeoStore request on this member's replica: session guarantees, consistency levels, then the operations themselves.

use quorate_replication::{Quorum, majority};
use quorate_store::{Read, StateError};

use super::partition::{Recovery, is_stable};
use super::peer::Peer;
use super::pending::{Accepted, Origin, QuorumWrite};
use super::state::{Node, reported};
use crate::api::{Command, Error, Request, Response, WriteLevel};
use crate::causal::{Dependencies, Dot, Partition, is_running};
use crate::partition_set::PartitionSet;
use crate::planted::planted;
use crate::replica::{Delta, MOVE, ReplicaError};

impl<S: Read> Node<S> {
    pub(super) fn coordinate(&mut self, mut accepted: Accepted) -> Result<(), StateError> {
        if self.uses_sources(&accepted.request, self.awaited_sources(&accepted)) {
            self.await_import(accepted);
            return Ok(());
        }
        let mut is_behind = !self.has_session_updates(&mut accepted);
        if planted!(IgnoresSession) {
            is_behind = false;
        }
        if is_behind {
            match self.now.monotonic < accepted.at + self.config.session_timeout {
                true => self.pending.parked.push(accepted),
                false => self.respond(accepted.origin, Err(Error::SessionTimeout)),
            }
            return Ok(());
        }
        let Some(mut accepted) = self.await_regions(accepted) else {
            return Ok(());
        };
        let (request, partition) = (&accepted.request, accepted.partition);
        let replicas = self.placement.replicas(partition).len();
        let (reads, writes) = (
            read_copies(request, replicas),
            write_copies(request, replicas),
        );
        let own = usize::from(self.owned.contains(partition));
        let count = |is_usable: &dyn Fn(&Peer) -> bool| {
            own + self
                .other_replicas(partition)
                .filter(|peer| is_usable(peer))
                .count()
        };
        let needed = reads.max(writes);
        if self.is_disk_full && request.command.needs_space() {
            self.respond(
                accepted.origin,
                Err(Error::Unavailable("the member's disk is full".into())),
            );
        } else if needed > 1 && count(&|peer| self.is_up(peer)) < needed {
            let up = count(&|peer| self.is_up(peer));
            let reason = format!(
                "the request needs {needed} replicas in this region, and only {up} of {replicas} are up; use a lower consistency level or another region"
            );
            // A member that was heard from recently may be only reconnecting.
            match self.is_contacting_peers()
                || count(&|peer| peer.is_reachable(self.now.monotonic)) >= needed
            {
                true => self.block(accepted, &reason),
                false => self.respond(accepted.origin, Err(Error::Unavailable(reason))),
            }
        } else if writes > 1 && count(&|peer| !peer.hints.is_congested()) < writes {
            self.block(
                accepted,
                "the other replicas are not keeping up with the writes",
            );
        } else if matches!(request.command, Command::Redis(_)) {
            self.coordinate_redis(accepted, needed)?;
        } else if reads > 1 {
            self.enqueue(&mut accepted, true);
            self.start_quorum_read(accepted, reads - own)?;
        } else {
            self.enqueue(&mut accepted, false);
            self.execute_in_order(accepted)?;
        }
        Ok(())
    }

    /// The partition's other replicas in this region.
    pub(super) fn other_replicas(&self, partition: Partition) -> impl Iterator<Item = &Peer> {
        let replicas = self.placement.replicas(partition).iter();
        replicas.filter_map(|ordinal| self.local_peer(*ordinal))
    }

    /// Whether this replica has the partition's updates that the session has seen.
    fn has_session_updates(&mut self, accepted: &mut Accepted) -> bool {
        let partition = accepted.partition;
        let Some(session) = accepted
            .request
            .session
            .as_mut()
            .filter(|it| !it.is_empty())
        else {
            return true;
        };
        if self.missing_updates(session, partition).next().is_some()
            && !self.may_have_unknown_peers()
            && self
                .peers
                .iter()
                .all(|peer| peer.acked_round > accepted.round)
        {
            self.forget_lost_updates(session, partition);
        }
        let is_recovered = self.state(partition).global_recovery == Recovery::Done;
        is_recovered && self.missing_updates(session, partition).next().is_none()
    }

    fn missing_updates(
        &self,
        session: &Dependencies,
        partition: Partition,
    ) -> impl Iterator<Item = Dot> {
        let (own, state) = (self.replica.version(partition), self.state(partition));
        let dots = session
            .iter()
            .filter_map(move |(of, dot)| (of == partition).then_some(dot));
        let has_moved = self.replica.moved().contains(partition);
        dots.filter(move |dot| {
            !(own.covers(*dot) || state.is_lost(*dot) || has_moved && *dot == MOVE)
        })
    }

    /// Removes from a session the updates that no member has, by reports that follow the request. They were lost with a disk,
    /// and the session would otherwise wait forever.
    fn forget_lost_updates(&mut self, session: &mut Dependencies, partition: Partition) {
        let mut held = reported(self.peers.iter(), partition);
        held.join(self.replica.version(partition));
        let lost = self
            .missing_updates(session, partition)
            .filter(|dot| !held.covers(*dot));
        for Dot { actor, .. } in lost.collect::<Vec<_>>() {
            let seq = held.get(actor);
            session.retain(|of, dot| (of, dot.actor) != (partition, actor));
            session.add(partition, Dot { actor, seq });
            if !is_running(actor, &self.running_actors()) {
                self.state_mut(partition).last_surviving.insert(actor, seq);
            }
        }
    }

    pub(super) fn execute(&mut self, accepted: Accepted) -> Result<(), StateError> {
        let Some(accepted) = self.fail_if_late(accepted) else {
            return Ok(());
        };
        let Accepted {
            origin,
            mut request,
            partition,
            leaf,
            at,
            deadline,
            last_id,
            ..
        } = accepted;
        let mut session = request.session.take();
        let has_token = session.as_ref().is_some_and(|it| !it.is_empty());
        let unstable = session.clone().map(|mut session| {
            session.retain(|of, dot| !is_stable(&self.partitions, of, dot));
            session
        });
        let executed = match self.execute_within_room(origin, &request, unstable.as_ref()) {
            Ok(executed) => executed,
            Err(ReplicaError::Store(error)) => return Err(error),
            Err(ReplicaError::Request(error)) => {
                self.respond(origin, Err(error));
                return Ok(());
            }
            Err(ReplicaError::Unindexed) => unreachable!("only Redis commands read an order"),
            Err(error @ ReplicaError::Malformed) => {
                return Err(StateError::Corrupt(error.to_string()));
            }
        };
        if let Some(session) = &mut session {
            session.join(&executed.observed);
            // A member that has not moved these keys yet must not answer this session from the source.
            if !self.in_transit().is_empty() {
                let sources = self.replica.sources_of(&request.command);
                sources.iter().for_each(|source| session.add(source, MOVE));
            }
            retain_some(session, |of, dot| !is_stable(&self.partitions, of, dot));
        }
        // Updates arrive out of order, so a read can find one without those that it depends on.
        // A read without a token must stay available in a partition, and a write cannot run again.
        if has_token
            && !request.is_write()
            && executed.deltas.is_empty()
            && let Some(seen) = &session
            && self.missing_updates(seen, partition).next().is_some()
        {
            if self.now.monotonic >= at + self.config.session_timeout {
                self.respond(origin, Err(Error::SessionTimeout));
                return Ok(());
            }
            request.session = session;
            self.pending.parked.push(Accepted {
                origin,
                request,
                partition,
                leaf,
                at,
                deadline,
                // Only later reports can show that the new dependencies were lost.
                round: self.round,
                last_id,
                ticket: None,
            });
            return Ok(());
        }
        let response = Response {
            outcomes: executed.outcomes,
            session,
        };
        self.commit(
            origin,
            &request,
            PartitionSet::only(partition),
            &executed.deltas,
            response,
        );
        Ok(())
    }

    /// Replicates a request's deltas, and responds once its write level is met. The partitions have
    /// the same replicas in this region.
    pub(super) fn commit(
        &mut self,
        origin: Origin,
        request: &Request,
        partitions: PartitionSet,
        deltas: &[Delta],
        response: Response,
    ) {
        let partition = partitions.iter().next().expect("a request has a partition");
        if matches!(origin, Origin::Member { .. }) {
            self.pending.relayed_bytes += response.bytes();
        }
        let mut hints = self.replicate(partition, deltas);
        if let Some(regions) = self.write_regions(request) {
            return self.start_region_write(origin, response, partitions, regions, request.write);
        }
        let copies = write_copies(request, self.placement.replicas(partition).len());
        // The reason why it changed nothing may be an update from before the move, which is in no hint.
        if deltas.is_empty() && copies > 1 && self.uses_sources(request, self.in_transit()) {
            return self.start_region_write(origin, response, partitions, 1, request.write);
        }
        let own = usize::from(self.owned.contains(partition));
        let current = hints.extract_if(.., |(_, hints)| hints.is_empty()).count();
        let mut has_quorum = copies <= (own + current).max(1);
        if planted!(AcknowledgesEarly) {
            has_quorum = true;
        }
        if has_quorum {
            self.respond(origin, Ok(response));
        } else {
            let (quorum, at) = (
                Quorum::new(hints, copies - own - current),
                self.now.monotonic,
            );
            self.pending.writes.push(QuorumWrite {
                origin,
                response,
                quorum,
                partitions,
                level: request.write,
                at,
            });
        }
    }
}

/// Filters a session without emptying it, because an empty session is a new one, which need not wait for a recovering replica.
fn retain_some(session: &mut Dependencies, keep: impl Fn(Partition, Dot) -> bool) {
    let was_empty = session.is_empty();
    session.retain(keep);
    if session.is_empty() && !was_empty {
        // Every version vector covers the sequence number 0.
        session.add(0, Dot { actor: 0, seq: 0 });
    }
}

/// How many replicas must fsync the request.
fn write_copies(request: &Request, replicas: usize) -> usize {
    match request.write {
        _ if !request.is_write() => 0,
        WriteLevel::One => 1,
        WriteLevel::Quorum | WriteLevel::MajorityRegions | WriteLevel::AllRegions => {
            majority(replicas)
        }
        WriteLevel::All => replicas,
    }
}

/// How many replicas must be read, and repaired.
fn read_copies(request: &Request, replicas: usize) -> usize {
    let copies = if request.read.needs_quorum() {
        majority(replicas)
    } else {
        1
    };
    if request.command.reads_before_writing() || request.command.overwrites() {
        copies.max(write_copies(request, replicas))
    } else {
        copies
    }
}
