//! An administrator who scales a CommitLog, changes its topics and forces elections during faults.

use quorate_commit_log_core::Identity;
use quorate_commit_log_core::cluster::{
    AddPartitions, AlterTopic, Command, ControllerRequest, Elect, Envelope, Message,
    PartitionState, TargetSize,
};
use quorate_commit_log_core::internal_apis::CompactRequest;
use quorate_kafka::apis::ConfigEntry;

use super::bulk;
use super::client::state::TOPIC;
use super::codec::encode;
use super::state::World;
use crate::harness::Phase;

impl World {
    /// Sends a command to the active controller. It is lost if there is none.
    pub(super) fn administer(&mut self, command: Command) {
        let Some(controller) = self.group_leader() else {
            return;
        };
        self.trace
            .event(self.now(), &[18], || format!("-- {command:?}"));
        let message = Message::Request(ControllerRequest {
            number: 0,
            commands: vec![command],
        });
        self.controller_event(
            controller,
            Envelope {
                message,
                ..Envelope::default()
            },
        );
    }

    /// Fault: `spec.brokers` changes. Surplus brokers keep running, so that they can be added again.
    pub(super) fn resize(&mut self, _: usize) {
        let size = TargetSize {
            generation: self.now() as i64,
            brokers: self.rng.i32(3..=self.nodes.len() as i32),
        };
        self.counters.add("broker counts changed");
        self.administer(Command::Resize(size));
    }

    /// Fault: the clients' topic gets another `min.insync.replicas` and `segment.ms`.
    pub(super) fn alter_topic(&mut self, _: usize) {
        let Some(topic) = self.kind.metadata.topics.get(TOPIC) else {
            return;
        };
        let segment_age = ConfigEntry {
            name: "segment.ms".into(),
            value: self.rng.bool().then(|| "200".into()),
        };
        let alter = AlterTopic {
            topic: topic.id,
            settings: vec![segment_age],
            replaces: false,
            // The disk faults rely on the initial value.
            min_isr: self.rng.i32(self.kind.parameters.min_isr..=3),
        };
        self.counters.add("topics altered");
        self.administer(Command::AlterTopic(alter));
    }

    /// Fault: the bulk client's topic grows, and is from now on kept available at the cost of data.
    pub(super) fn change_bulk_topic(&mut self, _: usize) {
        let Some(topic) = self.kind.metadata.topics.get(bulk::TOPIC) else {
            return;
        };
        self.kind.bulk.allows_unclean_election = true;
        self.administer(Command::AddPartitions(AddPartitions {
            topic: topic.id,
            partitions: self.kind.parameters.partitions + 1,
            max_partitions_per_broker: 100,
            validate_only: false,
        }));
    }

    /// Compacts a broker's replicas of a topic. The internal topics never grow enough by themselves.
    pub(super) fn request_compaction(&mut self, at: usize) {
        let Some(topic) = self.rng.choice(self.kind.metadata.topics.values()) else {
            return;
        };
        let frame = encode(0, 0, &CompactRequest { topic: topic.id });
        let identity = Identity {
            is_broker: true,
            ..Default::default()
        };
        self.with_broker(at, |broker, now| {
            broker.relay(at as i32, identity, frame, Box::new(|_| ()), now)
        });
    }

    /// Forces an election if the bulk client's partition has no leader.
    pub(super) fn elect_unclean(&mut self) {
        if self.kind.bulk.allows_unclean_election
            && self.phase == Phase::Faults
            && let Some(topic) = self.kind.metadata.topics.get(bulk::TOPIC)
            && topic.partitions[0].leader == PartitionState::NO_LEADER
        {
            self.counters.add("unclean elections requested");
            self.administer(Command::ElectUnclean(Elect {
                topic: topic.id,
                index: 0,
            }));
        }
    }

    /// The liveness condition: surplus brokers are empty, and no partition has lost a replica.
    pub(super) fn unfinished_scaling(&self) -> Option<String> {
        let metadata = &self.kind.metadata;
        let (required, wanted) = (metadata.required_brokers(), metadata.size.brokers);
        if wanted > 0 && required > wanted {
            return Some(format!(
                "a cluster of {wanted} still needs {required} brokers"
            ));
        }
        metadata.topics.iter().find_map(|(name, topic)| {
            let factor = self.nodes.len().min(topic.replicas as usize);
            let short = topic
                .partitions
                .iter()
                .find(|it| it.replicas.len() < factor)?;
            Some(format!("{name} has too few replicas: {short:?}"))
        })
    }
}
