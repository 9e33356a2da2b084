//! Primary-backup replication, synchronous and asynchronous.
//!
//! The primary executes each request and streams it to the backups. A backup that has missed one
//! gets a snapshot. Node 0 also runs the [`ViewService`], so no view changes while it is away.
//!
//! A synchronous primary replies, to a read too, once every in-sync backup has the request. Its
//! successor therefore has every acknowledged write, and stops it from acknowledging more. An
//! asynchronous primary replies at once, and its successor's snapshot erases what it had not sent.

use std::collections::{BTreeMap, VecDeque};

use super::protocol::{Command, Effect, FAILURE_TIMEOUT, Input, NodeId, Protocol, Request, Store};
use super::view_service::{View, ViewService};
use crate::queue::Time;

type Effects = Vec<Effect<Message>>;

const VIEW_SERVICE: NodeId = 0;

/// Identifies a state of the store: the primary's epoch, and the number of its updates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    epoch: u64,
    sequence: u64,
}

#[derive(Clone, Debug)]
pub enum Message {
    /// To the view service. A primary may propose the next view.
    Ping(Option<View>),
    View(View),
    /// A command, and the position to which it applies.
    Update(Position, Command),
    Snapshot(Position, Store),
    Heartbeat,
    /// The position that a backup has stored.
    Ack(Position),
}

#[derive(Default)]
pub struct Disk {
    view: View,
    /// The view service may adopt it at any time, so it stays until a newer view arrives.
    proposal: Option<View>,
    position: Position,
    store: Store,
}

/// What the primary knows of a backup.
struct Progress {
    stored: Position,
    heard_at: Time,
}

/// A reply that waits for the backups.
struct PendingReply {
    position: Position,
    request: Request,
    values: Vec<u64>,
}

pub struct PrimaryBackup<const IS_SYNCHRONOUS: bool> {
    id: NodeId,
    disk: Disk,
    view_service: Option<ViewService>,
    backups: BTreeMap<NodeId, Progress>,
    pending: VecDeque<PendingReply>,
    /// The position at the previous tick. A backup that is still behind it has missed an update.
    ticked: Position,
}

impl<const IS_SYNCHRONOUS: bool> Protocol for PrimaryBackup<IS_SYNCHRONOUS> {
    type Disk = Disk;
    type Message = Message;

    fn start(id: NodeId, nodes: usize, disk: Disk, now: Time) -> Self {
        let unknown = |node| {
            (
                node,
                Progress {
                    stored: Position::default(),
                    heard_at: now,
                },
            )
        };
        Self {
            id,
            view_service: (id == VIEW_SERVICE).then(|| ViewService::new(nodes, now)),
            backups: (0..nodes).filter(|node| *node != id).map(unknown).collect(),
            pending: VecDeque::new(),
            ticked: disk.position,
            disk,
        }
    }

    fn step(&mut self, input: Input<Message>, now: Time) -> Effects {
        let mut effects = match input {
            Input::Tick => self.tick(now),
            Input::Request(request) if self.is_primary() => self.execute(request),
            Input::Request(request) => vec![Effect::Forward(self.disk.view.primary, request)],
            Input::Message(from, message) => self.receive(from, message, now),
        };
        while self
            .pending
            .front()
            .is_some_and(|reply| self.is_replicated(reply.position))
        {
            let reply = self.pending.pop_front();
            effects.extend(reply.map(|reply| Effect::Reply(reply.request, reply.values)));
        }
        effects
    }

    fn leader_epoch(&self) -> Option<u64> {
        self.is_primary().then_some(self.disk.view.epoch)
    }

    fn crash(self) -> Disk {
        self.disk
    }
}

impl<const IS_SYNCHRONOUS: bool> PrimaryBackup<IS_SYNCHRONOUS> {
    /// A successor's snapshot may arrive before its view, and deposes this node too.
    fn is_primary(&self) -> bool {
        self.disk.view.primary == Some(self.id) && self.disk.position.epoch == self.disk.view.epoch
    }

    /// Whether every node that could be promoted has stored this position.
    fn is_replicated(&self, position: Position) -> bool {
        let views = self.disk.proposal.iter().chain([&self.disk.view]);
        let mut candidates = views.flat_map(|view| &view.in_sync);
        self.is_primary() && candidates.all(|node| self.backups[node].stored >= position)
    }

    fn execute(&mut self, request: Request) -> Effects {
        let values = self.disk.store.apply(&request.command);
        if !IS_SYNCHRONOUS && !matches!(request.command, Command::Put(..)) {
            return vec![Effect::Reply(request, values)];
        }
        let update = Message::Update(self.disk.position, request.command.clone());
        self.disk.position.sequence += 1;
        // The sync comes first, so that a restarted primary is never behind a backup.
        let mut effects = vec![Effect::Sync, Effect::Broadcast(update)];
        if IS_SYNCHRONOUS {
            let position = self.disk.position;
            self.pending.push_back(PendingReply {
                position,
                request,
                values,
            });
        } else {
            effects.push(Effect::Reply(request, values));
        }
        effects
    }

    fn tick(&mut self, now: Time) -> Effects {
        let mut effects = Vec::new();
        if self.is_primary() {
            if self.disk.proposal.is_none() {
                self.disk.proposal = self.next_view(now);
            }
            effects.push(Effect::Sync);
            for (node, progress) in &self.backups {
                let is_alive = now - progress.heard_at <= FAILURE_TIMEOUT;
                let message = if is_alive && progress.stored < self.ticked {
                    Message::Snapshot(self.disk.position, self.disk.store.clone())
                } else {
                    Message::Heartbeat
                };
                effects.push(Effect::Send(*node, message));
            }
            self.ticked = self.disk.position;
        }
        effects.push(Effect::Send(
            VIEW_SERVICE,
            Message::Ping(self.disk.proposal.clone()),
        ));
        effects
    }

    /// A view without the silent backups and with those that have caught up, if that is a change.
    fn next_view(&self, now: Time) -> Option<View> {
        let view = &self.disk.view;
        let required = if IS_SYNCHRONOUS {
            // Everything that may have been acknowledged.
            let Position { epoch, sequence } = self.disk.position;
            Position {
                epoch,
                sequence: sequence - self.pending.len() as u64,
            }
        } else {
            self.ticked
        };
        let in_sync = self.backups.iter().filter(|(node, progress)| {
            let has_data = view.in_sync.contains(node) || progress.stored >= required;
            has_data && now - progress.heard_at <= FAILURE_TIMEOUT
        });
        let in_sync = in_sync.map(|(node, _)| *node).collect();
        (view.in_sync != in_sync).then_some(View {
            version: view.version + 1,
            in_sync,
            ..*view
        })
    }

    fn receive(&mut self, from: NodeId, message: Message, now: Time) -> Effects {
        match message {
            Message::Ping(proposal) => {
                let service = self
                    .view_service
                    .as_mut()
                    .expect("pings go to the view service");
                let view = service.on_ping(&self.disk.view, from, proposal, now);
                let mut effects = self.adopt(view.clone(), now);
                effects.push(Effect::Send(from, Message::View(view)));
                effects
            }
            Message::View(view) => self.adopt(view, now),
            Message::Update(position, command) if position == self.disk.position => {
                self.disk.store.apply(&command);
                self.disk.position.sequence += 1;
                self.acknowledge(from)
            }
            Message::Snapshot(position, store) if position > self.disk.position => {
                (self.disk.position, self.disk.store) = (position, store);
                self.acknowledge(from)
            }
            Message::Update(..) => Vec::new(),
            Message::Snapshot(..) | Message::Heartbeat => self.acknowledge(from),
            Message::Ack(stored) => {
                // A position in a successor's epoch says nothing about this node's updates.
                if stored.epoch <= self.disk.position.epoch {
                    self.backups.insert(
                        from,
                        Progress {
                            stored,
                            heard_at: now,
                        },
                    );
                }
                Vec::new()
            }
        }
    }

    fn acknowledge(&self, primary: NodeId) -> Effects {
        vec![
            Effect::Sync,
            Effect::Send(primary, Message::Ack(self.disk.position)),
        ]
    }

    /// Installs a newer view, and takes over if it promotes this node.
    fn adopt(&mut self, view: View, now: Time) -> Effects {
        if view.version <= self.disk.view.version {
            return Vec::new();
        }
        let mut effects = vec![Effect::Sync];
        if view.primary == Some(self.id) && view.epoch > self.disk.position.epoch {
            let position = Position {
                epoch: view.epoch,
                sequence: 0,
            };
            (self.disk.position, self.ticked) = (position, position);
            // The requests of an earlier epoch of this node may have been erased since.
            self.pending.clear();
            self.backups
                .values_mut()
                .for_each(|progress| progress.heard_at = now);
            effects.push(Effect::Broadcast(Message::Snapshot(
                position,
                self.disk.store.clone(),
            )));
        }
        (self.disk.view, self.disk.proposal) = (view, None);
        effects
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_synchronous_reply_needs_every_in_sync_backup_in_the_same_epoch() {
        let mut node = PrimaryBackup::<true>::start(2, 3, Disk::default(), 0);
        let mut replies = |input| {
            node.step(input, 0)
                .iter()
                .any(|it| matches!(it, Effect::Reply(..)))
        };
        let view = View {
            version: 1,
            epoch: 1,
            primary: Some(2),
            in_sync: [0, 1].into(),
        };
        replies(Input::Message(0, Message::View(view)));
        assert!(!replies(Input::Request(Request {
            id: 1,
            origin: 2,
            command: Command::Get("k".into())
        })));
        let ack = |from, epoch| Input::Message(from, Message::Ack(Position { epoch, sequence: 1 }));
        assert!(!replies(ack(0, 1)));
        assert!(!replies(ack(1, 2)));
        assert!(replies(ack(1, 1)));
    }
}
