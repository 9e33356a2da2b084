//! One JVM that runs Flink jobs in turn, so that later ones find its code compiled.

use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_testkit::maven_libraries;

use super::cluster::{CHECKPOINT_INTERVAL_MS, Cluster, POLL_INTERVAL};
use crate::usage;

pub const VERSION: &str = "2.3.0";
const GROUP: &str = "org.apache.flink";
const ARTIFACTS: [&str; 8] = [
    "flink-clients",
    "flink-table-api-java-bridge",
    "flink-table-planner-loader",
    "flink-table-runtime",
    "flink-json",
    "flink-connector-base",
    "flink-connector-files",
    "flink-statebackend-rocksdb",
];
const SETTINGS: [&str; 7] = [
    "parallelism.default=1",
    "pipeline.object-reuse=true",
    "execution.checkpointing.incremental=true",
    "restart-strategy.type=none",
    "rest.bind-address=127.0.0.1",
    "jobmanager.bind-host=127.0.0.1",
    "taskmanager.bind-host=127.0.0.1",
];

pub struct Flink {
    child: Child,
    finished: Receiver<()>,
    log: PathBuf,
}

impl Flink {
    pub fn start(cluster: &Cluster, state_backend: &str) -> Result<Self> {
        let libraries = [
            maven_libraries("flink-runtime", GROUP, &ARTIFACTS, VERSION)?,
            maven_libraries(
                "flink-kafka",
                GROUP,
                &["flink-sql-connector-kafka"],
                "5.1.0-2.3",
            )?,
        ];
        let (folder, log) = (cluster.folder.display(), cluster.folder.join("flink.log"));
        std::fs::write(
            cluster.folder.join("RunScripts.java"),
            include_str!("RunScripts.java"),
        )?;
        let mut java = Command::new("java");
        java.arg("-cp").arg(std::env::join_paths(
            libraries.map(|folder| folder.join("*")),
        )?);
        java.args([
            "-Xmx1g",
            "-XX:+ExitOnOutOfMemoryError",
            "-XX:-UseDynamicNumberOfCompilerThreads",
        ])
        .args([
            format!("-Djava.io.tmpdir={folder}"),
            format!("{folder}/RunScripts.java"),
            format!("state.backend.type={state_backend}"),
            format!("execution.checkpointing.dir=file://{folder}/flink"),
            format!("execution.checkpointing.interval={CHECKPOINT_INTERVAL_MS}ms"),
        ]);
        java.args(SETTINGS)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(&log)?);
        let mut child = java.spawn().context("cannot run java")?;
        let lines = BufReader::new(child.stdout.take().expect("piped"))
            .lines()
            .map_while(Result::ok);
        let (sender, finished) = channel();
        std::thread::spawn(move || {
            lines
                .filter(|line| line == "finished")
                .try_for_each(|_| sender.send(()))
        });
        Ok(Self {
            child,
            finished,
            log,
        })
    }

    pub fn pid(&self) -> i32 {
        self.child.id() as i32
    }

    /// The CPU time so far, without the JIT compiler's, which a long job stops spending.
    pub fn cpu(&self) -> Result<Duration> {
        usage::cpu_without_jit(&[self.pid()])
    }

    pub fn submit(&mut self, script: &str) -> Result<()> {
        Ok(writeln!(
            self.child.stdin.as_mut().expect("piped"),
            "{}",
            script.replace('\n', " ")
        )?)
    }

    /// Waits one poll interval for the end of the job.
    pub fn has_finished(&self) -> Result<bool> {
        match self.finished.recv_timeout(POLL_INTERVAL) {
            Err(RecvTimeoutError::Disconnected) => {
                bail!("Flink failed:\n{}", std::fs::read_to_string(&self.log)?)
            }
            outcome => Ok(outcome.is_ok()),
        }
    }
}

impl Drop for Flink {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
