//! Checks handoff, pruning and the first copy for a member with up to four peers, each in every state.

use super::*;
use crate::causal::{Dot, VersionVector};
use crate::node::message::{Dots, PartitionVersion, Report};
use crate::node::partition::Recovery;
use crate::node::peer::REPORT_TIMEOUT;

/// What the member knows of a peer that owns the only partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It has never reported.
    Unknown,
    /// It was in sync, and has stopped reporting.
    Silent,
    /// It lacked the last update, and has stopped reporting.
    SilentAndStale,
    /// It is in sync by a report that precedes the member's last change of topology.
    Outdated,
    /// It has a new disk.
    Empty,
    /// It lacks the last update.
    Stale,
    /// It has all updates, and does not serve yet.
    Restarting,
    /// It has all updates, and one that the member lacks.
    Ahead,
    InSync,
}
use State::*;

/// `InSync` comes last, and so does the group that is all in sync.
const STATES: [State; 9] = [
    Unknown,
    Silent,
    SilentAndStale,
    Outdated,
    Empty,
    Stale,
    Restarting,
    Ahead,
    InSync,
];

/// Every sequence of `size` states.
fn groups<T: Copy>(states: &[T], size: u32) -> impl Iterator<Item = Vec<T>> {
    let state = |number: usize, at| states[number / states.len().pow(at) % states.len()];
    (0..states.len().pow(size)).map(move |number| (0..size).map(|at| state(number, at)).collect())
}

type Regions<'a> = &'a [(&'a str, u32, u32)];

/// The last member of a cluster, and the versions before and after its last update.
struct Member {
    node: Node<MapStore>,
    stale: VersionVector,
    complete: VersionVector,
    /// The actor of the last report. Each report has a new one, so that it replaces all earlier ones.
    last_actor: u64,
}

impl Member {
    /// The member has set a key and then applied `last`.
    fn of(regions: Regions<'_>, last: Operation) -> Self {
        let mut cluster = Cluster::of(regions);
        let at = cluster.nodes.len() - 1;
        let [stale, complete] = [set("v"), last].map(|operation| {
            cluster.write(at, WriteLevel::One, operation);
            cluster.nodes[at].0.replica.version(0).clone()
        });
        assert!(!stale.dominates(&complete));
        Self {
            node: cluster.nodes.remove(at).0,
            stale,
            complete,
            last_actor: 1000,
        }
    }

    /// Changes the topology, and lets every timeout pass.
    fn set_topology(&mut self, topology: Topology) {
        self.node.set_topology(topology);
        self.node.now.monotonic += Duration::from_secs(3600);
        self.node.round += 10;
    }

    fn observe(&mut self, group: &[State]) {
        let node = &mut self.node;
        assert_eq!(node.peers.len(), group.len());
        for (peer, state) in node.peers.iter_mut().zip(group) {
            let mut version = match state {
                Unknown | Empty => VersionVector::default(),
                Stale | SilentAndStale => self.stale.clone(),
                _ => self.complete.clone(),
            };
            if *state == Ahead {
                version.advance(Dot { actor: 99, seq: 1 });
            }
            let mut report = Report {
                round: 1,
                acked_actor: node.config.replica.actor,
                acked_round: node.topology_since.1 - u64::from(*state == Outdated),
                versions: vec![PartitionVersion {
                    partition: 0,
                    dots: Dots::of(&version),
                    is_complete: true,
                }],
                owned: 1,
                serving: u64::from(!matches!(state, Empty | Restarting)),
                uncopied: u64::from(*state == Empty),
                ring_members: node.placement.members,
                replication_factor: node.placement.replication_factor,
                ..Report::default()
            };
            let mut at = node.now.monotonic;
            match state {
                Unknown => report = Report::default(),
                Silent | SilentAndStale => at -= REPORT_TIMEOUT,
                _ => {}
            }
            self.last_actor += 1;
            peer.receive(self.last_actor, report, node.config.replica.actor, at);
            if *state == Unknown {
                peer.reporter = None;
            }
        }
    }
}

fn check_handoff(before: Regions<'_>, after: Regions<'_>, peers: u32) {
    let mut topology = topology(after);
    topology.regions.last_mut().unwrap().leaving = 1;
    let start = || {
        let mut member = Member::of(before, set("w"));
        member.set_topology(topology.clone());
        member
    };
    let mut member = start();
    for group in groups(&STATES, peers) {
        member.observe(&group);
        member.node.hand_off(0);
        let is_taken_over = group.iter().all(|it| matches!(it, InSync | Ahead));
        assert_eq!(member.node.holds(0), !is_taken_over, "{group:?}");
        if is_taken_over {
            member = start();
        }
    }
}

#[test]
fn a_leaving_member_drops_a_partition_only_once_all_its_replicas_serve_all_updates() {
    for peers in 1..=4 {
        let before = [("eu", peers + 1, peers + 1)];
        check_handoff(&before, &[("eu", peers, peers)], peers);
    }
}

#[test]
fn a_removed_region_drops_a_partition_only_once_another_region_serves_all_updates() {
    for peers in 1..=4 {
        let other = ("us", peers, peers);
        check_handoff(&[other, ("eu", 1, 1)], &[other, ("eu", 0, 1)], peers);
    }
}

/// The layouts of a member and its peers: in one region, and in two.
fn layouts(peers: u32) -> [Vec<(&'static str, u32, u32)>; 2] {
    [
        vec![("eu", peers + 1, peers + 1)],
        vec![("us", peers, peers), ("eu", 1, 1)],
    ]
}

#[test]
fn a_tombstone_is_pruned_only_once_every_replica_has_reported_it_and_nothing_concurrent() {
    for peers in 1..=4 {
        for regions in layouts(peers) {
            let mut member = Member::of(&regions, Delete);
            member.set_topology(topology(&regions));
            for group in groups(&STATES, peers) {
                member.observe(&group);
                let state = member.node.state_mut(0);
                (state.stable, state.frontier, state.next_frontier) = Default::default();
                member.node.advance_stability(0);
                let has_tombstone = |it| matches!(it, &(Silent | Outdated | Restarting | InSync));
                assert_eq!(
                    member.node.state(0).frontier.dominates(&member.complete),
                    group.iter().all(has_tombstone),
                    "{group:?} in {regions:?}"
                );
            }
        }
    }
}

#[test]
fn a_member_on_a_new_disk_starts_empty_only_if_every_peer_has_reported_that_it_has_no_copy() {
    for peers in 1..=4 {
        for regions in layouts(peers) {
            let mut member = Member::of(&regions, set("w"));
            member.set_topology(topology(&regions));
            member.node.replica.drop_partition(0);
            for group in groups(&STATES, peers) {
                member.observe(&group);
                member.node.state_mut(0).first_copy = Recovery::Collecting;
                member.node.advance_first_copy(0);
                assert_eq!(
                    member.node.has_copy(0),
                    group.iter().all(|it| *it == Empty),
                    "{group:?} in {regions:?}"
                );
            }
        }
    }
}
