//! An embedded cluster with in-memory brokers and a virtual clock, for scripted tests.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_kafka_client::fake::FakeCluster;
use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::{Job, JobPhase};

use super::Cluster;
use crate::{Config, Effect, Input, Notice, Now, Request, RequestError, Response};

const START_MS: i64 = 1_800_000_000_000;
/// How long a test may wait for a condition, in virtual time.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A [`Cluster`] and its brokers. Nothing runs between calls, and a failure panics.
pub struct TestCluster {
    /// The members.
    pub cluster: Cluster,
    /// The job's default brokers.
    pub kafka: FakeCluster,
    /// The virtual time.
    pub now: Now,
    /// The notices of all members so far.
    pub notices: Vec<Notice>,
    job: Job,
    /// The member and its own ID of each call in flight.
    calls: BTreeMap<u64, (usize, u64)>,
    last_id: u64,
    response: Option<Result<Response, RequestError>>,
}

impl TestCluster {
    /// Creates a cluster with the default settings.
    pub fn new(job: Job, mode: Mode) -> Self {
        Self::with_config(
            job,
            Config {
                mode,
                ..Config::new(String::new(), "test.job".into(), 1)
            },
        )
    }

    /// Creates a cluster.
    pub fn with_config(mut job: Job, config: Config) -> Self {
        // Brokers that a test takes over may still answer another cluster's calls.
        let last_id = config.incarnation << 32;
        let kafka = FakeCluster::new(3);
        job.bootstrap_servers = Some(kafka.bootstrap_servers());
        Self {
            cluster: Cluster::new(config, job.clone()),
            kafka,
            now: Now {
                monotonic: Duration::ZERO,
                unix_ms: START_MS,
            },
            notices: Vec::new(),
            job,
            calls: BTreeMap::new(),
            last_id,
            response: None,
        }
    }

    /// Polls everything once, and advances the clock if nothing is left to do.
    fn step(&mut self, until: Duration) {
        for (member, effect) in self.cluster.poll(self.now).expect("the state is readable") {
            match effect {
                Effect::Kafka(mut call) => {
                    self.last_id += 1;
                    self.calls.insert(
                        self.last_id,
                        (member, std::mem::replace(&mut call.id, self.last_id)),
                    );
                    self.kafka.handle(call, self.now.unix_ms);
                }
                Effect::Response(_, response) => self.response = Some(response),
                Effect::Notice(notice) => self.notices.push(notice),
                _ => panic!("a test cluster has no schema registry, and captures no rows"),
            }
        }
        for mut reply in self.kafka.poll(self.now.unix_ms) {
            if let Some((member, id)) = self.calls.remove(&reply.id) {
                reply.id = id;
                self.cluster.input(member, Input::Kafka(reply));
            }
        }
        let idle = self
            .cluster
            .deadline()
            .min(until)
            .saturating_sub(self.now.monotonic);
        self.now.monotonic += idle;
        self.now.unix_ms += idle.as_millis() as i64;
    }

    /// Runs for this many virtual milliseconds.
    pub fn run_for(&mut self, ms: u64) {
        let until = self.now.monotonic + Duration::from_millis(ms);
        while self.now.monotonic < until {
            self.step(until);
        }
    }

    /// Runs until `condition` holds.
    #[track_caller]
    pub fn run_until(&mut self, condition: impl Fn(&Self) -> bool) {
        let until = self.now.monotonic + TIMEOUT;
        while !condition(self) {
            assert!(
                self.now.monotonic < until,
                "timed out in {:?}",
                self.cluster.status()
            );
            self.step(until);
        }
    }

    /// Sends a request to a member, and waits for the response.
    pub fn request(&mut self, member: usize, request: Request) -> Result<Response, RequestError> {
        self.last_id += 1;
        self.cluster
            .input(member, Input::Request(self.last_id, request));
        self.run_until(|it| it.response.is_some());
        self.response.take().expect("it has arrived")
    }

    /// Reads the available input, takes a checkpoint unless the job has halted, and publishes it.
    pub fn checkpoint(&mut self) {
        self.settle();
        self.run_for(300);
        let member = (0..).find(|member| self.cluster.worker(*member).is_some());
        if let Err(error) = self.request(member.expect("a member runs"), Request::Checkpoint) {
            assert!(self.is_halted(), "{error}: {:?}", self.cluster.status());
        }
        self.run_for(300);
    }

    /// Kills a member, starts it again and waits for the next attempt.
    pub fn restart(&mut self, member: usize) {
        let attempt = self.cluster.status().attempt;
        self.calls.retain(|_, (caller, _)| *caller != member);
        self.cluster.start(member);
        self.run_until(|it| it.cluster.status().attempt > attempt);
        self.settle();
    }

    /// Changes the number of members, and waits until the key groups have moved.
    pub fn scale(&mut self, replicas: u32) {
        self.edit(|job| job.replicas = replicas);
    }

    /// Edits the job, and waits until the edit has taken effect or was refused.
    pub fn edit(&mut self, edit: impl FnOnce(&mut Job)) {
        edit(&mut self.job);
        self.job.generation += 1;
        self.cluster.configure(self.job.clone());
        self.run_for(1);
        self.settle();
    }

    fn is_halted(&self) -> bool {
        matches!(
            self.cluster.status().phase,
            JobPhase::Paused | JobPhase::Stopped
        )
    }

    /// Waits until the job runs on its intended members, or has halted.
    pub fn settle(&mut self) {
        self.run_until(|it| {
            let status = it.cluster.status();
            let is_running = matches!(status.phase, JobPhase::Running | JobPhase::Finished);
            status.generation == it.job.generation
                && (is_running && status.moving_key_groups == 0 || it.is_halted())
        });
    }
}
