//! A single-threaded Raft test cluster with simulated disks, one clock and a simple network.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::*;
use quorate_raft::{Change, Index, MemberAddress, MemberId, Role, WriteId};
use quorate_store::{Disk, MapStore, MemFs, StateError, StateStore};
use quorate_wire::MemberState;

use crate::observed_status::ObservedStatus;

pub const GROUP: GroupId = 1;
pub const CLUSTER: &str = "cluster";
const STEP: Duration = Duration::from_millis(5);

/// A test state machine: `add KEY N` returns the new sum, and `fill KEY N` sets a value of N bytes.
/// `return KEY N` responds with N bytes.
/// `level KEY 0` responds with the level that it is applied at.
/// `split KEY N` moves the key to the new group N. `delete KEY 0` is the only command that needs no space.
#[derive(Debug, Default)]
pub struct Adder {
    pub min_level: u32,
}

impl StateMachine for Adder {
    fn required_level(&self, _: &Bytes) -> Result<u32, StateError> {
        Ok(0)
    }

    fn min_level(&self) -> u32 {
        self.min_level
    }

    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        _index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        let text = String::from_utf8_lossy(&command).into_owned();
        let words: Vec<&str> = text.split(' ').collect();
        let [verb, key, number] = words[..] else {
            return Ok(Bytes::from_static(b"malformed"));
        };
        if verb == "fill" {
            txn.put(key.as_bytes(), vec![7; number.parse().unwrap()].into());
            return Ok(Bytes::new());
        }
        if verb == "return" {
            return Ok(vec![7; number.parse().unwrap()].into());
        }
        if verb == "level" {
            return Ok(txn.level().to_string().into());
        }
        if verb == "delete" {
            txn.delete(key.as_bytes());
            return Ok(Bytes::new());
        }
        if verb == "split" {
            let pair = txn
                .get(key.as_bytes())?
                .map(|value| (key.to_owned().into(), value));
            txn.create_group(number.parse().unwrap(), pair.into_iter().collect())?;
            txn.delete(key.as_bytes());
            return Ok(Bytes::new());
        }
        let old = txn.get(key.as_bytes())?.map_or(0, |value| sum(&value));
        let new = Bytes::from((old + number.parse::<u64>().unwrap()).to_string());
        txn.put(key.as_bytes(), new.clone());
        Ok(new)
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        !command.starts_with(b"delete ")
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }

    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        self.apply(txn, index, "add rebuilds 1".into()).map(drop)
    }
}

pub fn sum(value: &[u8]) -> u64 {
    std::str::from_utf8(value).unwrap().parse().unwrap()
}

pub struct Member {
    pub name: String,
    pub disk: MemFs,
    pub store: MapStore,
    pub running: Option<Running>,
    pub identity: Identity,
    /// How far its clock is ahead of the others'.
    pub clock_offset: Duration,
    starts: u64,
}

pub struct Running {
    pub groups: Groups,
    feature_level: u32,
    /// The status as of the last [`Effect::Changed`].
    status: ObservedStatus,
    /// The replicas according to [`Groups::take_changes`].
    pub replicas: BTreeMap<GroupId, ReplicaStatus>,
    pub log: Option<LogWriter>,
    appended: WriteId,
    durable: WriteId,
    held: Vec<(WriteId, MemberId, PeerMessage)>,
    pub tasks: VecDeque<(GroupId, Task)>,
    /// The number of rounds that wrote to the WAL.
    pub logs: u64,
    pub done: Vec<TaskKind>,
    pub dropped: Vec<u64>,
    /// Groups whose leadership was transferred because this member was degraded.
    pub transfers: Vec<GroupId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// No I/O completes.
    Hang,
    /// Only state I/O stalls.
    StateHang,
    /// It syncs twice a second.
    Slow,
}

pub struct Net {
    /// The group that requests and queries refer to.
    pub group: GroupId,
    /// The number of messages sent, by group.
    pub sent: BTreeMap<GroupId, usize>,
    pub members: BTreeMap<String, Member>,
    pub disk_faults: BTreeMap<String, DiskFault>,
    pub now: Duration,
    queue: VecDeque<(MemberId, MemberId, Bytes)>,
    pub replies: BTreeMap<u64, Reply>,
    pub cut: BTreeSet<String>,
    /// Every message is delivered twice.
    pub duplicate: bool,
    /// The share of messages lost, in percent.
    pub lose: u32,
    /// Tasks of this kind do not complete, while the others go on.
    pub stalled_task: Option<TaskKind>,
    pub rng: fastrand::Rng,
    next: u64,
    pub configure: fn(&mut Config),
}

impl Net {
    pub fn new(seed: u64, configure: fn(&mut Config)) -> Self {
        Self {
            group: GROUP,
            sent: BTreeMap::new(),
            members: BTreeMap::new(),
            disk_faults: BTreeMap::new(),
            now: Duration::ZERO,
            queue: VecDeque::new(),
            replies: BTreeMap::new(),
            cut: BTreeSet::new(),
            duplicate: false,
            lose: 0,
            stalled_task: None,
            rng: fastrand::Rng::with_seed(seed),
            next: 0,
            configure,
        }
    }

    /// Bootstraps a group and grows it to `size` voters.
    pub fn group_of(size: usize, configure: fn(&mut Config)) -> Self {
        let mut net = Self::new(1, configure);
        net.add("a");
        net.bootstrap("a");
        for name in ["b", "c", "d", "e"].into_iter().take(size - 1) {
            net.add(name);
            net.join(name);
        }
        net
    }

    pub fn add(&mut self, name: &str) -> MemberId {
        let (disk, store) = (MemFs::default(), MapStore::default());
        let identity = Identity {
            id: MemberId(0),
            cluster: CLUSTER.into(),
            fresh: true,
            log_created: false,
            quarantined: None,
            damage: None,
        };
        let member = Member {
            name: name.into(),
            disk,
            store,
            running: None,
            identity,
            clock_offset: Duration::ZERO,
            starts: 0,
        };
        self.members.insert(name.into(), member);
        self.start(name)
    }

    pub fn start(&mut self, name: &str) -> MemberId {
        let new_id = MemberId(self.rng.u64(1..));
        let (now, configure) = (self.clock(name), self.configure);
        let member = self.members.get_mut(name).unwrap();
        member.starts += 1;
        let disk: Disk = Arc::new(member.disk.clone());
        member.identity = open_identity(&disk, CLUSTER, name, new_id, &[]).unwrap();
        if member.identity.fresh {
            member.store = MapStore::default();
        }
        let mut config = Config::new(member.member_address(), member.starts ^ new_id.0);
        config.segment_bytes = 16 << 10;
        configure(&mut config);
        let feature_level = config.feature_level;
        let Recovered {
            mut groups, log, ..
        } = recover(config, &member.identity, &disk, &member.store, now).unwrap();
        // Each build serves from the level of the build before it.
        let min_level = feature_level - 1;
        groups.set_machine(Arc::new(Adder { min_level }));
        member.running = Some(Running {
            status: ObservedStatus::of(&groups),
            groups,
            feature_level,
            log,
            replicas: BTreeMap::new(),
            appended: 0,
            durable: 0,
            held: Vec::new(),
            tasks: VecDeque::new(),
            logs: 0,
            done: Vec::new(),
            dropped: Vec::new(),
            transfers: Vec::new(),
        });
        self.id(name)
    }

    /// A member's local time.
    fn clock(&self, name: &str) -> Duration {
        self.now + self.members[name].clock_offset
    }

    /// Power loss.
    pub fn crash(&mut self, name: &str) {
        let member = self.members.get_mut(name).unwrap();
        member.running = None;
        member.disk.crash(&mut self.rng);
        member.store.crash(&mut self.rng);
    }

    pub fn restart(&mut self, name: &str) -> MemberId {
        self.crash(name);
        self.start(name)
    }

    pub fn id(&self, name: &str) -> MemberId {
        self.members[name].identity.id
    }

    pub fn groups(&self, name: &str) -> &Groups {
        &self.members[name].running.as_ref().unwrap().groups
    }

    pub fn state(&self, name: &str) -> MemberState {
        self.groups(name).state()
    }

    pub fn running(&mut self, name: &str) -> &mut Running {
        self.members
            .get_mut(name)
            .unwrap()
            .running
            .as_mut()
            .unwrap()
    }

    pub fn leader(&self) -> Option<String> {
        let leads = |member: &&Member| {
            let running = member.running.as_ref();
            let raft = running.and_then(|running| running.groups.raft(self.group));
            raft.is_some_and(|raft| raft.role() == Role::Leader && raft.is_ready())
                && !self.cut.contains(&member.name)
        };
        self.members
            .values()
            .filter(leads)
            .max_by_key(|member| self.groups(&member.name).raft(self.group).unwrap().term())
            .map(|member| member.name.clone())
    }

    pub fn wait_leader(&mut self) -> String {
        self.until("a leader", |net| net.leader().is_some());
        self.leader().unwrap()
    }

    /// Sends a request without waiting for the reply.
    pub fn send_request(&mut self, name: &str, request: Request) -> u64 {
        self.next += 1;
        let correlation_id = self.next;
        self.step(
            name,
            Input::Request {
                correlation_id,
                group: self.group,
                request,
            },
        );
        correlation_id
    }

    /// Sends a request and waits for the reply.
    pub fn call(&mut self, name: &str, request: Request) -> Reply {
        let correlation_id = self.send_request(name, request);
        self.until("a reply", |net| net.replies.contains_key(&correlation_id));
        self.replies[&correlation_id].clone()
    }

    pub fn write(&mut self, name: &str, session: Option<(u64, u64)>, command: &str) -> Reply {
        let command = Bytes::copy_from_slice(command.as_bytes());
        self.call(name, Request::Write(Write { session, command }))
    }

    /// Sends a write that must be applied, and returns the state machine's response.
    pub fn write_ok(&mut self, name: &str, session: Option<(u64, u64)>, command: &str) -> String {
        match self.write(name, session, command) {
            Reply::Outcome {
                outcome: Outcome::Response(response),
                ..
            } => String::from_utf8_lossy(&response).into_owned(),
            other => panic!("{command} on {name}: {other:?}"),
        }
    }

    /// A linearizable read of a key.
    pub fn read(&mut self, name: &str, key: &str) -> u64 {
        assert_eq!(self.call(name, Request::Read), Reply::Ready);
        self.value(name, key)
    }

    pub fn value(&self, name: &str, key: &str) -> u64 {
        let view = read_state(&self.members[name].store, self.group)
            .unwrap()
            .unwrap();
        let key = [&machine_prefix(self.group)[..], key.as_bytes()].concat();
        view.get(&key).unwrap().map_or(0, |value| sum(&value))
    }

    pub fn bootstrap(&mut self, name: &str) {
        let member_id = self.id(name);
        assert_eq!(
            self.call(name, Request::Bootstrap { member_id }),
            Reply::Done
        );
        self.wait_leader();
    }

    pub fn change(&mut self, change: Change) -> Reply {
        let leader = self.wait_leader();
        self.until("a settled configuration", |net| {
            net.groups(&leader)
                .raft(net.group)
                .is_some_and(|raft| raft.configuration_committed() && !raft.is_joint())
        });
        let expected = self
            .groups(&leader)
            .raft(self.group)
            .unwrap()
            .configuration_index();
        self.call(&leader, Request::Change { expected, change })
    }

    pub fn add_learner(&mut self, name: &str) {
        let (id, member_address) = (self.id(name), self.members[name].member_address());
        assert_eq!(
            self.change(Change::AddLearner(id, member_address)),
            Reply::Done
        );
    }

    pub fn join(&mut self, name: &str) {
        self.add_learner(name);
        self.caught_up(name);
        let promote = [self.id(name)].into();
        assert_eq!(
            self.change(Change::Reconfigure {
                promote,
                remove: [].into()
            }),
            Reply::Done
        );
    }

    pub fn remove(&mut self, id: MemberId) {
        let change = Change::Reconfigure {
            promote: [].into(),
            remove: [id].into(),
        };
        assert!(matches!(self.change(change), Reply::Done | Reply::Unknown));
    }

    pub fn applied(&self, name: &str) -> Index {
        self.groups(name)
            .raft(self.group)
            .map_or(0, |raft| raft.applied())
    }

    pub fn caught_up(&mut self, name: &str) {
        let leader = self.wait_leader();
        let id = self.id(name);
        self.until("a member to catch up", |net| {
            let leader = net.groups(&leader).raft(net.group).unwrap();
            let known = leader
                .progress()
                .into_iter()
                .find(|progress| progress.id == id);
            known.is_some_and(|known| known.matched == leader.last_index())
        });
    }

    pub fn cut(&mut self, name: &str) {
        self.cut.insert(name.into());
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    #[track_caller]
    pub fn until(&mut self, what: &str, mut done: impl FnMut(&Self) -> bool) {
        let limit = self.now + Duration::from_secs(120);
        while !done(self) {
            assert!(self.now < limit, "timed out waiting for {what}");
            self.advance();
        }
    }

    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.advance();
        }
    }

    /// One step of time: messages, syncs, tasks, ticks.
    pub fn advance(&mut self) {
        self.now += STEP;
        for (to, from, bytes) in std::mem::take(&mut self.queue) {
            self.deliver(to, from, bytes);
        }
        let names: Vec<String> = self.members.keys().cloned().collect();
        for name in names {
            if self.members[&name].running.is_none() {
                continue;
            }
            let fault = self.disk_faults.get(&name).copied();
            let half_a_second = self.now.subsec_millis().is_multiple_of(500);
            if fault.is_none_or(|fault| {
                fault == DiskFault::StateHang || (fault == DiskFault::Slow && half_a_second)
            }) {
                self.sync(&name);
            }
            if fault.is_none_or(|fault| fault == DiskFault::Slow) {
                for _ in 0..8 {
                    self.run_task(&name);
                }
            }
            if self
                .groups(&name)
                .deadline()
                .is_some_and(|deadline| deadline <= self.clock(&name))
            {
                self.step(&name, Input::Tick);
            }
        }
    }

    /// Runs the oldest task, if there is one.
    pub fn run_task(&mut self, name: &str) {
        let member = self.members.get_mut(name).unwrap();
        let running = member.running.as_mut().unwrap();
        let mut tasks = running.tasks.iter();
        let next = tasks.position(|(_, task)| Some(task.kind()) != self.stalled_task);
        let Some((group, task)) = next.and_then(|at| running.tasks.remove(at)) else {
            return;
        };
        running.done.push(task.kind());
        let disk: Disk = Arc::new(member.disk.clone());
        let context = Context {
            disk: &disk,
            store: &member.store,
            machine: &Adder::default(),
            feature_level: running.feature_level,
            group,
        };
        let result = run(task, &context);
        self.step(name, Input::Done { group, result });
    }

    pub fn step(&mut self, name: &str, input: Input) {
        let now = self.clock(name);
        let mut effects = Vec::new();
        self.running(name).groups.step(input, now, &mut effects);
        self.handle_effects(name, effects);
        self.flush(name);
        let running = self.running(name);
        for ReplicaChange { group, status } in running.groups.take_changes() {
            match status {
                Some(status) => running.replicas.insert(group, status),
                None => running.replicas.remove(&group),
            };
        }
        assert_eq!(
            running.status,
            ObservedStatus::of(&running.groups),
            "the status changed without Effect::Changed"
        );
    }

    fn flush(&mut self, name: &str) {
        let (now, mut effects) = (self.clock(name), Vec::new());
        self.running(name).groups.flush(now, &mut effects);
        let logs = effects
            .iter()
            .filter(|effect| matches!(effect, Effect::Log { .. }))
            .count();
        assert!(logs <= 1, "one write per round");
        self.handle_effects(name, effects);
    }

    fn handle_effects(&mut self, name: &str, effects: Vec<Effect>) {
        for effect in effects {
            let from = self.id(name);
            let running = self.running(name);
            match effect {
                Effect::Log { id, records } => {
                    assert_eq!(id, running.appended + 1, "writes are numbered in order");
                    running.appended = id;
                    running.logs += 1;
                    running
                        .log
                        .as_mut()
                        .expect("a damaged member writes nothing")
                        .append(id, &records)
                        .unwrap();
                }
                Effect::Send {
                    to, message, after, ..
                } => match after.filter(|after| *after > running.durable) {
                    Some(after) => running.held.push((after, to, message)),
                    None => self.send(from, to, &message),
                },
                Effect::Task { group, task } => running.tasks.push_back((group, task)),
                Effect::Reply {
                    correlation_id,
                    reply,
                } => {
                    assert!(
                        self.replies.insert(correlation_id, reply).is_none(),
                        "two replies to request {correlation_id}"
                    );
                }
                Effect::DropSegments { below } => {
                    running.dropped.push(below);
                    running.log.as_mut().unwrap().drop_below(below).unwrap();
                }
                Effect::TransferStarted { group, .. } => running.transfers.push(group),
                Effect::Changed => running.status = ObservedStatus::of(&running.groups),
            }
        }
    }

    fn sync(&mut self, name: &str) {
        let running = self.running(name);
        let Some(log) = &mut running.log else { return };
        let Some(input) = log.sync().unwrap() else {
            return;
        };
        running.durable = running.appended;
        let durable = running.durable;
        let (ready, held) = std::mem::take(&mut running.held)
            .into_iter()
            .partition(|(after, ..)| *after <= durable);
        running.held = held;
        let from = self.id(name);
        for (_, to, message) in Vec::into_iter(ready) {
            self.send(from, to, &message);
        }
        self.step(name, input);
    }

    fn send(&mut self, from: MemberId, to: MemberId, message: &PeerMessage) {
        *self.sent.entry(message.group).or_default() += 1;
        if self.rng.u32(..100) < self.lose {
            return;
        }
        let bytes = encode_message(message);
        if self.duplicate {
            self.queue.push_back((to, from, bytes.clone()));
        }
        self.queue.push_back((to, from, bytes));
    }

    /// A copy of all messages in flight, for [`Net::deliver_late`].
    pub fn copies(&self) -> Vec<(MemberId, MemberId, Bytes)> {
        self.queue.iter().cloned().collect()
    }

    /// Delivers delayed duplicates.
    pub fn deliver_late(&mut self, copies: Vec<(MemberId, MemberId, Bytes)>) {
        for (to, from, bytes) in copies {
            self.deliver(to, from, bytes);
        }
    }

    fn deliver(&mut self, to: MemberId, from: MemberId, bytes: Bytes) {
        let find = |id| {
            self.members
                .values()
                .find(|member| member.identity.id == id)
        };
        let (Some(sender), Some(receiver)) = (find(from), find(to)) else {
            return;
        };
        let cut = self.cut.contains(&sender.name) || self.cut.contains(&receiver.name);
        if cut || receiver.running.is_none() {
            return;
        }
        let (member_address, name) = (sender.member_address(), receiver.name.clone());
        let message = decode_message(bytes).unwrap();
        self.step(
            &name,
            Input::Peer {
                from,
                member_address,
                message,
            },
        );
    }
}

impl Member {
    pub fn member_address(&self) -> MemberAddress {
        MemberAddress {
            name: self.name.clone(),
            address: format!("{}:7071", self.name),
        }
    }
}

/// All pairs in a store.
pub fn dump(store: &impl StateStore) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut pairs = BTreeMap::new();
    store
        .scan(&[0; 9], &[0xff; 9], &mut |key, value| {
            pairs.insert(key.to_vec(), value.to_vec());
            true
        })
        .unwrap();
    pairs
}
