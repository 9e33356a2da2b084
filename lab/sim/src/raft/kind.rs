//! Plugs the Raft simulation into the shared cluster simulator, by implementing [`Kind`]. Each simulated process is just a Raft
//! member.

use std::collections::BTreeMap;
use std::convert::Infallible;

use fastrand::Rng;

use super::attempts::Attempts;
use super::counters::{COMPACTION, INSTALL, TRUNCATION};
use super::oracle::SafetyChecker;
use super::parameters::Parameters;
use super::raft_cluster::model::KvModel;
use super::raft_cluster::state::Client;
use super::state::{Admin, Event, Nemesis, Process, Raft, Requester, Stage, World};
use crate::harness::{
    Config, DataShape, ELECTION, GroupEvent, Guarantee, Kind, MEMBERSHIP_CHANGE, Phase,
    SNAPSHOT_TRANSFER,
};
use crate::queue::ms;
use crate::seeds::{Bug, bugs_of};

impl Kind for Raft {
    const NAME: &str = "raft";
    const COVERAGE: &[&str] = super::counters::COVERAGE;
    const OPERATIONS: &[&str] = &[
        ELECTION,
        MEMBERSHIP_CHANGE,
        SNAPSHOT_TRANSFER,
        INSTALL,
        COMPACTION,
        TRUNCATION,
    ];
    const GUARANTEES: &[Guarantee] = &[
        (
            "Acknowledged write",
            "which no quorum has on its disks",
            "disks lost",
        ),
        (
            "Read",
            "linearizability: a read saw revision",
            "stale reads with a bound",
        ),
        (
            "Write without a response",
            "sessions: one command was applied at",
            "session writes retried and answered from the session cache",
        ),
        (
            "Crashed or partitioned",
            "a majority is connected but has had no leader",
            "long partial partitions",
        ),
        (
            "Lost quorum",
            "has not heard from a quorum",
            "leaders that stepped down through check quorum",
        ),
        (
            "Full, slow or stalled",
            "still leads although its disk is",
            "leaders replaced after a gray failure",
        ),
        (
            "Checksum failure",
            "is damaged but sends",
            "members that reported damage",
        ),
        (
            "Clock skew",
            "expired after {idle_ms} ms",
            "clocks that jumped ahead",
        ),
    ];
    type Process = Process;
    type Message = Infallible;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw(shape, rng);
        let config = parameters.config();
        let raft = Raft {
            stage: Stage::Recovery,
            volumes: Default::default(),
            clients: (0..parameters.clients).map(Client::new).collect(),
            admin: Admin::new(parameters.members),
            nemesis: Nemesis::default(),
            gray_failure: None,
            partial_partition: None,
            rebuild: None,
            quarantined: None,
            safety: SafetyChecker::default(),
            model: KvModel::default(),
            attempts: Attempts::default(),
            pending_requests: BTreeMap::new(),
            last_id: 1,
            parameters,
        };
        (raft, config)
    }

    fn begin(world: &mut World) {
        if !world.is_scripted() {
            world.begin_slowness();
        }
        for client in 0..world.kind.clients.len() {
            world.after(ms(20), Event::Client { client });
        }
        world.after(ms(1), Event::Admin);
    }

    fn start(_: &mut World, _: usize) -> Process {
        Process::default()
    }

    fn receive(_: &mut World, _: usize, _: usize, _: Infallible) {}

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Crash { slot, power_loss } => world.crash_now(slot, power_loss),
            Event::Client { client } => world.client_step(client),
            Event::ClientTimeout {
                client,
                correlation_id,
            } => world.on_client_timeout(client, correlation_id),
            Event::Write => world.write_new_key(),
            Event::Admin => world.administrate(),
            Event::Rebuild => world.step_rebuild(),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        world.liveness_problem()
    }

    /// Breaks the connections of the clients that wait for the process.
    fn on_exit(world: &mut World, slot: usize, _: Process) {
        let pending = &mut world.kind.pending_requests;
        let broken = pending.extract_if(.., |_, pending| pending.slot == slot);
        for (correlation_id, pending) in broken.collect::<Vec<_>>() {
            if let Requester::Client { client, .. } = pending.requester {
                let timeout = Event::ClientTimeout {
                    client,
                    correlation_id,
                };
                world.after(ms(1), timeout);
            }
        }
    }

    fn on_phase(world: &mut World) {
        match world.phase {
            Phase::Healing if world.kind.parameters.partial_partition => {
                world.begin_partial_partition()
            }
            Phase::Healing => world.begin_recovery(),
            _ => {}
        }
    }

    fn configure_member(&self, slot: usize, config: &mut quorate_multi_raft_core::Config) {
        self.parameters.configure(slot, config);
    }

    fn on_group_event(world: &mut World, slot: usize, event: GroupEvent<'_>) {
        if world.kind.has_lost_data() {
            if let GroupEvent::Reply(id, _) = event {
                world.kind.pending_requests.remove(&id);
                world.kind.admin.pending.take_if(|pending| pending.0 == id);
            }
            return;
        }
        if matches!(event, GroupEvent::RoundEnded | GroupEvent::Recovered { .. }) {
            world.check_applied_entries_survive();
        }
        world.observe(slot, event);
    }

    fn lagging(world: &World) -> Option<String> {
        world
            .membership_problem()
            .or_else(|| world.follower_behind_log())
    }

    fn audit(world: &mut World, at: usize) {
        if !world.kind.has_lost_data() {
            world.audit_store(at);
        }
    }

    fn max_recovery_bytes(world: &World, _: usize) -> u64 {
        world.max_snapshot_bytes()
    }

    fn max_step_bytes(&self) -> usize {
        1 << 20
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_raft, quorate_multi_raft_core, quorate_store)
    }
}
