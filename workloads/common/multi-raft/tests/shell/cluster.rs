//! A Raft test cluster whose members all run in the test's process.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_multi_raft::{Disks, GroupsStatus, Handle, Options, Running, start};
use quorate_multi_raft_core::{
    Config, GroupId, Outcome, Refused, Reply, Request, StateMachine, Txn, Write, machine_prefix,
    open_identity, read_state, undecodable,
};
use quorate_raft::{Change, MemberAddress, MemberId};
use quorate_server_base::metrics::Registry;
use quorate_server_base::resolve::Resolver;
use quorate_store::{Disk, MapStore, RealFs, StateError, StateStore};
use quorate_wire::GroupStatus;
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::disk::{CountingFs, DiskControls};

/// Long enough for a heavily loaded machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
pub const GROUP: GroupId = 1;

/// A test state machine: `KEY=VALUE` sets a key and returns its previous value.
#[derive(Clone, Copy, Debug, Default)]
pub struct Map {
    /// Stands for an older version, which cannot decode commands that start with `new`.
    pub is_old: bool,
}

impl StateMachine for Map {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        _index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        self.required_level(&command)?;
        let Some(at) = command.iter().position(|byte| *byte == b'=') else {
            return Ok(Bytes::from_static(b"?"));
        };
        let (key, value) = (&command[..at], &command[at + 1..]);
        let before = txn.get(key)?.unwrap_or_default();
        txn.put(key, Bytes::copy_from_slice(value));
        Ok(before)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        if self.is_old && command.starts_with(b"new") {
            return Err(undecodable("the command", "unknown variant"));
        }
        Ok(if command.starts_with(b"gated") { 2 } else { 0 })
    }

    fn min_level(&self) -> u32 {
        quorate_multi_raft_core::FIRST_LEVEL
    }

    fn needs_space(&self, _: &Bytes) -> bool {
        true
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}

pub struct Cluster {
    pub name: String,
    pub dir: TempDir,
    pub members: Vec<Member>,
    tune: fn(&mut Options),
}

/// A member's disk and address; `live` while it runs.
pub struct Member {
    pub at: SocketAddr,
    pub member_address: MemberAddress,
    /// The member name that its identity file records.
    pub owner: String,
    pub dir: PathBuf,
    pub store: MapStore,
    /// Used from the next start on.
    pub machine: Map,
    pub live: Option<Live>,
}

pub struct Live {
    pub id: MemberId,
    pub handle: Handle,
    pub running: Running,
    pub registry: Registry,
    pub gauges: Arc<DiskControls>,
    pub free_space: tokio::sync::watch::Sender<quorate_multi_raft::space::FreeSpace>,
}

impl Cluster {
    /// Starts `size` members with empty disks.
    pub async fn start(size: usize, tune: fn(&mut Options)) -> Self {
        static NET: AtomicU8 = AtomicU8::new(1);
        let net = NET.fetch_add(1, Ordering::Relaxed);
        let (process_high, process_low) =
            ((std::process::id() >> 8) as u8, std::process::id() as u8);
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Self {
            name: format!("uid-{net}"),
            dir,
            members: Vec::new(),
            tune,
        };
        for ordinal in 0..size {
            let ip = Ipv4Addr::new(
                127,
                process_high | 1,
                process_low,
                net % 16 * 16 + ordinal as u8 + 1,
            );
            cluster.add(format!("m-{ordinal}"), ip).await;
        }
        cluster
    }

    /// Starts another member with an empty disk, and adds its name to the hosts file.
    async fn add(&mut self, name: String, ip: Ipv4Addr) {
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let at = listener.local_addr().unwrap();
        drop(listener);
        let host = format!("{name}.peers.test");
        let mut hosts = std::fs::read_to_string(self.hosts()).unwrap_or_default();
        hosts.push_str(&format!("{ip} {host}\n"));
        std::fs::write(self.hosts(), hosts).unwrap();
        let dir = self.dir.path().join(&name);
        let member_address = MemberAddress {
            name,
            address: format!("{host}:{}", at.port()),
        };
        self.members.push(Member {
            at,
            owner: member_address.name.clone(),
            member_address,
            dir,
            store: MapStore::default(),
            machine: Map::default(),
            live: None,
        });
        self.start_member(self.members.len() - 1).await;
    }

    fn hosts(&self) -> PathBuf {
        self.dir.path().join("hosts")
    }

    /// Starts a member on its existing disk.
    pub async fn start_member(&mut self, ordinal: usize) {
        let (cluster, tune, hosts) = (self.name.clone(), self.tune, self.hosts());
        self.members[ordinal].start(cluster, tune, hosts).await;
    }

    /// Stops a member without waiting for a leadership transfer.
    pub async fn stop(&mut self, ordinal: usize) {
        let mut live = self.members[ordinal].live.take().unwrap();
        live.handle.shutdown(Duration::ZERO).await;
        live.running.wait().await.unwrap();
    }

    pub fn live(&self, ordinal: usize) -> &Live {
        self.members[ordinal].live.as_ref().unwrap()
    }

    pub fn handle(&self, ordinal: usize) -> &Handle {
        &self.live(ordinal).handle
    }

    pub fn alive(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.members.len()).filter(|ordinal| self.members[*ordinal].live.is_some())
    }

    /// Makes a group of the first member and adds all others, as voters.
    pub async fn form(&self, group: GroupId) {
        let first = self.live(0);
        let reply = first
            .handle
            .request(
                group,
                Request::Bootstrap {
                    member_id: first.id,
                },
            )
            .await;
        assert_eq!(reply, Reply::Done);
        for ordinal in 1..self.members.len() {
            self.join(group, 0, ordinal).await;
        }
    }

    /// Adds a member as a learner and promotes it.
    pub async fn join(&self, group: GroupId, leader: usize, ordinal: usize) {
        let id = self.live(ordinal).id;
        let member_address = self.members[ordinal].member_address.clone();
        self.change(group, leader, Change::AddLearner(id, member_address))
            .await;
        self.change(
            group,
            leader,
            Change::Reconfigure {
                promote: [id].into(),
                remove: [].into(),
            },
        )
        .await;
    }

    /// Retries a membership change until it succeeds.
    pub async fn change(&self, group: GroupId, leader: usize, change: Change) {
        let handle = self.handle(leader);
        let until = Instant::now() + TIMEOUT;
        loop {
            let expected = self
                .group(leader, group)
                .map_or(0, |status| status.configuration.index);
            let reply = handle
                .request(
                    group,
                    Request::Change {
                        expected,
                        change: change.clone(),
                    },
                )
                .await;
            if reply == Reply::Done {
                return;
            }
            assert!(Instant::now() < until, "{change:?}: {reply:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub fn status(&self, ordinal: usize) -> Arc<GroupsStatus> {
        self.handle(ordinal).status().borrow().clone()
    }

    pub fn group(&self, ordinal: usize, group: GroupId) -> Option<GroupStatus> {
        self.status(ordinal).group(group).cloned()
    }

    /// Waits for a leader that all running members follow, and returns its ordinal.
    pub async fn leader(&self, group: GroupId) -> usize {
        eventually("a leader that all follow", || {
            let leaders: Vec<_> = self
                .alive()
                .map(|ordinal| self.group(ordinal, group).and_then(|status| status.leader))
                .collect();
            let leader = leaders.first()?.clone()?;
            let ordinal = self
                .alive()
                .find(|ordinal| self.live(*ordinal).id.to_string() == leader)?;
            let leads = self.group(ordinal, group)?.role == quorate_wire::Role::Leader;
            (leads && leaders.iter().all(|other| other.as_ref() == Some(&leader)))
                .then_some(ordinal)
        })
        .await
    }
}

impl Member {
    async fn start(&mut self, cluster: String, tune: fn(&mut Options), hosts: PathBuf) {
        let (fs, gauges) = CountingFs::new(RealFs::open(&self.dir).unwrap());
        let disk: Disk = Arc::new(fs);
        let new_id = MemberId(fastrand::u64(1..));
        let identity = open_identity(&disk, &cluster, &self.owner, new_id, &[]).unwrap();
        if identity.fresh {
            self.store = MapStore::default();
        }
        let config = Config {
            election_timeout: Duration::from_millis(600),
            heartbeat_interval: Duration::from_millis(60),
            ..Config::new(self.member_address.clone(), fastrand::u64(..))
        };
        let mut options = Options::new(cluster, config, self.at.ip());
        options.resolver = Arc::new(Resolver::new(Some(hosts)));
        let free_space = tokio::sync::watch::Sender::default();
        options.free_space = Some(free_space.subscribe());
        tune(&mut options);
        let store: Arc<dyn StateStore> = Arc::new(self.store.clone());
        let id = identity.id;
        let listener = TcpListener::bind(self.at).await.unwrap();
        let registry = Registry::new();
        let disks = Disks {
            disk,
            identity,
            store,
        };
        let (handle, running) = start(options, disks, Arc::new(self.machine), listener, &registry)
            .await
            .unwrap();
        self.live = Some(Live {
            id,
            handle,
            running,
            registry,
            gauges,
            free_space,
        });
    }
}

impl Live {
    /// The value of a metric, summed over all labels.
    pub fn metric(&self, name: &str) -> f64 {
        let families = self.registry.gather();
        let family = families
            .iter()
            .find(|family| family.name() == format!("quorate_group_{name}"));
        let value = |metric: &prometheus::proto::Metric| {
            metric.get_counter().get_value()
                + metric.get_gauge().get_value()
                + metric.get_histogram().get_sample_count() as f64
        };
        family.map_or(0.0, |family| family.get_metric().iter().map(value).sum())
    }

    pub async fn try_put(&self, group: GroupId, key: &str, value: &str) -> Reply {
        let command = Bytes::from(format!("{key}={value}"));
        self.handle
            .request(
                group,
                Request::Write(Write {
                    session: None,
                    command,
                }),
            )
            .await
    }

    /// Puts until it is acknowledged; puts may be repeated.
    pub async fn put(&self, group: GroupId, key: &str, value: &str) {
        let until = Instant::now() + TIMEOUT;
        loop {
            match self.try_put(group, key, value).await {
                Reply::Outcome {
                    outcome: Outcome::Response(_),
                    ..
                } => return,
                Reply::Refused(Refused::NoLeader { .. } | Refused::Busy(_)) | Reply::Unknown => {}
                other => panic!("{other:?}"),
            }
            assert!(Instant::now() < until, "{key} was not acknowledged in time");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// A linearizable read from this member's own state.
    pub async fn get(&self, group: GroupId, key: &str) -> Option<String> {
        let until = Instant::now() + TIMEOUT;
        while self.handle.request(group, Request::Read).await != Reply::Ready {
            assert!(Instant::now() < until, "{key} could not be read in time");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let state = read_state(&**self.handle.store(), group).unwrap().unwrap();
        let key = [&machine_prefix(group)[..], key.as_bytes()].concat();
        state
            .get(&key)
            .unwrap()
            .map(|value| String::from_utf8(value.to_vec()).unwrap())
    }
}

/// Polls until the closure returns a value.
pub async fn eventually<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let until = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < until, "{what}: not within {TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
