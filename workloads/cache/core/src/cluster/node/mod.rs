//! A data node: its role, its lease, and the replication of its writes.

mod backlog;
mod data;
mod follower;
mod giver;
mod health;
mod history;
mod lead;
mod leave;
mod primary;
mod replica;
mod role;
mod ruler;
mod taker;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

pub use data::Data;
pub use health::Health;

use self::giver::Giver;
use self::health::FailureReport;
use self::history::History;
use self::leave::Leaving;
use self::primary::Primary;
use self::replica::Replica;
use self::ruler::Asking;
use self::taker::Taker;
use super::bus::{Ask, Message, Stream, Tell};
use super::map::{Contact, Id, Map, Name, Role, Shard};
use super::settings::{Acknowledge, Settings};
use crate::planted::planted;

/// An input to the node.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline has passed.
    Tick,
    /// A bus message.
    Message {
        /// The sender.
        from: Id,
        /// The message.
        message: Message,
    },
    /// The connection to this node broke, or none could be opened.
    Lost(Name),
    /// Start a graceful shutdown.
    Leave,
    /// Fail over to a replica, if this is a primary.
    GiveWay,
}

/// An action for the node's driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message.
    Send {
        /// The receiving node, in whichever incarnation.
        to: Name,
        /// The message.
        message: Message,
    },
    /// The node has a new role.
    Role(Role),
    /// The process can exit.
    Left,
    /// The process must exit immediately and be restarted.
    End(&'static str),
}

/// Where a slot is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route<'a> {
    /// On this node.
    Here,
    /// On another node.
    Moved(&'a Contact),
    /// The slot is closed for the last step of a migration.
    Later,
    /// The slot has no primary.
    Down,
}

/// Why a request is rejected before execution. The text is the Redis error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Another node may be the primary by now.
    #[error("CLUSTERDOWN The primary has no lease")]
    NoLease,
    /// No replica in sync would acknowledge it.
    #[error("NOREPLICAS Not enough good replicas to write.")]
    NoReplicas,
}

/// Why `WAIT` cannot count replicas. The text is the Redis error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Uncounted {
    /// This node is not a primary.
    #[error("ERR WAIT cannot be used with replica instances.")]
    Follows,
    /// A failover may have lost the write.
    #[error(
        "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
    )]
    AnotherEpoch,
}

/// The epoch and replication offset that a reply depends on. The default has no dependency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Barrier {
    epoch: u64,
    offset: u64,
}

/// Whether a held reply may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Send it now.
    Go,
    /// Check again later.
    Wait,
    /// Never send it: the state that it reflects may be lost.
    Gone,
}

/// The node's state machine. It does no I/O.
#[derive(Debug)]
pub struct Node {
    id: Id,
    contact: Contact,
    settings: Settings,
    map: Arc<Map>,
    asking: Asking,
    role: Role,
    /// When the primary's lease expires.
    lease: Option<Duration>,
    history: History,
    /// Set while this node is a primary.
    primary: Option<Primary>,
    replica: Replica,
    giver: Option<Giver>,
    taker: Taker,
    leaving: Leaving,
    failures: FailureReport,
    /// The deadline of a requested step-down. Writes are paused until then.
    yields_until: Duration,
    ends: bool,
}

impl Node {
    /// Creates an idle node.
    pub fn new(id: Id, contact: Contact, settings: Settings, now: Duration) -> Self {
        Self {
            map: Arc::default(),
            asking: Asking::new(now),
            role: Role::Idle,
            lease: None,
            history: History::new(settings.backlog),
            primary: None,
            replica: Replica::default(),
            giver: None,
            taker: Taker::default(),
            leaving: Leaving::default(),
            failures: FailureReport::default(),
            yields_until: Duration::ZERO,
            ends: false,
            id,
            contact,
            settings,
        }
    }

    /// Handles one input.
    pub fn step(
        &mut self,
        input: Input,
        now: Duration,
        data: &mut Data<'_>,
        out: &mut Vec<Effect>,
    ) {
        match input {
            Input::Tick => {}
            Input::Lost(name) => match &mut self.primary {
                Some(primary) => primary.lost(&name),
                None => self.replica.lost(&name),
            },
            Input::GiveWay => self.yields_until = now + self.settings.renew_every,
            Input::Leave if self.ends => {}
            Input::Leave => {
                self.ends = true;
                self.leaving.begin(now);
            }
            Input::Message { from, message } => match message {
                Message::Ask(_) => {}
                Message::Tell(tell) => self.told(&from, tell, now, data, out),
                Message::Stream(Stream::Feed {
                    to,
                    epoch,
                    ask,
                    number,
                    piece,
                }) => {
                    if to != self.id.incarnation {
                        return;
                    }
                    let follows = matches!(self.role, Role::Replica { .. });
                    let was_whole = self.history.whole;
                    let history = &mut self.history;
                    let taken = if self.taker.expects(&from, (epoch, ask, number), now) {
                        self.taker.take(piece, history, data)
                    } else if follows && self.replica.expects(epoch, ask, number, now) {
                        self.replica.take(piece, history, data)
                    } else {
                        return;
                    };
                    if taken.is_err() {
                        out.push(Effect::End("cannot apply the primary's replication stream"));
                    }
                    if self.history.whole != was_whole {
                        self.serve(data);
                    }
                }
                Message::Stream(stream) => self.followed(&from, stream, now, data),
            },
        }
    }

    /// Ends an event-loop round. Call it after all inputs and commands of the round.
    pub fn flush(&mut self, now: Duration, data: &mut Data<'_>, out: &mut Vec<Effect>) {
        // A write is copied from the journal into the backlog and into each replica's send buffer.
        let replicas = self.map.layout.replicas.max(1);
        data.engine.expect_copies(1 + replicas as usize);
        // Imported slots may have exceeded the memory limit.
        data.engine.settle();
        self.take_journal(data);
        self.history.backlog.seal();
        match self.role {
            Role::Idle => {}
            Role::Primary { shard, epoch } => self.lead(shard, epoch, now, data, out),
            Role::Replica { shard, .. } => {
                let primary = self
                    .map
                    .shard(shard)
                    .and_then(|place| place.primary.as_ref());
                if let Some(primary) = primary {
                    let position = self.history.position();
                    self.replica
                        .speak(&primary.name, position, &self.settings, now, out);
                }
            }
        }
        self.leave(now, out);
        self.renew(now, out);
    }

    /// The latest time for the next [`Input::Tick`].
    pub fn deadline(&self) -> Duration {
        match self.leaving {
            // Clients are waiting for the new primary.
            Leaving::Ready(_) => Duration::ZERO,
            _ => self.asking.next(),
        }
    }

    fn told(
        &mut self,
        from: &Id,
        tell: Tell,
        now: Duration,
        data: &mut Data<'_>,
        out: &mut Vec<Effect>,
    ) {
        match tell {
            Tell::Map(map) => self.learn(map, now, data, out),
            Tell::Ruler(ruler) => {
                if ruler.as_ref() == Some(&from.name) {
                    self.failures.controller_seen = Some(now);
                }
                self.asking.told(&from.name, ruler, now);
            }
            Tell::Failed(failed) => self.failures.failed = failed,
            Tell::Report => self.asking.hurry(),
            Tell::Lease {
                to,
                sent,
                shard,
                epoch,
            } => {
                let gave_up = self.leaving.has_resigned() && !planted!(TakesItsShardBack);
                if to == self.id.incarnation
                    && !gave_up
                    && self.role == (Role::Primary { shard, epoch })
                {
                    let begun = match planted!(LeaseFromReceipt) {
                        true => now,
                        false => Duration::from_micros(sent),
                    };
                    self.lease = self.lease.max(Some(begun + self.settings.lease));
                }
            }
        }
    }

    /// Handles a message from a replica or an importing primary.
    fn followed(&mut self, from: &Id, stream: Stream, now: Duration, data: &mut Data<'_>) {
        let (Some(primary), Some(place)) = (&mut self.primary, self.role.shard(&self.map)) else {
            return;
        };
        match stream {
            Stream::Follow {
                epoch,
                ask,
                position,
            } if epoch == place.epoch => {
                let belongs = place.members.contains(&from.name) || place.has_in_sync(from);
                if belongs && self.map.knows(from) {
                    self.history.backlog.seal();
                    primary.followed(from, ask, position, &self.history, now);
                }
            }
            Stream::Ack { epoch, ask, next } if epoch == place.epoch => {
                primary.acknowledged(from, ask, next, now);
                primary.settle();
                if let Some(giver) = &mut self.giver {
                    giver.acknowledged(from, ask, next, now);
                }
            }
            Stream::Take {
                epoch,
                ask,
                gift,
                to_epoch,
            } if epoch == place.epoch => {
                let before = self.giver.take();
                let asked = (from, ask, gift, to_epoch);
                self.giver = Giver::asked(before, place, &self.map, asked, now);
                // A restarted transfer reopens the closed slots.
                self.serve(data);
            }
            Stream::Bye { epoch } if epoch == place.epoch => primary.lost(&from.name),
            _ => {}
        }
    }

    fn renew(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if !self.asking.is_due(now, &self.settings) {
            return;
        }
        if !self.map.knows(&self.id) {
            let present = self.map.nodes.get(&self.id.name);
            let register = Ask::Register {
                replaces: present.map(|member| member.incarnation),
                contact: self.contact.clone(),
            };
            self.asking.ask(register, &self.settings, out);
        }
        let renew = Ask::Renew {
            sent: u64::try_from(now.as_micros()).unwrap_or(u64::MAX),
            version: self.map.version,
            position: self.history.position(),
        };
        self.asking.ask(renew, &self.settings, out);
    }
}

/// The interface for client commands.
impl Node {
    /// Where a slot is served.
    pub fn route(&self, slot: u16) -> Route<'_> {
        let mut places = self.map.shards.iter();
        let place = places.find(|place| place.slots.contains(slot));
        match place.and_then(|place| place.primary.as_ref()) {
            Some(primary) if *primary == self.id => {
                let open = place.map(|place| giver::open(place, self.giver.as_ref()));
                match open.is_some_and(|open| open.contains(slot)) {
                    true => Route::Here,
                    false => Route::Later,
                }
            }
            Some(primary) => match self.map.nodes.get(&primary.name) {
                Some(member) => Route::Moved(&member.contact),
                None => Route::Down,
            },
            None => Route::Down,
        }
    }

    /// Checks whether a request with keys may run now. On a non-primary it passes, and the engine redirects it.
    ///
    /// # Errors
    /// The primary has no lease, or a write has no in-sync replica.
    pub fn admits(&self, writes: bool, now: Duration) -> Result<(), Refusal> {
        let Some(primary) = &self.primary else {
            return Ok(());
        };
        if !self.has_lease(now) || writes && self.leaving.has_begun() {
            return Err(Refusal::NoLease);
        }
        let replicated = writes && self.settings.acknowledge == Acknowledge::Replica;
        match replicated && !primary.is_followed(now) {
            true => Err(Refusal::NoReplicas),
            false => Ok(()),
        }
    }

    /// Whether requests that [`Self::admits`] would refuse should wait instead, because the primary is being replaced. This
    /// covers the old primary until it learns its successor, and the new one until it has its lease and its replicas follow. Both
    /// waits are bounded.
    pub fn is_failing_over(&self, now: Duration) -> bool {
        let Some(primary) = &self.primary else {
            return false;
        };
        if let Some(since) = self.leaving.since() {
            return now <= since + self.settings.lease * 2;
        }
        primary.is_new(now)
            && match self.admits(true, now) {
                Ok(()) => false,
                Err(Refusal::NoLease) => true,
                Err(Refusal::NoReplicas) => primary.has_in_sync_replicas(),
            }
    }

    /// Whether it is a primary that should have replicas, and no in-sync replica is responding. The map alone cannot tell: it
    /// keeps the last replica in sync however long that is silent.
    pub fn is_only_copy(&self, now: Duration) -> bool {
        let (Some(primary), Some(place)) = (&self.primary, self.place()) else {
            return false;
        };
        let is_copied = self.map.heirs(place).count() > 1 && primary.is_followed(now);
        self.map.layout.replicas > 0 && !is_copied
    }

    /// Whether writes must wait because half of the backlog is unsent. More writes would push a healthy replica out of it.
    pub fn is_ahead(&self, now: Duration) -> bool {
        let half = self.offset().saturating_sub(self.settings.backlog / 2);
        self.primary
            .as_ref()
            .is_some_and(|primary| primary.owes(half, now))
    }

    /// Moves a command's writes to the backlog, and returns its reply's barrier. A reply depends on the lease and on the
    /// command's own writes only, so a reader may see unacknowledged writes.
    pub fn executed(&mut self, data: &mut Data<'_>) -> Barrier {
        let wrote = self.take_journal(data);
        match self.role {
            Role::Primary { epoch, .. } => Barrier {
                epoch,
                offset: if wrote { self.offset() } else { 0 },
            },
            _ => Barrier::default(),
        }
    }

    /// Moves the journal to the backlog, including expiries and evictions. Returns whether anything was appended.
    pub(super) fn take_journal(&mut self, data: &mut Data<'_>) -> bool {
        let journal = data.engine.journal();
        let wrote = self.primary.is_some() && !journal.bytes().is_empty();
        if wrote {
            let (frames, touched) = (journal.bytes(), journal.touched());
            self.history.backlog.write(frames, touched);
        }
        journal.clear();
        wrote
    }

    /// Whether a reply may be sent. Call it immediately before sending, never earlier.
    pub fn verdict(&self, barrier: Barrier, now: Duration) -> Verdict {
        if barrier == Barrier::default() {
            return Verdict::Go;
        }
        let place = self.place().filter(|place| place.epoch == barrier.epoch);
        let Some((primary, _)) = self.primary.as_ref().zip(place) else {
            return Verdict::Gone;
        };
        let replicated = self.settings.acknowledge == Acknowledge::Replica;
        let waits = replicated && barrier.offset > primary.released();
        match (self.has_lease(now) || planted!(RepliesWithoutLease)) && !waits {
            true => Verdict::Go,
            false => Verdict::Wait,
        }
    }

    /// The number of healthy replicas that have acknowledged a barrier, for `WAIT`.
    ///
    /// # Errors
    /// This node is not the primary of the barrier's epoch.
    pub fn written_by(&self, wrote: Barrier, now: Duration) -> Result<usize, Uncounted> {
        let Some((primary, place)) = self.primary.as_ref().zip(self.place()) else {
            return Err(Uncounted::Follows);
        };
        // Offsets of different epochs are not comparable.
        if wrote != Barrier::default() && wrote.epoch != place.epoch {
            return Err(Uncounted::AnotherEpoch);
        }
        Ok(primary.count_holding(wrote.offset, now))
    }

    fn has_lease(&self, now: Duration) -> bool {
        self.lease.is_some_and(|until| now < until)
    }

    /// This process's id.
    pub fn id(&self) -> &Id {
        &self.id
    }

    /// The current role.
    pub fn role(&self) -> Role {
        self.role
    }

    /// The latest known map.
    pub fn map(&self) -> &Arc<Map> {
        &self.map
    }

    /// The shard that it belongs to.
    pub fn place(&self) -> Option<&Shard> {
        self.role.shard(&self.map)
    }

    /// The replication offset.
    pub fn offset(&self) -> u64 {
        self.history.backlog.end()
    }

    /// Whether the keyspace matches the offset. False during a full resync.
    pub fn is_whole(&self) -> bool {
        self.history.whole
    }

    /// The connected replicas, with their acknowledged offsets.
    pub fn replicas(&self) -> impl Iterator<Item = (&Name, u64)> {
        self.primary.iter().flat_map(Primary::replicas)
    }

    /// The memory used for replication. It counts against the budget.
    pub fn held(&self) -> u64 {
        let held = self.history.backlog.held();
        let on_way = self.primary.as_ref().map_or(0, Primary::on_way);
        // Allow as much again for allocator fragmentation and for copies in flight.
        held + held.min(self.settings.backlog).max(on_way as u64)
    }
}
