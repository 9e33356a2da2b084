//! Gives the harness's broker peers that are registered but never fetch.

use super::*;
use crate::cluster::{
    BrokerRegistration, BrokerSession, ClusterMetadata, Command, Envelope, Message, Register,
};

impl Harness {
    /// Broker 7 beside brokers 8 and 9, and a topic `t` with these replicas.
    pub(super) fn with_peers(replicas: &[&[i32]]) -> Self {
        let mut lab = Self::new();
        for broker in [8, 9] {
            let registration = BrokerRegistration {
                session: 1,
                host: format!("host-{broker}"),
                zone: format!("zone-{broker}"),
                ..Default::default()
            };
            lab.apply(Command::Register(Register {
                broker,
                registration,
                ..Default::default()
            }));
        }
        lab.succeed(&create_topic("t", replicas));
        lab
    }

    pub(super) fn apply(&mut self, command: Command) {
        self.broker.channel.notify_controller(vec![command]);
        self.run_controller();
    }

    pub(super) fn fence(&mut self, broker: i32) {
        self.apply(Command::Fence(BrokerSession { broker, session: 1 }));
    }

    /// Publishes changed metadata. The broker ignores the controller's own from then on.
    pub(super) fn publish(&mut self, edit: impl FnOnce(&mut ClusterMetadata)) {
        let mut metadata = edited(ClusterMetadata::clone(self.broker.cluster_metadata()), edit);
        metadata.version += 1000;
        for state in metadata
            .topics
            .values_mut()
            .flat_map(|it| &mut it.partitions)
        {
            state.revision += 1;
        }
        let envelope = Envelope {
            number: metadata.version,
            message: Message::Metadata(Arc::new(metadata)),
            ..Default::default()
        };
        self.broker.handle_message(envelope, self.now);
    }

    /// Starts a leader epoch in all partitions of a topic, with brokers 7 and 8 in the ISR.
    pub(super) fn elect(&mut self, topic: &str, leader: i32) {
        self.publish(|metadata| {
            for state in &mut metadata.topics.get_mut(topic).unwrap().partitions {
                (state.replicas, state.isr) = (vec![7, 8], [7, 8].into());
                (state.leader, state.epoch) = (leader, state.epoch + 1);
            }
        });
    }

    /// Drops the outgoing messages, and returns the recipients of those that match.
    pub(super) fn recipients(&mut self, matches: fn(&Message) -> bool) -> Vec<i32> {
        let sent = self.broker.take_messages().into_iter();
        sent.filter(|(_, it)| matches(&it.message))
            .map(|(to, _)| to)
            .collect()
    }

    /// Advances the clock while every outgoing message is lost.
    pub(super) fn advance_isolated(&mut self, time: Millis) {
        self.now += time;
        self.broker.tick(self.now);
        self.broker.take_messages();
    }
}
