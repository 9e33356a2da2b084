//! Apache Kafka for tests, fetched with Maven: its command-line tools, and real brokers for comparison.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::maven::{maven_libraries, run_command};

const DEADLINE: Duration = Duration::from_secs(300);
/// An arbitrary cluster id.
const CLUSTER: &str = "cXVvcmF0ZS1iZW5jaC0wMQ";

/// A local copy of Apache Kafka.
#[derive(Debug)]
pub struct Kafka {
    /// The directory of its jars.
    pub libraries: PathBuf,
}

impl Kafka {
    pub const VERSION: &str = "4.4.0";

    /// Downloads Kafka unless it is cached.
    ///
    /// # Errors
    /// Maven is missing, or the download fails.
    pub fn get() -> Result<Self> {
        let libraries = maven_libraries(
            "kafka",
            "org.apache.kafka",
            &["kafka_2.13", "kafka-tools"],
            Self::VERSION,
        )?;
        Ok(Self { libraries })
    }

    fn java(&self, class: &str, arguments: &[&str]) -> Command {
        let mut java = Command::new("java");
        // The benchmark subtracts the time of the compiler threads, so they must not exit.
        java.arg("-XX:-UseDynamicNumberOfCompilerThreads");
        java.args(["-Xmx1G", "-cp"]).arg(self.libraries.join("*"));
        java.arg(class).args(arguments);
        java
    }

    /// Runs a Java main class and returns its stdout.
    ///
    /// # Errors
    /// It cannot start, or exits with an error.
    pub fn run(&self, class: &str, arguments: &[&str]) -> Result<String> {
        run_command(class, self.java(class, arguments))
    }

    /// Starts Kafka brokers with the heap size of Kafka's start script and CommitLog's default partition count.
    ///
    /// # Errors
    /// They do not start serving.
    pub fn start(&self, folder: &Path, brokers: usize) -> Result<Brokers> {
        self.start_with(folder, brokers, "", &[])
    }

    /// Like [`Self::start`], with properties that override the defaults, and further arguments for
    /// formatting the storage. `{host}` in the properties stands for the broker's address.
    ///
    /// # Errors
    /// They do not start serving.
    pub fn start_with(
        &self,
        folder: &Path,
        brokers: usize,
        properties: &str,
        format: &[&str],
    ) -> Result<Brokers> {
        let host = Self::host;
        let voters = (0..brokers).map(|number| format!("{number}@{}:9093", host(number)));
        let voters = voters.collect::<Vec<_>>().join(",");
        let mut commands = Vec::new();
        for number in 0..brokers {
            let host = host(number);
            let settings = format!(
                "process.roles=broker,controller\nnode.id={number}\ncontroller.quorum.voters={voters}\n\
                 listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093\nadvertised.listeners=PLAINTEXT://{host}:9092\n\
                 controller.listener.names=CONTROLLER\nlog.dirs={}\nnum.partitions=4\noffsets.topic.replication.factor=1\n\
                 transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
                 share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n",
                folder.join(&host).display()
            );
            let file = folder.join(format!("{host}.properties"));
            std::fs::write(&file, settings + &properties.replace("{host}", &host))?;
            commands.push((format!("{host}:9092"), self.format(&file, format)?));
        }
        Brokers::start(commands)
    }

    /// The address of the broker with this number.
    pub fn host(number: usize) -> String {
        format!("127.0.78.{}", 10 + number)
    }

    /// Kills a broker, and starts it again on an empty disk.
    ///
    /// # Errors
    /// It does not start serving.
    pub fn replace(&self, folder: &Path, brokers: &mut Brokers, number: usize) -> Result<()> {
        let host = Self::host(number);
        brokers.processes[number].kill()?;
        brokers.processes[number].wait()?;
        std::fs::remove_dir_all(folder.join(&host))?;
        let command = self.format(&folder.join(format!("{host}.properties")), &[])?;
        let mut new = Brokers::start(vec![(format!("{host}:9092"), command)])?;
        std::mem::swap(&mut brokers.processes[number], &mut new.processes[0]);
        Ok(())
    }

    /// Formats the storage that a properties file names, and returns the command that starts its broker.
    fn format(&self, properties: &Path, arguments: &[&str]) -> Result<Command> {
        let file = properties.to_str().context("the path is not UTF-8")?;
        self.run(
            "kafka.tools.StorageTool",
            &[&["format", "-t", CLUSTER, "-c", file], arguments].concat(),
        )?;
        Ok(self.java("kafka.Kafka", &[file]))
    }
}

/// Running Kafka-protocol broker processes, killed on drop.
#[derive(Debug, Default)]
pub struct Brokers {
    /// A bootstrap address.
    pub address: String,
    /// The time from launch until every broker had responded.
    pub started_in: Duration,
    processes: Vec<Child>,
}

impl Brokers {
    /// Starts these commands, each of which listens at its address.
    ///
    /// # Errors
    /// They do not start serving.
    pub fn start(commands: Vec<(String, Command)>) -> Result<Self> {
        let (started, mut brokers, mut addresses) = (Instant::now(), Self::default(), Vec::new());
        for (address, mut command) in commands {
            command.stdin(Stdio::null()).stdout(Stdio::null());
            let process = command.stderr(Stdio::null()).spawn();
            let process = process.with_context(|| format!("{command:?}"))?;
            brokers.processes.push(process);
            addresses.push(address);
        }
        for address in addresses {
            while probe(&address).is_err() {
                ensure!(
                    started.elapsed() < DEADLINE,
                    "{address} is not serving requests"
                );
                std::thread::sleep(Duration::from_millis(10));
            }
            brokers.address = address;
        }
        brokers.started_in = started.elapsed();
        Ok(brokers)
    }

    /// The process ids.
    pub fn pids(&self) -> Vec<i32> {
        let processes = self.processes.iter();
        processes.map(|one| one.id().cast_signed()).collect()
    }
}

impl Drop for Brokers {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Sends ApiVersions, because a port may be open long before the broker responds.
fn probe(address: &str) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0, 0])?;
    stream.read_exact(&mut [0; 4])
}
