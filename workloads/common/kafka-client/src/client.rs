//! Cluster metadata, and the routing of requests to brokers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Request};

use crate::error::{Error, Result, check};
use crate::reactor::Reactor;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long cached leaders and partition counts are used.
const METADATA_MAX_AGE_MS: i64 = 60_000;

/// A topic and a partition index.
pub type Partition = (String, i32);

/// A client of one cluster. Clones share the metadata. No method retries.
#[derive(Clone)]
pub struct Client {
    reactor: Reactor,
    bootstrap_servers: Arc<str>,
    timeout: Duration,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    brokers: BTreeMap<i32, String>,
    controller: i32,
    /// When each topic was described, and the leaders of its partitions.
    leaders: BTreeMap<String, (i64, Arc<[i32]>)>,
    /// For each address, the value of `demotions` when it last failed or gave stale metadata.
    demoted: BTreeMap<String, u64>,
    demotions: u64,
    last_asked: Option<String>,
}

impl Cache {
    fn demote(&mut self, address: String) {
        self.demotions += 1;
        self.demoted.insert(address, self.demotions);
    }
}

impl Client {
    /// A client with these comma-separated `HOST:PORT` addresses.
    pub fn new(reactor: &Reactor, bootstrap_servers: &str) -> Self {
        Self {
            reactor: reactor.clone(),
            bootstrap_servers: bootstrap_servers.into(),
            timeout: REQUEST_TIMEOUT,
            cache: Arc::default(),
        }
    }

    /// Sets how long a broker may be silent.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// The reactor that carries its calls.
    pub fn reactor(&self) -> &Reactor {
        &self.reactor
    }

    /// A timeout for the broker, which expires before the client's own.
    pub(crate) fn broker_timeout_ms(&self) -> i32 {
        (self.timeout.as_millis() * 2 / 3) as i32
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().expect("no panic under the lock")
    }

    /// The ID and `HOST:PORT` of each broker in the last metadata response.
    pub fn brokers(&self) -> BTreeMap<i32, String> {
        self.cache().brokers.clone()
    }

    /// Forgets the leaders. Another broker is asked next, because a partitioned one stays stale.
    pub fn invalidate(&self) {
        let mut cache = self.cache();
        cache.leaders.clear();
        if let Some(address) = cache.last_asked.take() {
            cache.demote(address);
        }
    }

    /// Sends a request to an address.
    pub async fn request_at<R: Request>(
        &self,
        address: &str,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let call = self.reactor.call(
            &self.bootstrap_servers,
            address,
            self.timeout,
            version,
            request,
        );
        call.await
            .inspect_err(|_| self.cache().demote(address.into()))
    }

    /// Sends a request to a broker of the last metadata response.
    pub async fn request<R: Request>(
        &self,
        broker: i32,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let address = self.cache().brokers.get(&broker).cloned();
        let address = address.ok_or_else(|| match broker {
            ..0 => Error::Unavailable("a partition has no leader".into()),
            _ => Error::Unavailable(format!("broker {broker} is unavailable")),
        })?;
        self.request_at(&address, version, request).await
    }

    /// Sends a request to the first broker that responds.
    pub async fn request_any<R: Request>(&self, version: i16, request: &R) -> Result<R::Response> {
        let mut failure = Error::Unavailable("no broker address is known".into());
        for address in self.addresses() {
            match self.request_at(&address, version, request).await {
                Ok(response) => {
                    self.cache().last_asked = Some(address);
                    return Ok(response);
                }
                Err(error) if failure.is_retriable() => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    /// Every known address, with the most recently failed ones last.
    fn addresses(&self) -> Vec<String> {
        let mut cache = self.cache();
        let mut addresses = Vec::<String>::new();
        let seeds = self.bootstrap_servers.split(',').map(str::trim);
        for address in seeds.chain(cache.brokers.values().map(String::as_str)) {
            if !address.is_empty() && addresses.iter().all(|known| known != address) {
                addresses.push(address.into());
            }
        }
        cache
            .demoted
            .retain(|address, _| addresses.contains(address));
        addresses.sort_by_key(|address| cache.demoted.get(address).copied());
        addresses
    }

    /// Describes these topics, or all, with their partitions in order.
    pub async fn topics(
        &self,
        names: Option<&[String]>,
        creates: bool,
    ) -> Result<Vec<MetadataTopic>> {
        let named = |name: &String| MetadataRequestTopic::named(name);
        let request = MetadataRequest {
            topics: names.map(|names| names.iter().map(named).collect()),
            allow_auto_topic_creation: creates,
            ..MetadataRequest::default()
        };
        let mut response = self.request_any(10, &request).await?;
        // A broker that has just started knows neither brokers nor topics.
        if response.brokers.is_empty() {
            return Err(Error::Unavailable("no broker is available".into()));
        }
        let mut cache = self.cache();
        let brokers = response.brokers.iter();
        cache.brokers = brokers
            .map(|it| (it.id, format!("{}:{}", it.host, it.port)))
            .collect();
        cache.controller = response.controller;
        for topic in &mut response.topics {
            check(topic.error, "topic", &topic.name)?;
            topic.partitions.sort_by_key(|partition| partition.index);
        }
        Ok(response.topics)
    }

    /// Describes one topic, which has at least one partition.
    pub async fn topic(&self, name: &str, creates: bool) -> Result<MetadataTopic> {
        let topic = self.topics(Some(&[name.into()]), creates).await?.pop();
        let topic = topic.filter(|topic| !topic.partitions.is_empty());
        topic.ok_or_else(|| Error::Unavailable(format!("topic {name} has no partitions")))
    }

    /// The leader of each partition, from the cache if possible.
    pub async fn leaders(&self, topic: &str, creates: bool) -> Result<Arc<[i32]>> {
        let now = self.reactor.now();
        if let Some((since, leaders)) = self.cache().leaders.get(topic)
            && (now - since).abs() < METADATA_MAX_AGE_MS
        {
            return Ok(Arc::clone(leaders));
        }
        let partitions = self.topic(topic, creates).await?.partitions;
        let leaders: Arc<[i32]> = partitions.iter().map(|it| it.leader).collect();
        self.cache()
            .leaders
            .insert(topic.into(), (now, Arc::clone(&leaders)));
        Ok(leaders)
    }

    /// The leader of a partition, or -1.
    pub async fn leader(&self, topic: &str, index: i32) -> Result<i32> {
        let leaders = self.leaders(topic, false).await?;
        Ok(leaders.get(index as usize).copied().unwrap_or(-1))
    }

    /// The address of the coordinator of a group or a transactional ID.
    pub async fn coordinator(&self, kind: i8, key: &str) -> Result<String> {
        let request = FindCoordinatorRequest {
            key: key.into(),
            kind,
            keys: Vec::new(),
        };
        let found = self.request_any(3, &request).await?;
        check(found.error, "the coordinator of", key)?;
        Ok(format!("{}:{}", found.host, found.port))
    }

    /// Creates a topic unless it exists. Its metadata may take a moment to appear.
    pub async fn create_topic(&self, topic: NewTopic) -> Result<()> {
        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: self.broker_timeout_ms(),
            validate_only: false,
        };
        let mut created = self.request_any(5, &request).await?.topics;
        // Brokers that use ZooKeeper do not forward the request.
        if created
            .iter()
            .any(|it| it.error == ErrorCode::NOT_CONTROLLER)
        {
            self.topics(Some(&[]), false).await?;
            let controller = self.cache().controller;
            created = self.request(controller, 5, &request).await?.topics;
        }
        created.retain(|it| it.error != ErrorCode::TOPIC_ALREADY_EXISTS);
        created
            .iter()
            .try_for_each(|it| check(it.error, "cannot create topic", &it.name))
    }

    /// The effective value of one config of a topic.
    pub async fn topic_config(&self, topic: &str, name: &str) -> Result<Option<String>> {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                kind: ResourceKind::TOPIC,
                name: topic.into(),
                settings: Some(vec![name.into()]),
            }],
            ..DescribeConfigsRequest::default()
        };
        let Some(described) = self.request_any(3, &request).await?.resources.pop() else {
            return Ok(None);
        };
        check(described.error, "the configs of topic", topic)?;
        let found = described.settings.into_iter().find(|it| it.name == name);
        Ok(found.and_then(|it| it.value))
    }
}

/// Groups items by topic, as requests list them. The order within a topic is kept.
pub(crate) fn by_topic<'a, T>(
    items: impl Iterator<Item = (&'a str, T)>,
) -> impl Iterator<Item = (String, Vec<T>)> {
    let mut topics = BTreeMap::<_, Vec<T>>::new();
    for (topic, item) in items {
        topics.entry(topic).or_default().push(item);
    }
    topics
        .into_iter()
        .map(|(topic, items)| (topic.into(), items))
}
