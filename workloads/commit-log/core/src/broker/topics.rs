//! CreateTopics and DeleteTopics, which any broker forwards to the controller, and the periodic retention check.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::serve::Serve;
use super::{Broker, PartitionId};
use crate::Millis;
use crate::clients::Call;
use crate::cluster::{Command, Create, Delete, Outcome};
use crate::settings::REPLICAS;

const LONGEST_NAME: usize = 249;
/// Each roll syncs several files on the event loop, which must keep sending heartbeats.
const MAX_ROLLS_PER_TICK: usize = 16;

/// A topic to create. Unset fields use the broker's defaults.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// The name.
    pub name: String,
    /// The partition count.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replicas: Option<i32>,
    /// The topic configs.
    pub settings: Vec<NewSetting>,
    /// Validate without applying.
    pub only_validates: bool,
}

impl Wanted {
    /// A topic with all defaults.
    pub fn of(name: String) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }
}

impl Broker {
    /// The command that creates a topic.
    pub(super) fn creation(&mut self, wanted: Wanted) -> Command {
        let own = &self.settings;
        let settings = own.topic.with(&wanted.settings);
        let settings = settings.unwrap_or_else(|_| own.topic.clone());
        Command::Create(Create {
            id: self.rng.u128(1..),
            name: wanted.name,
            partitions: wanted.partitions.unwrap_or(own.partitions),
            replicas: wanted.replicas.unwrap_or(REPLICAS),
            grows: wanted.replicas.is_none(),
            least_in_sync: settings.least_in_sync,
            most_on_broker: i32::try_from(own.max_partitions).unwrap_or(i32::MAX),
            settings: wanted.settings,
            only_validates: wanted.only_validates,
        })
    }

    /// Applies retention to all local partitions.
    pub(super) fn retain(&mut self, now: Millis) {
        for topic in self.seat.state.topics.values() {
            let Ok(settings) = self.settings.topic.with(&topic.settings) else {
                continue;
            };
            let of_topic = self.partitions.range_mut(PartitionId::all_of(topic.id));
            for (id, partition) in of_topic {
                self.to_roll.insert(*id);
                partition.retain(settings.kept(), now);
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
    fn judge_wanted(&self, topic: &NewTopic) -> Result<(), (ErrorCode, String)> {
        if !is_name(&topic.name) {
            let why =
                "a name has 1 to 249 letters, digits, `.`, `_` or `-`, and is neither `.` nor `..`";
            return Err((ErrorCode::INVALID_TOPIC, why.into()));
        }
        if !topic.assignments.is_empty() {
            let why = "manual replica assignment is not supported";
            return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why.into()));
        }
        check_lengths(&topic.settings)?;
        self.check_max_message_bytes(&topic.settings)?;
        let known = self.settings.topic.with(&topic.settings);
        known.map_err(|why| (ErrorCode::INVALID_CONFIG, why))?;
        Ok(())
    }

    /// Fills in the name and id of a topic to delete, or the error.
    fn resolve_deletion(&self, DeleteTopic { name, id }: DeleteTopic) -> DeletedTopic {
        let state = &self.seat.state;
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
        let made = self.seat.state.topics.get(&topic.name);
        let made = made.filter(|_| outcome.error == ErrorCode::NONE);
        let replicas = made.and_then(|made| made.partitions.first());
        CreatedTopic {
            name: topic.name.clone(),
            id: made.map_or(0, |made| made.id),
            error: outcome.error,
            message: outcome.message,
            partitions: made.map_or(-1, |made| made.partitions.len() as i32),
            replicas: replicas.map_or(-1, |keepers| keepers.replicas.len() as i16),
            // The Java client fails without the configs.
            settings: Some(self.created_settings(&topic.name)),
        }
    }
}

impl Serve for CreateTopicsRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<CreateTopicsAnswer> {
        let some = |number: i32| Some(number).filter(|number| *number != -1);
        let (mut creations, mut refused) = (Vec::new(), Vec::new());
        for topic in &self.topics {
            let judged = broker.judge_wanted(topic);
            if judged.is_ok() {
                creations.push(broker.creation(Wanted {
                    name: topic.name.clone(),
                    partitions: some(topic.partitions),
                    replicas: some(topic.replicas.into()),
                    settings: topic.settings.clone(),
                    only_validates: self.only_validates,
                }));
            }
            refused.push(judged.err());
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let mut outcomes = outcomes.into_iter().flatten();
            let topics = self.topics.iter().zip(refused).map(|(topic, refused)| {
                let outcome = match refused {
                    Some((error, why)) => refusal(error, Some(why)),
                    None => outcomes.next().unwrap_or_else(too_late),
                };
                broker.created(topic, outcome)
            });
            let answer = CreateTopicsAnswer {
                throttle_ms: 0,
                topics: topics.collect(),
            };
            broker.answer::<Self>(&call, &answer);
        };
        broker.ask(creations, now, Box::new(then));
        None
    }
}

impl Serve for DeleteTopicsRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<DeleteTopicsAnswer> {
        let named = self.names.into_iter().map(|name| DeleteTopic {
            name: Some(name),
            id: 0,
        });
        let asked = named.chain(self.topics);
        let topics: Vec<_> = asked.map(|topic| broker.resolve_deletion(topic)).collect();
        let known = topics.iter().filter(|topic| topic.error == ErrorCode::NONE);
        let deletions = known
            .map(|topic| Command::Delete(Delete { id: topic.id }))
            .collect();
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let mut outcomes = outcomes.into_iter().flatten();
            let topics = topics.into_iter().map(|mut topic| {
                if topic.error == ErrorCode::NONE {
                    let outcome = outcomes.next().unwrap_or_else(too_late);
                    (topic.error, topic.message) = (outcome.error, outcome.message);
                }
                topic
            });
            let answer = DeleteTopicsAnswer {
                throttle_ms: 0,
                topics: topics.collect(),
            };
            broker.answer::<Self>(&call, &answer);
        };
        broker.ask(deletions, now, Box::new(then));
        None
    }
}

/// Refuses settings that the metadata log cannot hold: its strings have a 16-bit length, unlike those of flexible requests.
pub fn check_lengths(settings: &[NewSetting]) -> Result<(), (ErrorCode, String)> {
    const MAX_BYTES: usize = i16::MAX as usize;
    let fits = |text: &String| text.len() <= MAX_BYTES;
    if settings
        .iter()
        .all(|one| fits(&one.name) && one.value.iter().all(fits))
    {
        return Ok(());
    }
    let why = format!("the name or value of a config is longer than {MAX_BYTES} bytes");
    Err((ErrorCode::INVALID_CONFIG, why))
}

/// The outcome of a command that was rejected before it reached the controller.
pub fn refusal(error: ErrorCode, message: Option<String>) -> Outcome {
    Outcome {
        error,
        message,
        number: 0,
    }
}

/// The outcome of a controller request that timed out.
pub fn too_late() -> Outcome {
    refusal(ErrorCode::REQUEST_TIMED_OUT, None)
}

/// Whether a topic name is valid.
pub fn is_name(name: &str) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    (1..=LONGEST_NAME).contains(&name.len())
        && name.chars().all(is_allowed)
        && name != "."
        && name != ".."
}
