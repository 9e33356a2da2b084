//! CreateTopics and DeleteTopics, which any broker forwards to the controller, and the periodic retention check.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::dispatch::Serve;
use super::{Broker, PartitionId};
use crate::Millis;
use crate::clients::RequestContext;
use crate::cluster::{Command, CreateTopic, Delete, Outcome};
use crate::settings::DEFAULT_REPLICATION_FACTOR;

const MAX_NAME_LENGTH: usize = 249;
/// Each roll syncs several files on the event loop, which must keep sending heartbeats.
const MAX_ROLLS_PER_TICK: usize = 16;

/// A topic to create. Unset fields use the broker's defaults.
#[derive(Clone, Debug, Default)]
pub struct TopicSpec {
    /// The name.
    pub name: String,
    /// The partition count.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replicas: Option<i32>,
    /// The topic configs.
    pub settings: Vec<ConfigEntry>,
    /// Validate without applying.
    pub validate_only: bool,
}

impl TopicSpec {
    /// A topic with all defaults.
    pub fn named(name: String) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }
}

impl Broker {
    /// The command that creates a topic.
    pub(super) fn create_topic_command(&mut self, spec: TopicSpec) -> Command {
        let own = &self.settings;
        let settings = own.topic.with_overrides(&spec.settings);
        let settings = settings.unwrap_or_else(|_| own.topic.clone());
        Command::CreateTopic(CreateTopic {
            id: self.rng.u128(1..),
            name: spec.name,
            partitions: spec.partitions.unwrap_or(own.partitions),
            replicas: spec.replicas.unwrap_or(DEFAULT_REPLICATION_FACTOR),
            allows_fewer_replicas: spec.replicas.is_none(),
            min_isr: settings.min_isr,
            max_partitions_per_broker: i32::try_from(own.max_partitions).unwrap_or(i32::MAX),
            settings: spec.settings,
            validate_only: spec.validate_only,
        })
    }

    /// Applies retention to all local partitions.
    pub(super) fn apply_retention(&mut self, now: Millis) {
        for topic in self.lifecycle.metadata.topics.values() {
            let Ok(settings) = self.settings.topic.with_overrides(&topic.settings) else {
                continue;
            };
            let of_topic = self.partitions.range_mut(PartitionId::all_of(topic.id));
            for (id, partition) in of_topic {
                self.to_roll.insert(*id);
                partition.delete_old_segments(settings.effective_retention(), now);
            }
        }
    }

    /// Applies `segment.ms` to some of the partitions that are due for a check.
    pub(super) fn roll_segments(&mut self, now: Millis) {
        let due = std::iter::from_fn(|| self.to_roll.pop_first());
        let rolled = due.filter(|id| self.partitions.get_mut(id).is_some_and(|one| one.roll(now)));
        rolled.take(MAX_ROLLS_PER_TICK).for_each(drop);
    }

    /// The checks of a new topic that need no controller.
    fn validate_new_topic(&self, topic: &NewTopic) -> Result<(), (ErrorCode, String)> {
        if !is_valid_topic_name(&topic.name) {
            let reason =
                "a name has 1 to 249 letters, digits, `.`, `_` or `-`, and is neither `.` nor `..`";
            return Err((ErrorCode::INVALID_TOPIC, reason.into()));
        }
        if !topic.assignments.is_empty() {
            let reason = "manual replica assignment is not supported";
            return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, reason.into()));
        }
        check_lengths(&topic.settings)?;
        self.check_max_message_bytes(&topic.settings)?;
        let known = self.settings.topic.with_overrides(&topic.settings);
        known.map_err(|reason| (ErrorCode::INVALID_CONFIG, reason))?;
        Ok(())
    }

    /// Fills in the name and id of a topic to delete, or the error.
    fn resolve_deletion(&self, DeleteTopic { name, id }: DeleteTopic) -> DeletedTopic {
        let state = &self.lifecycle.metadata;
        let found = match &name {
            None => state.topic(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
            Some(name) if id == 0 => state
                .topics
                .get_key_value(name)
                .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            Some(_) => Err(ErrorCode::INVALID_REQUEST),
        };
        let (name, id, error) = match found {
            Ok((name, topic)) => (Some(name.clone()), topic.id, ErrorCode::NONE),
            Err(error) => (name, id, error),
        };
        DeletedTopic {
            name,
            id,
            error,
            message: None,
        }
    }

    fn created(&self, topic: &NewTopic, outcome: Outcome) -> CreatedTopic {
        let new_topic = self.lifecycle.metadata.topics.get(&topic.name);
        let new_topic = new_topic.filter(|_| outcome.error == ErrorCode::NONE);
        let replicas = new_topic.and_then(|new_topic| new_topic.partitions.first());
        CreatedTopic {
            name: topic.name.clone(),
            id: new_topic.map_or(0, |new_topic| new_topic.id),
            error: outcome.error,
            message: outcome.message,
            partitions: new_topic.map_or(-1, |new_topic| new_topic.partitions.len() as i32),
            replicas: replicas.map_or(-1, |partition_state| partition_state.replicas.len() as i16),
            // The Java client fails without the configs.
            settings: Some(self.created_settings(&topic.name)),
        }
    }
}

impl Serve for CreateTopicsRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<CreateTopicsResponse> {
        let some = |number: i32| Some(number).filter(|number| *number != -1);
        let (mut creations, mut refused) = (Vec::new(), Vec::new());
        for topic in &self.topics {
            let validated = broker.validate_new_topic(topic);
            if validated.is_ok() {
                creations.push(broker.create_topic_command(TopicSpec {
                    name: topic.name.clone(),
                    partitions: some(topic.partitions),
                    replicas: some(topic.replicas.into()),
                    settings: topic.settings.clone(),
                    validate_only: self.validate_only,
                }));
            }
            refused.push(validated.err());
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let mut outcomes = outcomes.into_iter().flatten();
            let topics = self.topics.iter().zip(refused).map(|(topic, refused)| {
                let outcome = match refused {
                    Some((error, reason)) => rejected(error, Some(reason)),
                    None => outcomes.next().unwrap_or_else(timed_out),
                };
                broker.created(topic, outcome)
            });
            let response = CreateTopicsResponse {
                throttle_ms: 0,
                topics: topics.collect(),
            };
            broker.respond::<Self>(&call, &response);
        };
        broker.call_controller(creations, now, Box::new(then));
        None
    }
}

impl Serve for DeleteTopicsRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<DeleteTopicsResponse> {
        let named = self.names.into_iter().map(|name| DeleteTopic {
            name: Some(name),
            id: 0,
        });
        let requested = named.chain(self.topics);
        let topics: Vec<_> = requested
            .map(|topic| broker.resolve_deletion(topic))
            .collect();
        let known = topics.iter().filter(|topic| topic.error == ErrorCode::NONE);
        let deletions = known
            .map(|topic| Command::DeleteTopic(Delete { id: topic.id }))
            .collect();
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let mut outcomes = outcomes.into_iter().flatten();
            let topics = topics.into_iter().map(|mut topic| {
                if topic.error == ErrorCode::NONE {
                    let outcome = outcomes.next().unwrap_or_else(timed_out);
                    (topic.error, topic.message) = (outcome.error, outcome.message);
                }
                topic
            });
            let response = DeleteTopicsResponse {
                throttle_ms: 0,
                topics: topics.collect(),
            };
            broker.respond::<Self>(&call, &response);
        };
        broker.call_controller(deletions, now, Box::new(then));
        None
    }
}

/// Refuses settings that the metadata log cannot hold: its strings have a 16-bit length, unlike those of flexible requests.
pub fn check_lengths(settings: &[ConfigEntry]) -> Result<(), (ErrorCode, String)> {
    const MAX_BYTES: usize = i16::MAX as usize;
    let fits = |text: &String| text.len() <= MAX_BYTES;
    if settings
        .iter()
        .all(|one| fits(&one.name) && one.value.iter().all(fits))
    {
        return Ok(());
    }
    let reason = format!("the name or value of a config is longer than {MAX_BYTES} bytes");
    Err((ErrorCode::INVALID_CONFIG, reason))
}

/// The outcome of a command that was rejected before it reached the controller.
pub fn rejected(error: ErrorCode, message: Option<String>) -> Outcome {
    Outcome {
        error,
        message,
        number: 0,
    }
}

/// The outcome of a controller request that timed out.
pub fn timed_out() -> Outcome {
    rejected(ErrorCode::REQUEST_TIMED_OUT, None)
}

/// Whether a topic name is valid.
pub fn is_valid_topic_name(name: &str) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    (1..=MAX_NAME_LENGTH).contains(&name.len())
        && name.chars().all(is_allowed)
        && name != "."
        && name != ".."
}
