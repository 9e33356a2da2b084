//! The brokers' HTTP API. A broker knows the offsets and records of its own replicas only.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::{client_of, login};
use quorate_kind_clients::credentials::Credentials;
use quorate_net_client::http::escape;
use quorate_resource_client::Member;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::page::{Page, status_of};

const KAFKA_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct Topics {
    topics: Vec<TopicSummary>,
}

#[derive(Deserialize)]
pub struct TopicSummary {
    pub name: String,
    pub partitions: usize,
    pub replicas: usize,
    pub lagging: usize,
    pub leaderless: usize,
}

#[derive(Deserialize)]
pub struct Topic {
    pub name: String,
    pub settings: BTreeMap<String, String>,
    /// By index.
    pub partitions: Vec<Partition>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Partition {
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    pub start: Option<i64>,
    pub end: Option<i64>,
}

impl Partition {
    pub fn may_have_records(&self) -> bool {
        self.end.is_none() || self.start != self.end
    }
}

/// Runs blocking calls of the Kafka protocol, for what the HTTP API lacks.
pub async fn with_kafka<T: Send + 'static>(
    page: &Page,
    calls: impl FnOnce(&mut Client) -> Result<T> + Send + 'static,
) -> Result<T> {
    let login = credentials(page)
        .await?
        .and_then(|it| it.user.zip(Some(it.secret)));
    let mut client = client_of(page.access())
        .await?
        .with_login(login)
        .with_timeout(KAFKA_TIMEOUT);
    tokio::task::spawn_blocking(move || calls(&mut client)).await?
}

/// Reads from one broker, or else from the first that responds.
pub async fn get<T: DeserializeOwned>(
    page: &Page,
    broker: Option<&Member>,
    path: &str,
) -> Result<T> {
    let login = page.cached("login", credentials(page)).await?;
    let http = page.http("http").credentials(login.as_ref().as_ref());
    match broker {
        Some(broker) => http.member(broker).json(path).await,
        None => match http.json(path).await {
            Err(error) if status_of(&error).is_none() => {
                Err(error.context("no broker responds; the overview shows their state"))
            }
            result => result,
        },
    }
}

async fn credentials(page: &Page) -> Result<Option<Credentials>> {
    let auth = page.access().auth();
    ensure!(
        auth.is_null() || auth["usersSecretName"].is_string(),
        "this CommitLog accepts only client certificates, and the console logs in as a super user \
         from auth.usersSecretName"
    );
    let login = login(page.access(), None).await?;
    Ok(login.map(|(user, secret)| Credentials {
        user: Some(user),
        secret,
    }))
}

/// The pod of a broker ID, which is its ordinal.
pub async fn broker(page: &Page, id: i32) -> Result<Member> {
    let (members, suffix) = (page.members().await?, format!("-{id}"));
    let member = members.into_iter().find(|it| it.name.ends_with(&suffix));
    member.with_context(|| format!("broker {id} has no pod"))
}

/// Internal topics come last.
pub async fn topics(page: &Page) -> Result<Vec<TopicSummary>> {
    let Topics { mut topics } = get(page, None, "/topics").await?;
    topics.sort_by_key(|topic| topic.name.starts_with('_'));
    Ok(topics)
}

impl Topic {
    pub async fn read(page: &Page, name: &str) -> Result<Self> {
        get(page, None, &format!("/topics/{}", escape(name))).await
    }

    /// Asks the leaders of these partitions for the offsets that are missing. Those of a broker that
    /// is down stay unknown.
    pub async fn complete_offsets(&mut self, page: &Page, indexes: impl Iterator<Item = usize>) {
        let partitions = indexes.filter_map(|index| self.partitions.get(index));
        let missing = partitions.filter(|partition| partition.end.is_none());
        let leaders: BTreeSet<_> = missing.filter_map(|partition| partition.leader).collect();
        let path = format!("/topics/{}", escape(&self.name));
        let copies = leaders
            .into_iter()
            .map(async |leader| get::<Self>(page, Some(&broker(page, leader).await?), &path).await);
        for copy in futures::future::join_all(copies)
            .await
            .into_iter()
            .flatten()
        {
            for (own, other) in self.partitions.iter_mut().zip(copy.partitions) {
                (own.start, own.end) = (own.start.or(other.start), own.end.or(other.end));
            }
        }
    }
}
