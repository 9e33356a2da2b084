//! Clients: they read and update keys at every consistency level, with sessions that move between regions.

use quorate_check::geo_store::{self as history, Update};
use quorate_geo_store_core::api::{
    Command, Error, Operation, Outcome, ReadLevel, Request, Response, WriteLevel,
};
use quorate_geo_store_core::node::{Input, RequestId};

use super::keys;
use super::keys::Key;
use super::kind::WRITE;
use super::liveness::MIN_SUCCESSES;
use super::state::{Event, Pending, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn schedule_client(&mut self, client: usize) {
        // A request that follows its predecessor at once overtakes replication.
        let state = &self.kind.clients[client];
        let has_slow_transfer =
            self.kind.parameters.transfer_rate.is_some() && self.is_catching_up();
        let max = if state.reads_back.is_some() || self.rng.u8(..3) == 0 {
            100
        } else if self.phase == Phase::Healing
            && state.successes >= MIN_SUCCESSES
            && !has_slow_transfer
        {
            // Recovery mostly waits for timers, and a light load keeps that time cheap.
            ms(1000)
        } else {
            3 * self.kind.parameters.think_time
        };
        let delay = self.rng.u64(..max);
        self.after(delay, Event::Client { client });
    }

    pub(super) fn start_request(&mut self, client: usize) {
        if self.phase >= Phase::Draining {
            return;
        }
        let retry = self.kind.clients[client].retry.take();
        let has_session = self.kind.clients[client].session.is_some();
        if self.rng.u8(..4) == 0 && (retry.is_none() || has_session) {
            self.kind.clients[client].region = self.rng.usize(..self.kind.regions.len());
        }
        let may_renew = retry.is_none() && (self.phase == Phase::Faults || !has_session);
        if may_renew && self.rng.u8(..if has_session { 60 } else { 10 }) == 0 {
            self.renew_session(client);
        }
        let region = self.kind.clients[client].region;
        let at = self.rng.usize(self.kind.parameters.nodes_of(region));
        // All clients would otherwise soon wait for the same member, and miss its long pause.
        let is_avoided = self.kind.parameters.long_pauses
            && self.nodes[at].is_paused()
            && self
                .kind
                .pending
                .values()
                .any(|it| self.nodes[it.at].is_paused());
        if self.nodes[at].process.is_none() || is_avoided {
            return self.schedule_client(client);
        }
        self.counters.add_if("increments retried", retry.is_some());
        let retried = retry.as_ref().map(|(_, index)| *index);
        let (mut request, index) = match retry {
            Some((request, _)) => (request, None),
            None => self.draw_request(client),
        };
        let session = self.kind.clients[client].session.as_ref();
        request.session = session
            .filter(|_| !matches!(request.command, Command::Redis(_)))
            .map(|(_, token)| token.clone());
        let id = self.kind.next_number();
        self.kind.sent_retries.extend(retried.map(|it| (id, it)));
        self.log(&[1, id, at as u64], || {
            format!("client {client} -> n-{at}: request {id}, operation {index:?}: {request:?}")
        });
        if request.is_write() && request.write != WriteLevel::One {
            let peer = self.rng.usize(self.kind.parameters.nodes_of(region));
            self.in_progress(WRITE, [at, peer]);
        }
        let input = Input::Request(id, request.clone());
        let quorum_id = self.quorum_id(region);
        let min_clock_ms = self.min_clock_ms();
        let overwrites = request.operations().any(|it| {
            matches!(
                it,
                Operation::Delete | Operation::Remove(_) | Operation::Set { .. }
            )
        });
        let caught_up_id = overwrites.then(|| self.caught_up_id(region)).flatten();
        let stable_tags = index.map(|it| self.stable_tags(it)).unwrap_or_default();
        self.kind.pending.insert(
            id,
            Pending {
                client,
                at,
                request,
                index,
                quorum_id,
                ticks: 0,
                caught_up_id,
                min_clock_ms,
                stable_tags,
            },
        );
        self.exempt_sessions(region);
        self.after_on(100, at, Event::Input { at, input });
    }

    fn renew_session(&mut self, client: usize) {
        let session = (self.kind.next_number(), Default::default());
        self.kind.clients[client].session = (self.rng.u8(..4) > 0).then_some(session);
    }

    /// Draws a request, and adds it to the history unless its key is untyped.
    fn draw_request(&mut self, client: usize) -> (Request, Option<usize>) {
        let reads_back = self.kind.clients[client].reads_back.is_some();
        if !reads_back && let Some(request) = self.draw_redis(client) {
            return (request, None);
        }
        let (command, index) = match (!reads_back).then(|| self.rng.u8(..8)) {
            Some(0) => (keys::draw_untyped(self.unix_ms(), &mut self.rng), None),
            Some(1) if self.shape.is_large => (keys::draw_bulk(&mut self.rng), None),
            Some(draw @ 2..6) if draw == 2 || self.kind.parameters.favours_expiry => {
                let now_ms = self.unix_ms();
                (self.kind.expiring.draw(now_ms, &mut self.rng), None)
            }
            _ => (
                self.draw_operation(client),
                Some(self.kind.history.len() - 1),
            ),
        };
        let write = match self.rng.u8(..16) {
            0 => WriteLevel::MajorityRegions,
            1 => WriteLevel::AllRegions,
            2 | 3 => WriteLevel::All,
            4..10 => WriteLevel::Quorum,
            _ => WriteLevel::One,
        };
        let request = Request {
            command,
            write,
            read: if self.rng.u8(..3) == 0 {
                ReadLevel::Quorum
            } else {
                ReadLevel::One
            },
            session: None,
            reply_room: None,
        };
        (request, index)
    }

    fn draw_operation(&mut self, client: usize) -> Command {
        let now_ms = self.unix_ms();
        let (kind, rng) = (&mut self.kind, &mut self.rng);
        let slot = self.shape.pick(kind.active_keys.len(), rng);
        if kind.keys[kind.active_keys[slot]].is_exhausted() {
            kind.active_keys[slot] = kind.keys.len();
            let key = Key::draw(kind.keys.len(), kind.parameters.hides_deletes(), rng);
            kind.keys.push(key);
        }
        let reads_back = kind.clients[client].reads_back.take();
        let number = if let Some(written) = reads_back {
            self.counters.add("reads right after an own write");
            written
        } else if rng.u8(..8) == 0 {
            rng.usize(..kind.keys.len())
        } else {
            kind.active_keys[slot]
        };
        let key = &mut kind.keys[number];
        let (update, write) = (reads_back.is_none() && rng.u8(..3) > 0)
            .then(|| key.draw_update(now_ms, rng))
            .flatten()
            .unzip();
        // A read in the same request tells the checker exactly what a removal observed.
        let reads = match update {
            None => true,
            Some(Update::Delete(_) | Update::Remove(_)) => rng.u8(..4) > 0,
            Some(_) => rng.u8(..4) == 0,
        };
        let steps = reads.then(keys::get).into_iter().chain(write).collect();
        let command = Command::Key {
            key: key.name.clone(),
            steps,
        };
        let partition = kind.note_operation(&command);
        kind.dots_of
            .push((partition, kind.updates[partition].dots.len()..usize::MAX));
        let start = kind.next_number();
        kind.history.push(history::Operation {
            key: number as u64,
            session: kind.clients[client].session.as_ref().map(|(id, _)| *id),
            start,
            update,
            ..Default::default()
        });
        command
    }

    pub(super) fn on_response(
        &mut self,
        at: usize,
        id: RequestId,
        result: Result<Response, Error>,
    ) {
        self.log(&[2, id, result.is_ok().into()], || {
            format!("n-{at} responds to {id}: {result:?}")
        });
        let pending = self.kind.pending.remove(&id).filter(|it| it.at == at);
        let pending =
            pending.unwrap_or_else(|| panic!("n-{at} responds to {id}, which is not pending"));
        if !matches!(result, Err(Error::Timeout(_))) {
            self.kind.sent_retries.remove(&id);
        }
        match result {
            Ok(response) => self.on_success(&pending, response),
            Err(error) => self.on_error(&pending, &error),
        }
        self.schedule_client(pending.client);
    }

    fn on_success(&mut self, pending: &Pending, response: Response) {
        let Pending {
            client,
            at,
            request,
            ..
        } = pending;
        if let Some(token) = &response.session {
            self.check_session(pending, token);
        }
        let state = &mut self.kind.clients[*client];
        state.successes += 1;
        if matches!(request.command, Command::Redis(_)) {
            return self.check_redis(pending, &response.outcomes);
        }
        if let Some((_, token)) = &mut state.session {
            *token = response.session.expect("a session's response has a token");
        }
        let max_skewed_ms = self.max_skewed_ms();
        let changed_expiry =
            self.kind
                .expiring
                .record(&request.command, &response.outcomes, max_skewed_ms, || {
                    self.kind.updates.iter().map(|it| it.all.clone()).collect()
                });
        if changed_expiry && self.is_unlisted(*at) {
            self.kind.exempt_expiries();
        }
        // Random partitions rarely begin between a key's creation and its renewal.
        if changed_expiry && self.phase == Phase::Faults && self.kind.parameters.partitions {
            self.cut_off_region(*at);
        }
        let Some(index) = pending.index else { return };
        let region = self.kind.parameters.region_of(*at);
        let quorum_id = self
            .quorum_id(region)
            .filter(|id| pending.quorum_id == Some(*id));
        // An overwrite first reads from as many replicas as it writes to.
        let reads_first = request.write != WriteLevel::One
            && pending
                .caught_up_id
                .is_some_and(|id| self.caught_up_id(region) == Some(id));
        self.counters.add_if("quorum overwrites", reads_first);
        let end = self.kind.next_number();
        let has_losses = self.kind.updates[self.kind.dots_of[index].0].has_losses
            || self.kind.has_moved(index) && self.kind.may_have_lost_updates(&request.command);
        let mut stable_tags = pending.stable_tags.clone();
        // An outdated member may have started since the request was sent.
        if !self.kind.updates[self.kind.dots_of[index].0]
            .missed
            .is_empty()
        {
            stable_tags = &stable_tags & &self.stable_tags(index);
        }
        let operation = &mut self.kind.history[index];
        let key = &mut self.kind.keys[operation.key as usize];
        operation.outcome = history::Outcome::Ok(end);
        if let Some(Outcome::Value(item)) = response.outcomes.first() {
            operation.read = Some(key.tags(item.as_ref()));
            if let Some(expiry) = item.as_ref().and_then(|it| it.description.expires_at_ms) {
                assert!(
                    expiry >= pending.min_clock_ms,
                    "expiry: operation {index} reads an expired key"
                );
                self.counters.add("reads of keys with an expiry");
            }
        }
        operation.read_quorum =
            quorum_id.filter(|_| reads_first || request.read == ReadLevel::Quorum);
        operation.write_quorum =
            quorum_id.filter(|_| request.is_write() && request.write != WriteLevel::One);
        let (partition, dots) = &mut self.kind.dots_of[index];
        dots.end = self.kind.updates[*partition].dots.len();
        if let Some(read) = &operation.read
            && !stable_tags.is_empty()
            && !has_losses
        {
            assert!(
                read.is_superset(&stable_tags),
                "first copy: operation {index} reads {read:?}, but every replica had {stable_tags:?}"
            );
            self.counters.add("reads checked against stable updates");
        }
        self.counters.add(if request.is_write() {
            "writes acknowledged"
        } else {
            "reads"
        });
        self.counters
            .add_if("quorum reads", operation.read_quorum.is_some());
        self.counters.add_if(
            "operations exempt from session guarantees",
            operation.is_exempt_from_session,
        );

        if request.is_write() && self.rng.u8(..3) == 0 {
            self.kind.clients[*client].reads_back = Some(operation.key as usize);
        }
        if quorum_id.is_some() {
            self.check_durability(region, index, request.write);
        }
        self.kind.schedule_retry(*client, index, request);
    }

    fn on_error(&mut self, pending: &Pending, error: &Error) {
        if matches!(error, Error::NeedsReplyRoom(_)) {
            self.note_undone_redis(pending);
        }
        self.counters.add(match error {
            Error::Timeout(_) => "request timeouts",
            Error::Unavailable(_) => "requests refused as unavailable",
            Error::Loading => "requests refused before the first copy",
            Error::NeedsReplyRoom(_) => "requests undone for the size of their reply",
            Error::SessionTimeout => "session timeouts",
            _ if pending.index.is_none() => "invalid requests",
            _ => panic!("a valid request fails: {error}: {:?}", pending.request),
        });
        if let Some(index) = pending.index
            && !matches!(error, Error::Timeout(_))
        {
            self.kind.history[index].outcome = history::Outcome::Failed;
        }
        // After the faults, only a session that has seen a lost update may have to give up.
        let has_losses = self.kind.updates.iter().any(|it| it.has_losses);
        let may_give_up =
            self.phase == Phase::Faults || has_losses && !self.kind.parameters.keeps_sessions;
        if *error == Error::SessionTimeout && may_give_up && self.rng.u8(..4) == 0 {
            self.renew_session(pending.client);
        }
    }

    /// Ends the requests of a process that has exited. Their outcome stays unknown.
    pub(super) fn abandon_requests(&mut self, at: usize) {
        let abandoned = self.kind.pending.extract_if(.., |_, it| it.at == at);
        for client in abandoned.map(|(_, it)| it.client).collect::<Vec<_>>() {
            self.schedule_client(client);
        }
    }
}
