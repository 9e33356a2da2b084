//! CreatePartitions and ElectLeaders.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::serve::Serve;
use super::topics::{refusal, too_late};
use super::{Broker, offsets};
use crate::Millis;
use crate::clients::Call;
use crate::cluster::{Command, Elect, Grow, Outcome};

impl Serve for CreatePartitionsRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &Call,
        now: Millis,
    ) -> Option<CreatePartitionsAnswer> {
        let (mut growth, mut refused) = (Vec::new(), Vec::new());
        for topic in &self.topics {
            let judged = broker.growth(topic, self.only_validates);
            refused.push(judged.as_ref().err().cloned());
            growth.extend(judged.map(Command::Grow));
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let mut outcomes = outcomes.into_iter().flatten();
            let topics = self.topics.into_iter().zip(refused);
            let topics = topics.map(|(topic, refused)| {
                let outcome = match refused {
                    Some((error, why)) => refusal(error, Some(why)),
                    None => outcomes.next().unwrap_or_else(too_late),
                };
                GrownTopic {
                    name: topic.name,
                    error: outcome.error,
                    message: outcome.message,
                }
            });
            let answer = CreatePartitionsAnswer {
                throttle_ms: 0,
                topics: topics.collect(),
            };
            broker.answer::<Self>(&call, &answer);
        };
        broker.ask(growth, now, Box::new(then));
        None
    }
}

impl Serve for ElectLeadersRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<ElectLeadersAnswer> {
        let election = match self.kind {
            Self::PREFERRED => Command::Elect,
            Self::UNCLEAN => Command::ElectUnclean,
            _ => {
                return Some(ElectLeadersAnswer {
                    error: ErrorCode::INVALID_REQUEST,
                    ..ElectLeadersAnswer::default()
                });
            }
        };
        let is_everywhere = self.topics.is_none();
        let topics = self.topics.unwrap_or_else(|| broker.all_partitions());
        let (mut elections, mut known) = (Vec::new(), Vec::new());
        for topic in &topics {
            for index in &topic.partitions {
                let id = broker.id(&topic.name, *index);
                known.push(id.is_ok());
                elections.extend(id.map(|id| {
                    election(Elect {
                        topic: id.topic,
                        index: id.index,
                    })
                }));
            }
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let (mut outcomes, mut known) = (outcomes.into_iter().flatten(), known.into_iter());
            let topics = topics.into_iter().map(|topic| {
                let partitions = topic.partitions.into_iter().map(|index| {
                    let outcome = match known.next() {
                        Some(true) => outcomes.next().unwrap_or_else(too_late),
                        _ => refusal(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None),
                    };
                    ElectedPartition {
                        index,
                        error: outcome.error,
                        message: outcome.message,
                    }
                });
                let mut partitions: Vec<_> = partitions.collect();
                // An election of all partitions reports only those that needed one.
                let is_news = |one: &ElectedPartition| one.error != ErrorCode::ELECTION_NOT_NEEDED;
                partitions.retain(|one| !is_everywhere || is_news(one));
                ElectedTopic {
                    name: topic.name,
                    partitions,
                }
            });
            let mut topics: Vec<_> = topics.collect();
            topics.retain(|topic| !is_everywhere || !topic.partitions.is_empty());
            let answer = ElectLeadersAnswer {
                topics,
                ..ElectLeadersAnswer::default()
            };
            broker.answer::<Self>(&call, &answer);
        };
        broker.ask(elections, now, Box::new(then));
        None
    }
}

impl Broker {
    fn growth(
        &self,
        wanted: &GrowingTopic,
        only_validates: bool,
    ) -> Result<Grow, (ErrorCode, String)> {
        let topic = self.seat.state.topics.get(&wanted.name);
        let Some(topic) = topic else {
            let why = "the topic does not exist".into();
            return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
        };
        if wanted.name == offsets::TOPIC {
            let why = "the partition count of the offsets topic is fixed, because groups are hashed onto it".into();
            return Err((ErrorCode::INVALID_PARTITIONS, why));
        }
        if wanted.assignments.is_some() {
            let why = "manual replica assignment is not supported".into();
            return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
        }
        let has = topic.partitions.len();
        if wanted.partitions <= has as i32 {
            let why = format!("the topic has {has} partitions; the new count must be higher");
            return Err((ErrorCode::INVALID_PARTITIONS, why));
        }
        Ok(Grow {
            topic: topic.id,
            partitions: wanted.partitions,
            most_on_broker: i32::try_from(self.settings.max_partitions).unwrap_or(i32::MAX),
            only_validates,
        })
    }

    fn all_partitions(&self) -> Vec<OffsetTopic> {
        let topics = self.seat.state.topics.iter();
        let topics = topics.map(|(name, topic)| OffsetTopic {
            name: name.clone(),
            partitions: (0..topic.partitions.len() as i32).collect(),
        });
        topics.collect()
    }
}
