//! The `/topics` routes: the topic list, and each partition's leader, replicas, ISR and offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use ::http::Uri;
use axum::Json;
use axum::extract::State;
use quorate_commit_log_core::cluster::{self, Keepers, Topic};
use quorate_commit_log_core::{Broker, Offset};
use quorate_node::http::parameters::Parameters;
use quorate_node::http::problem::Refusal;
use serde::Serialize;

use super::refused::{Refused, nothing};
use super::{Api, Name, name};

#[derive(Serialize)]
pub struct Topics {
    topics: Vec<Line>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Line {
    name: String,
    partitions: usize,
    /// The target replication factor.
    replicas: i32,
    /// The number of under-replicated partitions.
    lagging: usize,
    /// The number of partitions without a leader.
    leaderless: usize,
}

impl Line {
    fn of(name: &str, topic: &Topic) -> Self {
        let count =
            |is_such: fn(&&Keepers) -> bool| topic.partitions.iter().filter(is_such).count();
        Self {
            name: name.to_owned(),
            partitions: topic.partitions.len(),
            replicas: topic.replicas,
            lagging: count(|one| one.in_sync.len() < one.replicas.len()),
            leaderless: count(|one| one.leader == Keepers::NOBODY),
        }
    }
}

/// `GET /topics`
pub async fn all(State(api): State<Arc<Api>>, uri: Uri) -> Result<Json<Topics>, Refused> {
    Parameters::of(&uri, &[])?;
    let state = api.state().await?;
    let topics = state.topics.iter();
    let topics = topics.map(|(name, topic)| Line::of(name, topic));
    Ok(Json(Topics {
        topics: topics.collect(),
    }))
}

#[derive(Serialize)]
pub struct One {
    name: String,
    /// The topic's config overrides.
    settings: BTreeMap<String, String>,
    partitions: Vec<Partition>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Partition {
    partition: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: BTreeSet<i32>,
    /// The log start offset and the end of the committed records, if this broker has a replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end: Option<Offset>,
    /// The URL on the leader, if this broker has no usable replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
}

/// `GET /topics/{topic}`
pub async fn one(State(api): State<Arc<Api>>, uri: Uri, topic: Name) -> Result<Json<One>, Refused> {
    let topic = name(topic, "topic")?;
    Parameters::of(&uri, &[])?;
    let asked = topic.clone();
    let errand = move |broker: &mut Broker| {
        let state = Arc::clone(broker.agreed());
        let partitions = state
            .topics
            .get(&asked)
            .map_or(0, |one| one.partitions.len());
        let seen = (0..partitions as i32).map(|index| broker.seen(&asked, index));
        let seen: Vec<Option<Range<Offset>>> = seen.collect();
        (state, seen)
    };
    let (state, seen) = api.ask(errand).await?;
    let known = state.topics.get(&topic).ok_or_else(|| no_topic(&topic))?;
    let partitions = known.partitions.iter().zip(seen).enumerate();
    let partitions = partitions.map(|(partition, (keepers, seen))| Partition {
        partition,
        leader: Some(keepers.leader).filter(|leader| *leader != Keepers::NOBODY),
        replicas: keepers.replicas.clone(),
        in_sync: keepers.in_sync.clone(),
        start: seen.as_ref().map(|seen| seen.start),
        end: seen.as_ref().map(|seen| seen.end),
        at: match seen {
            Some(_) => None,
            None => api.leader(&state, keepers, uri.path()),
        },
    });
    let settings = known.settings.iter().cloned();
    let settings = settings.filter_map(|setting| Some((setting.name, setting.value?)));
    Ok(Json(One {
        settings: settings.collect(),
        partitions: partitions.collect(),
        name: topic,
    }))
}

impl Api {
    /// The URL of a path on a partition's leader, unless that is this broker.
    pub fn leader(&self, state: &cluster::State, keepers: &Keepers, path: &str) -> Option<String> {
        let other = Some(keepers.leader).filter(|leader| *leader != self.own);
        let member = state.brokers.get(&other?)?;
        Some(self.on(&member.host, path))
    }
}

/// 404.
pub fn no_topic(topic: &str) -> Refusal {
    let detail = format!("There is no topic {topic}. /topics lists all topics.");
    nothing("no-such-topic", "No such topic", detail)
}
