//! The shell around a [`Node`]: its rounds, its messages and its syncs. It stands in for the
//! server's node thread.

use std::sync::Arc;
use std::time::Duration;

use quorate_kv_store_core::node::{self, Effect, Input, Node, Store};
use quorate_multi_raft_core::ReplicaChange;
use quorate_store::StateStore;
use quorate_wire::kv_store::SEEDS;

use super::state::{Event, Loader, Process, World};
use crate::harness::metered;
use crate::queue::ms;

impl World {
    pub(super) fn time(&mut self, at: usize) -> node::Time {
        let exact = self.nodes[at].clock.wall(self.now()).as_millis() as u64;
        let wall_ms = exact.saturating_add_signed(self.kind.machines[at].clock_offset_ms);
        self.kind.oracle.wall_ms = self.kind.oracle.wall_ms.max(wall_ms);
        node::Time {
            now: self.clock(at),
            wall: Duration::from_millis(wall_ms),
        }
    }

    pub(super) fn new_process(&mut self, at: usize) -> Process {
        let (seed, time) = (self.rng.u64(..), self.time(at));
        let mut config = self.kind.parameters.node(at, self.member_address(at), seed);
        config.seeds = (0..SEEDS as usize)
            .map(|seed| self.member_address(seed))
            .collect();
        let (disk, machine) = (&self.nodes[at].disk, &mut self.kind.machines[at]);
        if std::mem::replace(&mut machine.power_losses, disk.power_losses) < disk.power_losses {
            self.counters.add_if(
                "unsynced pending writes lost",
                machine.pending.store.crash(&mut self.rng) > 0,
            );
        }
        let id = disk.raft.identity.expect("the Raft member has started");
        let node = Node::new(
            config,
            id,
            Arc::new(disk.raft.store.clone()),
            Arc::new(machine.pending.clone()),
            time,
        );
        let is_disk_full = machine.is_disk_full;
        self.set_disk_full(at, is_disk_full);
        Process {
            node: node.expect("recovery: the pending store is readable"),
            inbox: vec![Input::ReadOnly(is_disk_full)],
            dynamodb: None,
            knows_replicas: false,
            outputs: 0,
            loader: Loader::default(),
            exit_by: None,
        }
    }

    /// Whether the member passes its readiness probe.
    pub(super) fn is_ready(&self, at: usize) -> bool {
        let process = self.nodes[at].process.as_ref();
        process.is_some_and(|it| {
            it.exit_by.is_none() && it.node.context().routes.iter().next().is_some()
        })
    }

    pub(super) fn push_node_input(&mut self, at: usize, input: Input) {
        if let Some(process) = &mut self.nodes[at].process {
            process.inbox.push(input);
            let delay = self.rng.u64(..400);
            self.wake_at(at, self.now() + delay);
        }
    }

    pub(super) fn on_replicas(&mut self, at: usize, changes: Vec<ReplicaChange>) {
        changes
            .iter()
            .for_each(|change| self.observe_replica(at, change));
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        if !std::mem::replace(&mut process.knows_replicas, true) {
            process.inbox.insert(0, Input::Replicas(changes));
            self.wake_at(at, self.now());
        } else if !changes.is_empty() {
            self.push_node_input(at, Input::Replicas(changes));
        }
    }

    pub(super) fn run_node(&mut self, at: usize) {
        let (time, mut effects) = (self.time(at), Vec::new());
        let member = self.nodes[at].member.as_ref();
        let is_degraded = member.is_some_and(|it| it.groups.degradation().is_some());
        self.counters
            .add_if("rounds of a degraded member", is_degraded);
        let inputs = self.nodes[at].process.iter().flat_map(|it| &it.inbox);
        let own_stamps = Vec::from_iter(inputs.filter_map(|input| match input {
            Input::Request { token, request, .. } => Some((*token, self.own_stamp(at, request)?)),
            _ => None,
        }));
        let Some(Process {
            node,
            inbox,
            knows_replicas: true,
            ..
        }) = &mut self.nodes[at].process
        else {
            return;
        };
        for input in inbox.drain(..) {
            metered(|| node.step(input, time, &mut effects));
        }
        if node.deadline() <= time.now {
            node.step(Input::Degraded(is_degraded), time, &mut effects);
            metered(|| node.step(Input::Tick, time, &mut effects));
        }
        // Only the flush reads the copy, and the other inputs may have taken it away.
        for (token, before) in own_stamps {
            let stamp = self.own_stamp(at, &self.kind.requests[&token].request);
            self.kind
                .requests
                .entry(token)
                .and_modify(|it| it.own_stamp = stamp.min(Some(before)));
        }
        let Process { node, outputs, .. } = self.nodes[at].process.as_mut().expect("it runs");
        metered(|| node.flush(time, &mut effects));
        let is_output =
            |effect: &&Effect| !matches!(effect, Effect::Send { .. } | Effect::Sync { .. });
        *outputs += effects.iter().filter(is_output).count() as u64;
        let deadline = node.deadline();
        self.wake_at_deadline(at, deadline);
        self.record_handoffs(at);
        if self.kind.parameters.replaces_members() {
            self.record_lost_voters(at);
        }
        for effect in effects {
            self.execute(at, effect);
        }
        self.exit_if_drained(at);
    }

    /// What an old response must not change. It may make the node send a request again.
    pub(super) fn state_for_replay(&mut self, at: usize) -> String {
        // The node handles its inputs later, and the harness compares the states at once.
        self.run_node(at);
        while (self.nodes[at].process.as_ref())
            .is_some_and(|it| it.knows_replicas && !it.inbox.is_empty())
        {
            self.run_node(at);
        }
        let Some(process) = &self.nodes[at].process else {
            return String::new();
        };
        let routes = Vec::from_iter(process.node.context().routes.iter());
        format!(
            "{} {:?} {routes:?}",
            process.outputs,
            self.pending_stamps(at)
        )
    }

    fn execute(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Reply { token, result } => self.on_result(token, result),
            Effect::CallResult { token, result }
                if (self.nodes[at].process.as_ref())
                    .is_some_and(|it| it.loader.call == Some(token)) =>
            {
                self.on_loader_result(at, result)
            }
            Effect::CallResult { result, .. } => self.on_backup_result(result),
            Effect::Send { to, message } => {
                let target = self.node_named(&to.name).expect("the receiver exists");
                // A stopped process refuses connections. Other losses are mostly silent.
                let is_down = self.nodes[target].process.is_none();
                if !self.send(at, target, message) && (is_down || self.rng.u8(..16) == 0) {
                    self.after_on(ms(2), at, Event::Input(at, Input::Unreachable(to.name)));
                }
            }
            Effect::Raft { id, group, request } => match self.kind.parameters.commit_delay {
                Some(delay) => self.after_on(delay, at, Event::Raft(at, group, id, request)),
                None => self.replica_request(at, group, id, request),
            },
            Effect::Sync { store, id } => {
                let delay = self.sync_delay(at);
                self.after_on(delay, at, Event::Sync { at, store, id });
            }
            Effect::Span { .. } => {}
            Effect::Failed(error) => panic!("n-{at} fails: {error}"),
        }
    }

    pub(super) fn sync_store(&mut self, at: usize, store: Store, id: u64) {
        if self.now() < self.nodes[at].disk.sync_stalled_until {
            return self.after_on(ms(10), at, Event::Sync { at, store, id });
        }
        let flushed = match store {
            Store::State => self.nodes[at].disk.raft.store.flush(),
            Store::Pending => {
                self.record_synced_writes(at);
                self.kind.machines[at].pending.flush()
            }
        };
        flushed.expect("a store in memory does not fail");
        // The sync does not cover the writes between now and its completion.
        self.after_on(ms(1), at, Event::Input(at, Input::Synced(id)));
    }

    pub(super) fn count_repairs(&mut self, process: &Process) {
        let status = process.node.status();
        self.counters.add_if(
            "members with restarted transactions",
            status.stats.transaction_restarts > 0,
        );
        let stats = status.eventual;
        self.counters
            .add_if("members with read repairs", stats.read_repairs > 0);
        self.counters.add_if(
            "members with anti-entropy repairs",
            stats.anti_entropy_repairs > 0,
        );
        self.counters
            .add_if("members with dropped hints", stats.dropped_hints > 0);
        self.counters
            .add_if("members with conflicts", stats.conflicts > 0);
    }
}
