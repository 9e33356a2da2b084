//! Three Cassandra nodes that fsync before they acknowledge, and their client.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use quorate_testkit::maven_libraries;
use serde_json::json;
use tokio::task::JoinSet;

use super::DEADLINE;
use super::cql::{CqlConnection, CqlResult, ONE, QUORUM, SERIAL};
use super::workload::{Level, Records, Session};
use crate::process::Process;

pub const VERSION: &str = "5.0.6";
const HOSTS: [&str; 3] = ["127.0.83.1", "127.0.83.2", "127.0.83.3"];
const OPENED_PACKAGES: [&str; 10] = [
    "java.io",
    "java.nio",
    "java.lang",
    "java.lang.reflect",
    "java.util",
    "java.util.concurrent",
    "java.util.concurrent.atomic",
    "sun.nio.ch",
    "jdk.internal.misc",
    "jdk.internal.ref",
];
const SCHEMA: [&str; 2] = [
    "CREATE KEYSPACE IF NOT EXISTS ycsb WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE IF NOT EXISTS ycsb.records (k text PRIMARY KEY, v blob, version bigint)",
];
/// Without a configuration, Logback would spend CPU on debug messages.
const LOGBACK: &str = r#"<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%msg%n</pattern></encoder>
  </appender>
  <root level="ERROR"><appender-ref ref="out"/></root>
</configuration>"#;
const LOADERS: usize = 48;

pub struct Cassandra(Vec<Process>);

impl Cassandra {
    /// Starts the nodes and loads the records.
    pub async fn start(folder: &Path, records: &Arc<Records>) -> Result<Self> {
        let libraries = maven_libraries(
            "cassandra",
            "org.apache.cassandra",
            &["cassandra-all"],
            VERSION,
        )?;
        let nodes = (0..HOSTS.len()).map(|number| start_node(&libraries, folder, number));
        let cassandra = Self(nodes.collect::<Result<_>>()?);
        let mut connection = CqlConnection::open(&address(HOSTS[0])).await?;
        for statement in SCHEMA {
            let id = connection.prepare(statement).await?;
            ensure!(
                connection.execute(&id, ONE, &[]).await? != CqlResult::Failed,
                "{statement} failed"
            );
        }
        // The other nodes learn the schema in the background.
        let started = Instant::now();
        while let Err(error) = cassandra.sessions(Level::One, HOSTS.len()).await {
            ensure!(started.elapsed() < DEADLINE, error);
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        let mut loaders = JoinSet::new();
        for (first, mut session) in (0..).zip(cassandra.sessions(Level::Quorum, LOADERS).await?) {
            let (records, mut rng) = (records.clone(), fastrand::Rng::with_seed(first));
            loaders.spawn(async move {
                for key in (first..records.count()).step_by(LOADERS).map(Records::key) {
                    let started = Instant::now();
                    while !session.put(&key, records.value(&mut rng)).await? {
                        ensure!(started.elapsed() < DEADLINE, "Cassandra accepts no writes");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                }
                anyhow::Ok(())
            });
        }
        loaders
            .join_all()
            .await
            .into_iter()
            .collect::<Result<()>>()?;
        Ok(cassandra)
    }

    pub fn pids(&self) -> Result<Vec<i32>> {
        self.0.iter().map(Process::pid).collect()
    }

    /// Opens sessions that are spread over the nodes.
    pub async fn sessions(&self, level: Level, count: usize) -> Result<Vec<CqlSession>> {
        let (read, write, condition) = match level {
            Level::One => (ONE, ONE, ""),
            Level::Quorum => (QUORUM, QUORUM, ""),
            Level::Strong => (SERIAL, QUORUM, "IF EXISTS"),
        };
        let mut sessions = Vec::new();
        for host in HOSTS.iter().cycle().take(count) {
            let mut connection = CqlConnection::open(&address(host)).await?;
            let select = connection
                .prepare("SELECT v FROM ycsb.records WHERE k = ?")
                .await?;
            let update = format!("UPDATE ycsb.records SET v = ? WHERE k = ? {condition}");
            let update = connection.prepare(&update).await?;
            let create = "INSERT INTO ycsb.records (v, version, k) VALUES (?, ?, ?) IF NOT EXISTS";
            let create = connection.prepare(create).await?;
            let swap = "UPDATE ycsb.records SET v = ?, version = ? WHERE k = ? IF version = ?";
            let swap = connection.prepare(swap).await?;
            sessions.push(CqlSession {
                connection,
                read,
                write,
                select,
                update,
                create,
                swap,
            });
        }
        Ok(sessions)
    }
}

fn address(host: &str) -> String {
    format!("{host}:9042")
}

fn start_node(libraries: &Path, folder: &Path, number: usize) -> Result<Process> {
    let host = HOSTS[number];
    let folder = folder.join(host);
    std::fs::create_dir_all(&folder)?;
    let settings = json!({
        "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
        "endpoint_snitch": "SimpleSnitch",
        "commitlog_sync": "batch",
        "paxos_variant": "v2",
        "auto_bootstrap": false,
        "num_tokens": 1,
        "initial_token": ((number as i64 - 1) * (i64::MAX / 3 * 2)).to_string(),
        "listen_address": host,
        "rpc_address": host,
        "seed_provider": [{
            "class_name": "org.apache.cassandra.locator.SimpleSeedProvider",
            "parameters": [{ "seeds": HOSTS[0] }],
        }],
    });
    std::fs::write(folder.join("cassandra.yaml"), format!("{settings:#}"))?;
    std::fs::write(folder.join("logback.xml"), LOGBACK)?;
    let agent = libraries
        .read_dir()?
        .flatten()
        .find(|jar| jar.file_name().to_string_lossy().starts_with("jamm"));
    let mut java = Command::new("java");
    let log = std::fs::File::create(folder.join("log"))?;
    java.current_dir(&folder)
        .stdout(log.try_clone()?)
        .stderr(log);
    java.args(
        OPENED_PACKAGES.map(|package| format!("--add-opens=java.base/{package}=ALL-UNNAMED")),
    );
    java.arg(format!(
        "-javaagent:{}",
        agent.context("Cassandra lacks jamm")?.path().display()
    ));
    java.arg(format!(
        "-Dcassandra.config=file://{}/cassandra.yaml",
        folder.display()
    ));
    java.args([
        "-Xmx2G",
        "-XX:+ExitOnOutOfMemoryError",
        "-XX:-UseDynamicNumberOfCompilerThreads",
        "-Dlogback.configurationFile=logback.xml",
        "-Dcassandra.storagedir=data",
        "-Dcassandra-foreground=yes",
        "-Dcassandra.skip_wait_for_gossip_to_settle=0",
    ]);
    java.arg("-cp").arg(libraries.join("*"));
    java.arg("org.apache.cassandra.service.CassandraDaemon");
    Process::start_within(&mut java, &address(host), DEADLINE)
        .or_else(|error| Err(error.context(std::fs::read_to_string(folder.join("log"))?)))
}

/// A connection with its consistency levels and prepared statements.
pub struct CqlSession {
    connection: CqlConnection,
    read: u16,
    write: u16,
    select: Bytes,
    update: Bytes,
    create: Bytes,
    swap: Bytes,
}

impl Session for CqlSession {
    async fn get(&mut self, key: &str) -> Result<bool> {
        let result = self
            .connection
            .execute(&self.select, self.read, &[key.as_bytes()])
            .await?;
        Ok(matches!(result, CqlResult::Cell(_)))
    }

    async fn put(&mut self, key: &str, value: Bytes) -> Result<bool> {
        self.connection
            .execute(&self.update, self.write, &[&value, key.as_bytes()])
            .await
            .map(is_applied)
    }

    async fn put_if(&mut self, key: &str, value: Bytes, version: &mut u64) -> Result<bool> {
        let (statement, count) = if *version == 0 {
            (&self.create, 3)
        } else {
            (&self.swap, 4)
        };
        let values: [&[u8]; 4] = [
            &value,
            &(*version + 1).to_be_bytes(),
            key.as_bytes(),
            &version.to_be_bytes(),
        ];
        *version += 1;
        self.connection
            .execute(statement, self.write, &values[..count])
            .await
            .map(is_applied)
    }
}

/// A conditional write returns the column `[applied]`, and a plain write returns nothing.
fn is_applied(result: CqlResult) -> bool {
    match result {
        CqlResult::Failed => false,
        CqlResult::NoRows => true,
        CqlResult::Cell(applied) => applied == [1],
    }
}
