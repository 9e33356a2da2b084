//! The brokers that are measured, and Kafka's programs, which Maven brings.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_world::Up;
use serde_json::json;

use crate::tool;

/// Kafka's.
pub const VERSION: &str = "4.4.0";
const DEADLINE: Duration = Duration::from_secs(300);
/// Any will do.
const CLUSTER: &str = "cXVvcmF0ZS1iZW5jaC0wMQ";
const OURS: &str = "127.0.78.1";

/// Kafka's programs.
pub struct Kafka {
    libraries: PathBuf,
}

impl Kafka {
    /// Gets them, if they are not there.
    pub fn get() -> Result<Self> {
        let home = std::env::var("HOME").context("HOME is not set")?;
        let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
        let folder = Path::new(&cache).join(format!("quorate/tools/kafka-{VERSION}"));
        let libraries = folder.join("libraries");
        if !libraries.is_dir() {
            std::fs::create_dir_all(&folder)?;
            let dependency = |name: &str| {
                format!(
                    "<dependency><groupId>org.apache.kafka</groupId><artifactId>{name}</artifactId><version>{VERSION}</version></dependency>"
                )
            };
            let project = format!(
                "<project xmlns=\"http://maven.apache.org/POM/4.0.0\"><modelVersion>4.0.0</modelVersion><groupId>dev.quorate</groupId>\
                 <artifactId>peer</artifactId><version>1</version><dependencies>{}{}</dependencies></project>",
                dependency("kafka_2.13"),
                dependency("kafka-tools")
            );
            let file = folder.join("pom.xml");
            std::fs::write(&file, project)?;
            let part = folder.join("part");
            let to = format!("-DoutputDirectory={}", part.display());
            let file = file.to_str().context("a path in UTF-8")?;
            let copy = ["-q", "-B", "-f", file, "dependency:copy-dependencies"];
            tool::run(
                "mvn",
                &[&copy[..], &["-DincludeScope=runtime", &to]].concat(),
            )?;
            std::fs::rename(part, &libraries)?;
        }
        Ok(Self { libraries })
    }

    fn java(&self, class: &str, arguments: &[&str]) -> Command {
        let mut java = Command::new("java");
        java.args(["-Xmx1G", "-cp"]).arg(self.libraries.join("*"));
        java.arg(class).args(arguments);
        java
    }

    /// Runs one of them; what it printed.
    pub fn run(&self, class: &str, arguments: &[&str]) -> Result<String> {
        let ended = self.java(class, arguments).output().context("Java")?;
        let said = String::from_utf8_lossy(&ended.stdout).into_owned();
        let why = String::from_utf8_lossy(&ended.stderr);
        ensure!(ended.status.success(), "{class}: {said}{why}");
        Ok(said)
    }
}

/// A process that ends with this.
struct Broker(Child);

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Brokers that run together.
pub struct Peer {
    /// Where clients find one of them.
    pub address: String,
    /// Their processes.
    pub pids: Vec<i32>,
    /// From the start until a client was answered.
    pub started_in: Duration,
    _brokers: Vec<Broker>,
    _up: Option<Up>,
}

impl Peer {
    /// So many of ours.
    pub fn ours(release: &Path, folder: &Path, brokers: usize) -> Result<Self> {
        if brokers > 1 {
            return Self::several(release, folder, brokers);
        }
        let data = folder.join("ours");
        std::fs::create_dir_all(&data)?;
        let mut broker = Command::new(release.join("quorate-commit-log"));
        broker.args(["--cluster", "bench", "--name", "bench-0"]);
        broker.args(["--bind-address", OURS, "--partitions-per-broker", "1100"]);
        broker.arg("--data-dir").arg(data);
        Self::start(vec![(format!("{OURS}:9092"), broker)])
    }

    fn several(release: &Path, folder: &Path, brokers: usize) -> Result<Self> {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
            "metadata": { "name": "bench", "namespace": "default" }, "spec": { "brokers": brokers },
        });
        let file = folder.join("resource.yaml");
        std::fs::write(&file, resource.to_string())?;
        let (file, begun) = (file.to_str().context("a path in UTF-8")?, Instant::now());
        let up = Up::start(&release.join("quorate"), &folder.join("s"), &["-f", file])?;
        up.wait_ready("commitlogs", "bench", DEADLINE)?;
        let members = up.members()?;
        Ok(Self {
            address: format!("{}:9092", members.first().context("a broker")?.address),
            pids: members.iter().map(|member| member.pid).collect(),
            started_in: begun.elapsed(),
            _brokers: Vec::new(),
            _up: Some(up),
        })
    }

    /// So many of Kafka's, with the heap that its script gives them.
    pub fn kafka(kafka: &Kafka, folder: &Path, brokers: usize) -> Result<Self> {
        let host = |number: usize| format!("127.0.78.{}", 10 + number);
        let voters = (0..brokers).map(|number| format!("{number}@{}:9093", host(number)));
        let voters = voters.collect::<Vec<_>>().join(",");
        let mut commands = Vec::new();
        for number in 0..brokers {
            let host = host(number);
            let settings = format!(
                "process.roles=broker,controller\nnode.id={number}\ncontroller.quorum.voters={voters}\n\
                 listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093\nadvertised.listeners=PLAINTEXT://{host}:9092\n\
                 controller.listener.names=CONTROLLER\nlog.dirs={}\noffsets.topic.replication.factor=1\n\
                 transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n",
                folder.join(&host).display()
            );
            let file = folder.join(format!("{host}.properties"));
            std::fs::write(&file, settings)?;
            let file = file.to_str().context("a path in UTF-8")?;
            kafka.run(
                "kafka.tools.StorageTool",
                &["format", "-t", CLUSTER, "-c", file],
            )?;
            commands.push((format!("{host}:9092"), kafka.java("kafka.Kafka", &[file])));
        }
        Self::start(commands)
    }

    fn start(commands: Vec<(String, Command)>) -> Result<Self> {
        let (begun, mut brokers, mut addresses) = (Instant::now(), Vec::new(), Vec::new());
        for (address, mut command) in commands {
            command.stdin(Stdio::null()).stdout(Stdio::null());
            let process = command.stderr(Stdio::null()).spawn();
            brokers.push(Broker(process.with_context(|| format!("{command:?}"))?));
            addresses.push(address);
        }
        for address in &addresses {
            while greet(address).is_err() {
                ensure!(begun.elapsed() < DEADLINE, "{address} does not serve");
                std::thread::sleep(Duration::from_millis(10));
            }
        }
        Ok(Self {
            address: addresses.pop().context("a broker")?,
            pids: brokers.iter().map(|one| one.0.id().cast_signed()).collect(),
            started_in: begun.elapsed(),
            _brokers: brokers,
            _up: None,
        })
    }
}

/// Asks what is spoken there: a port may be open long before anybody answers.
fn greet(address: &str) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0, 0])?;
    stream.read_exact(&mut [0; 4])
}
