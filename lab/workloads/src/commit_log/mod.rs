//! The `log` and `queue` workloads, on CommitLog and on other brokers of the Kafka protocol.

mod brokers;
mod log;
mod queue;
mod rskafka_partition;
pub(crate) mod session;
pub(crate) mod topic;

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use async_trait::async_trait;
use quorate_check::Checker;
use quorate_lab_plan::{WorkloadName, Writes};
use tokio::sync::Mutex;

use self::log::LogClient;
use self::queue::QueueClient;
use self::session::Session;
use self::topic::{Producer, Topic};
use crate::config::{Config, unique_prefix};
use crate::driver::{Driver, Worker};
use crate::endpoints::Endpoints;
use crate::options::allow_only;
use crate::process::Process;
use crate::system::System;

const DEFAULT_PARTITIONS: u64 = 3;

pub(crate) const SYSTEM: System = System {
    name: "CommitLog",
    driver: |config| match config.workload.writes {
        None | Some(Writes::All) => driver(config, Producer::Idempotent),
        Some(Writes::One) => driver(config, Producer::LeaderOnly),
        Some(other) => bail!("writes: CommitLog has `one` and `all`, not `{other}`"),
    },
    checkers,
};

pub(crate) const KAFKA: System = System {
    name: "kafka",
    driver: |config| match config.workload.writes {
        None | Some(Writes::All) => driver(config, Producer::Rskafka),
        Some(other) => bail!("writes: the Kafka client has only `all`, not `{other}`"),
    },
    checkers,
};

fn checkers(config: &Config) -> Vec<Checker> {
    match config.workload.name {
        WorkloadName::Queue => vec![Checker::Queue],
        _ => vec![Checker::Log],
    }
}

enum Consumers {
    /// The log: this many clients, each in its own group.
    Independent(usize),
    /// The queue: one group, with a lock for each partition.
    Competing(Arc<[Mutex<()>]>),
}

struct TopicDriver {
    topic: Arc<Topic>,
    consumers: Consumers,
}

fn driver(config: &Config, producer: Producer) -> Result<Box<dyn Driver>> {
    let name = config.workload.name;
    ensure!(
        matches!(name, WorkloadName::Log | WorkloadName::Queue),
        "{} has `log` and `queue`, not `{name}`",
        config.system
    );
    allow_only(config, &["keys", "writes"])?;
    let partitions = config
        .workload
        .keys
        .unwrap_or(DEFAULT_PARTITIONS)
        .try_into()?;
    let consumers = match name {
        WorkloadName::Queue => {
            Consumers::Competing((0..partitions).map(|_| Mutex::new(())).collect())
        }
        _ => Consumers::Independent(config.concurrency),
    };
    let topic = Arc::new(Topic {
        name: unique_prefix(),
        partitions,
        producer,
        timeout: config.workload.timeout,
        last_record: 0.into(),
    });
    Ok(Box::new(TopicDriver { topic, consumers }))
}

#[async_trait]
impl Driver for TopicDriver {
    async fn setup(&self, process: &mut Process) -> Result<()> {
        Session::new(&self.topic)
            .create_topic(&process.endpoints())
            .await
    }

    fn worker(&self, index: usize) -> Box<dyn Worker> {
        match &self.consumers {
            Consumers::Independent(_) => Box::new(LogClient::new(&self.topic, index)),
            Consumers::Competing(assignments) => Box::new(QueueClient {
                session: Session::new(&self.topic),
                assignments: assignments.clone(),
            }),
        }
    }

    async fn finish(&self, process: &mut Process) -> Result<()> {
        match self.consumers {
            Consumers::Independent(clients) => log::finish(&self.topic, clients, process).await,
            Consumers::Competing(_) => queue::finish(&self.topic, process).await,
        }
    }

    /// The leader of partition 0.
    async fn leader(&self, endpoints: &Endpoints) -> Result<Option<String>> {
        let address = Session::new(&self.topic).leader(endpoints, 0).await?;
        Ok(Some(endpoints.name_of(&address).to_owned()))
    }
}
