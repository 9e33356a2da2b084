//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Broker configs are read-only: they come from the CommitLog spec.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::serve::{Serve, once};
use super::topics::{check_lengths, refusal, too_late};
use super::{Broker, forget, offsets};
use crate::Millis;
use crate::clients::Call;
use crate::cluster::{Alter, Command, Outcome, Topic};
use crate::settings::{REPLICAS, TopicSettings};

/// An error code with its message.
type Refusal = (ErrorCode, String);

/// The configs of list type.
const LISTS: [&str; 3] = [
    "cleanup.policy",
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
/// Topic configs, and the broker configs that hold their defaults.
const BROKER_DEFAULTS: [(&str, &str); 16] = [
    ("cleanup.policy", "log.cleanup.policy"),
    ("compression.type", "compression.type"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("flush.messages", "log.flush.interval.messages"),
    ("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ("max.message.bytes", "message.max.bytes"),
    (
        "message.timestamp.after.max.ms",
        "log.message.timestamp.after.max.ms",
    ),
    (
        "message.timestamp.before.max.ms",
        "log.message.timestamp.before.max.ms",
    ),
    ("message.timestamp.type", "log.message.timestamp.type"),
    (
        "min.cleanable.dirty.ratio",
        "log.cleaner.min.cleanable.ratio",
    ),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    ("retention.bytes", "log.retention.bytes"),
    ("retention.ms", "log.retention.ms"),
    ("segment.bytes", "log.segment.bytes"),
    ("segment.ms", "log.roll.ms"),
    (
        "unclean.leader.election.enable",
        "unclean.leader.election.enable",
    ),
];
/// The one topic config that the controller also interprets.
const LEAST_IN_SYNC: &str = "min.insync.replicas";

impl Serve for DescribeConfigsRequest {
    fn serve(self, broker: &mut Broker, _: &Call, _: Millis) -> Option<DescribeConfigsAnswer> {
        let resources = once(self.resources, |asked| (asked.kind, asked.name.clone()));
        let resources = resources.into_iter().map(|asked| {
            let found = match asked.kind {
                ResourceKind::TOPIC => broker.settings_of_topic(&asked.name),
                ResourceKind::BROKER => broker.settings_of_broker(&asked.name),
                _ => Err(unknown_kind()),
            };
            let (mut settings, refused) = match found {
                Ok(settings) => (settings, None),
                Err(refused) => (Vec::new(), Some(refused)),
            };
            if let Some(wanted) = &asked.settings {
                settings.retain(|setting| wanted.contains(&setting.name));
            }
            if !self.wants_synonyms {
                settings.iter_mut().for_each(|one| one.synonyms.clear());
            }
            let (error, message) = refused.map_or_else(Default::default, in_words);
            DescribedResource {
                error,
                message,
                kind: asked.kind,
                name: asked.name,
                settings,
            }
        });
        Some(DescribeConfigsAnswer {
            throttle_ms: 0,
            resources: resources.collect(),
        })
    }
}

impl Serve for IncrementalAlterConfigsRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<AlterConfigsAnswer> {
        let wanted = self.resources.into_iter().map(|resource| {
            let known = broker.alterable(resource.kind, &resource.name);
            let altered = known.and_then(|topic| broker.alteration(topic, resource.settings));
            (resource.kind, resource.name, altered)
        });
        let wanted = wanted.collect();
        broker.alter::<Self>(call, wanted, self.only_validates, now);
        None
    }
}

impl Serve for AlterConfigsRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<AlterConfigsAnswer> {
        let wanted = self.resources.into_iter().map(|resource| {
            let known = broker.alterable(resource.kind, &resource.name);
            let altered = known.and_then(|topic| broker.replacement(topic, resource.settings));
            (resource.kind, resource.name, altered)
        });
        let wanted = wanted.collect();
        broker.alter::<Self>(call, wanted, self.only_validates, now);
        None
    }
}

impl Broker {
    fn settings_of_topic(&self, name: &str) -> Result<Vec<DescribedSetting>, Refusal> {
        let topic = self.seat.state.topics.get(name).ok_or_else(no_topic)?;
        // Stored configs were validated, so this fails only on a build older than the one that stored them.
        let with = self.settings.topic.with(&topic.settings);
        let with = with.map_err(|why| (ErrorCode::INVALID_CONFIG, why))?;
        let defaults = self.settings.topic.told().into_iter();
        let defaults = defaults.zip(TopicSettings::default().told());
        let settings = with.told().into_iter().zip(defaults);
        let settings = settings.map(|((name, value), ((_, here), (_, everywhere)))| {
            let said_here = match here == everywhere {
                true => Source::DEFAULT,
                false => Source::BROKER,
            };
            let is_own = topic.settings.iter().any(|own| own.name == name);
            let own = is_own.then_some((Source::TOPIC, value.clone()));
            let said = own.into_iter().chain([(said_here, here)]);
            let synonyms = said.map(|(source, value)| SettingSynonym {
                name: name.to_owned(),
                value: Some(value),
                source,
            });
            DescribedSetting {
                source: if is_own { Source::TOPIC } else { said_here },
                synonyms: synonyms.collect(),
                ..described(name, value)
            }
        });
        Ok(settings.collect())
    }

    /// The effective configs, for a CreateTopics response.
    pub(super) fn created_settings(&self, name: &str) -> Vec<CreatedSetting> {
        let settings = self.settings_of_topic(name).unwrap_or_default().into_iter();
        let settings = settings.map(|setting| CreatedSetting {
            name: setting.name,
            value: setting.value,
            is_read_only: setting.is_read_only,
            source: setting.source,
            is_sensitive: setting.is_sensitive,
        });
        settings.collect()
    }

    fn settings_of_broker(&self, name: &str) -> Result<Vec<DescribedSetting>, Refusal> {
        let own = &self.settings;
        if !name.is_empty() && name != own.broker.to_string() {
            let why = format!(
                "this is broker {}; a broker describes only its own configs",
                own.broker
            );
            return Err((ErrorCode::INVALID_REQUEST, why));
        }
        let listener = format!("PLAINTEXT://{}:{}", own.host, own.port);
        let replicas = REPLICAS.min(own.brokers);
        let settings = [
            ("advertised.listeners", listener),
            (
                "auto.create.topics.enable",
                own.auto_create_topics.to_string(),
            ),
            ("auto.leader.rebalance.enable", "true".into()),
            ("default.replication.factor", replicas.to_string()),
            ("delete.topic.enable", "true".into()),
            ("fetch.max.bytes", own.max_fetch_bytes.to_string()),
            (
                "group.initial.rebalance.delay.ms",
                own.first_rebalance_delay.to_string(),
            ),
            (
                LEAST_IN_SYNC,
                own.topic.least_in_sync.min(replicas).to_string(),
            ),
            ("node.id", own.broker.to_string()),
            (
                "offsets.retention.minutes",
                (forget::SILENCE / 60_000).to_string(),
            ),
            ("offsets.topic.replication.factor", replicas.to_string()),
            (
                "socket.request.max.bytes",
                own.max_request_bytes.to_string(),
            ),
            ("broker.id", own.broker.to_string()),
            ("broker.rack", own.zone.clone()),
            ("num.partitions", own.partitions.to_string()),
            (
                "offsets.topic.num.partitions",
                offsets::PARTITIONS.to_string(),
            ),
        ];
        let defaults = own.topic.told().into_iter().filter_map(|(name, value)| {
            let (_, of_broker) = BROKER_DEFAULTS.iter().find(|one| one.0 == name)?;
            Some((*of_broker, value))
        });
        let settings = settings.into_iter().chain(defaults);
        let settings = settings.map(|(name, value)| DescribedSetting {
            is_read_only: true,
            source: Source::BROKER,
            ..described(name, value)
        });
        Ok(settings.collect())
    }

    /// Rejects a new `max.message.bytes` that no request could carry. Stored values are not checked: the limit may have been lowered.
    pub(super) fn check_max_message_bytes(&self, new: &[NewSetting]) -> Result<(), Refusal> {
        let max = self.settings.max_request_bytes;
        let named = new.iter().filter(|one| one.name == "max.message.bytes");
        let mut values = named.filter_map(|one| one.value.as_ref()?.parse::<usize>().ok());
        values.find(|bytes| *bytes > max).map_or(Ok(()), |bytes| {
            let why = format!("max.message.bytes={bytes} exceeds the largest request, {max} bytes: raise spec.limits.maxRequestBytes first");
            Err((ErrorCode::INVALID_CONFIG, why))
        })
    }

    fn alterable(&self, kind: i8, name: &str) -> Result<&Topic, Refusal> {
        match kind {
            ResourceKind::TOPIC if name == offsets::TOPIC => {
                let why = "the configs of the offsets topic cannot be changed";
                Err((ErrorCode::POLICY_VIOLATION, why.into()))
            }
            ResourceKind::TOPIC => self.seat.state.topics.get(name).ok_or_else(no_topic),
            ResourceKind::BROKER => {
                let why = "broker configs are read-only; edit the CommitLog spec instead";
                Err((ErrorCode::POLICY_VIOLATION, why.into()))
            }
            _ => Err(unknown_kind()),
        }
    }

    /// Builds the command for an incremental change.
    fn alteration(&self, topic: &Topic, changes: Vec<ChangedSetting>) -> Result<Alter, Refusal> {
        let mut settings = Vec::new();
        for ChangedSetting { name, how, value } in changes {
            let value = match how {
                ChangedSetting::SET => value,
                ChangedSetting::DELETE => None,
                _ if LISTS.contains(&name.as_str()) => {
                    let value = value.unwrap_or_default();
                    Some(self.words(topic, &name, how == ChangedSetting::APPEND, &value)?)
                }
                _ => return Err((ErrorCode::INVALID_CONFIG, format!("{name} is not a list config"))),
            };
            settings.push(NewSetting { name, value });
        }
        self.judged(topic, settings, false)
    }

    /// Builds the command that replaces all configs.
    fn replacement(&self, topic: &Topic, settings: Vec<NewSetting>) -> Result<Alter, Refusal> {
        self.judged(topic, settings, true)
    }

    /// Appends items to a list config, or subtracts them.
    fn words(&self, topic: &Topic, name: &str, adds: bool, more: &str) -> Result<String, Refusal> {
        let with = self.settings.topic.with(&topic.settings);
        let with = with.map_err(|why| (ErrorCode::INVALID_CONFIG, why))?;
        let known = with.told().into_iter().find(|(known, _)| *known == name);
        let known = known.map_or_else(String::new, |(_, value)| value);
        let more: Vec<_> = more.split(',').map(str::trim).collect();
        let mut words: Vec<_> = known
            .split(',')
            .filter(|one| !one.is_empty() && !more.contains(one))
            .collect();
        if adds {
            words.extend(more);
        }
        Ok(words.join(","))
    }

    fn judged(
        &self,
        topic: &Topic,
        settings: Vec<NewSetting>,
        replaces: bool,
    ) -> Result<Alter, Refusal> {
        check_lengths(&settings)?;
        self.check_max_message_bytes(&settings)?;
        let mut alter = Alter {
            topic: topic.id,
            settings,
            replaces,
            least_in_sync: 0,
        };
        let all = alter.applied(&topic.settings);
        let with = self.settings.topic.with(&all);
        let with = with.map_err(|why| (ErrorCode::INVALID_CONFIG, why))?;
        let says = |settings: &[NewSetting]| settings.iter().any(|one| one.name == LEAST_IN_SYNC);
        if says(&alter.settings) || replaces && says(&topic.settings) {
            alter.least_in_sync = with.least_in_sync;
        }
        Ok(alter)
    }

    fn alter<R: Serve<Answer = AlterConfigsAnswer> + 'static>(
        &mut self,
        call: &Call,
        wanted: Vec<(i8, String, Result<Alter, Refusal>)>,
        only_validates: bool,
        now: Millis,
    ) {
        let alterations = wanted
            .iter()
            .filter_map(|(_, _, alter)| alter.as_ref().ok());
        let alterations = alterations.filter(|_| !only_validates);
        let alterations = alterations.cloned().map(Command::Alter).collect();
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let mut outcomes = outcomes.into_iter().flatten();
            let resources = wanted.into_iter().map(|(kind, name, alter)| {
                let outcome = match alter {
                    Err((error, why)) => refusal(error, Some(why)),
                    Ok(_) if only_validates => Outcome::default(),
                    Ok(_) => outcomes.next().unwrap_or_else(too_late),
                };
                AlteredResource {
                    error: outcome.error,
                    message: outcome.message,
                    kind,
                    name,
                }
            });
            let answer = AlterConfigsAnswer {
                throttle_ms: 0,
                resources: resources.collect(),
            };
            broker.answer::<R>(&call, &answer);
        };
        self.ask(alterations, now, Box::new(then));
    }
}

fn described(name: &str, value: String) -> DescribedSetting {
    let is_number = value.parse::<i64>().is_ok();
    DescribedSetting {
        name: name.to_owned(),
        value: Some(value),
        value_kind: match name {
            _ if LISTS.contains(&name) => ValueKind::LIST,
            _ if is_number => ValueKind::NUMBER,
            _ => ValueKind::TEXT,
        },
        ..DescribedSetting::default()
    }
}

fn in_words((error, why): Refusal) -> (ErrorCode, Option<String>) {
    (error, Some(why))
}

fn no_topic() -> Refusal {
    let why = "the topic does not exist".into();
    (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why)
}

fn unknown_kind() -> Refusal {
    let why = "only topic and broker resources have configs".into();
    (ErrorCode::INVALID_REQUEST, why)
}
