//! The controller and gossip, with a metadata group that commits at once on member 0.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::conformance::apply_command;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{Outcome, Reply, Request};
use quorate_raft::MemberAddress;
use quorate_store::MapStore;
use quorate_wire::kv_store::{KvStorePlacement, Resize};

use super::*;
use crate::context::{Action, Context, Message, Time};
use crate::eventual::Eventual;
use crate::node;
use crate::placement::{MetadataMachine, Placement};

struct TestMember {
    placement: Placement,
    eventual: Eventual,
    ctx: Context,
}

#[derive(Default)]
struct TestCluster {
    members: BTreeMap<u64, TestMember>,
    now: Now,
}

impl TestCluster {
    fn new(members: u64) -> Self {
        let mut cluster = Self::default();
        (0..members).for_each(|id| cluster.start(id, id));
        let TestMember { placement, ctx, .. } = cluster.member(0);
        ctx.replicas.entry(GROUP).or_default().status.leader = Some(ctx.me);
        placement.on_replica_changed(GROUP, ctx).unwrap();
        cluster.run(5);
        cluster
    }

    fn start(&mut self, id: u64, ordinal: u64) {
        let address = MemberAddress {
            name: format!("m-{ordinal}"),
            address: String::new(),
        };
        let mut config = node::Config::new(address, id, 3, Duration::from_secs(5));
        config.placement.replace_after = Duration::from_secs(30);
        let (store, time) = (
            || Arc::new(MapStore::default()),
            Time {
                now: self.now,
                wall: self.now,
            },
        );
        let member = TestMember {
            ctx: Context::new(config.context(), MemberId(id), store(), time),
            placement: Placement::new(config.placement, self.now.as_secs() + 1),
            eventual: Eventual::open(config.eventual, store(), id).unwrap(),
        };
        self.members.insert(id, member);
    }

    fn member(&mut self, id: u64) -> &mut TestMember {
        self.members.get_mut(&id).unwrap()
    }

    fn run(&mut self, seconds: u64) {
        let running: Vec<_> = self
            .members
            .values()
            .map(|it| (it.ctx.me, it.ctx.address.clone()))
            .collect();
        for _ in 0..4 * seconds {
            self.now += Duration::from_millis(250);
            for TestMember {
                placement,
                eventual,
                ctx,
            } in self.members.values_mut()
            {
                ctx.now = self.now;
                for (id, address) in running.iter().filter(|(id, _)| *id != ctx.me) {
                    ctx.peers
                        .on_heartbeat(*id, address.clone(), String::new(), ctx.now);
                }
                placement.tick(eventual, ctx).unwrap();
            }
            while let Some((from, action)) = self
                .members
                .values_mut()
                .find_map(|it| Some((it.ctx.me, it.ctx.actions.pop_front()?)))
            {
                self.execute(from, action);
            }
        }
    }

    fn execute(&mut self, from: MemberId, action: Action) {
        match action {
            Action::Send(to, Message::Placement(message)) => {
                if let Some(TestMember { placement, ctx, .. }) = self.members.get_mut(&to.0) {
                    placement.on_message(from, message, ctx).unwrap();
                }
            }
            Action::Raft(
                _,
                token,
                GROUP,
                Request::Write(write) | Request::VersionedWrite { write, .. },
            ) => {
                let TestMember { placement, ctx, .. } = self.member(from.0);
                let response = apply_command(&MetadataMachine, &*ctx.state, GROUP, write.command);
                let outcome = Outcome::Response(response.unwrap());
                placement.on_replica_changed(GROUP, ctx).unwrap();
                placement
                    .on_raft_reply(token, Reply::Outcome { index: 0, outcome }, ctx)
                    .unwrap();
            }
            other => panic!("unexpected {other:?}"),
        }
    }

    /// The first voter reports the only range.
    fn publish(&mut self, voters: &[u64]) {
        let range = RangeInfo {
            configuration_index: self.now.as_secs(),
            ..range(0, 1, voters)
        };
        let TestMember { placement, ctx, .. } = self.member(voters[0]);
        placement.gossip.publish(&range, ctx);
    }

    fn resize(&mut self, generation: u64, replicas: u32) {
        let TestMember { placement, ctx, .. } = self.member(0);
        placement.resize(
            Resize {
                generation,
                replicas,
            },
            ctx,
        );
    }

    fn status_after(&mut self, seconds: u64) -> KvStorePlacement {
        self.run(seconds);
        self.member(0).placement.controller.status().unwrap()
    }
}

#[test]
fn a_hundred_members_register_and_learn_routes_without_the_controller() {
    let mut cluster = TestCluster::new(100);
    cluster.members.remove(&0);
    cluster.start(50, 50);
    cluster.publish(&[7, 8, 9]);
    cluster.run(6);
    for (id, TestMember { placement, ctx, .. }) in &cluster.members {
        assert_eq!(placement.gossip.metadata.members.len(), 100);
        assert!(*id == 7 || ctx.routes.find(b"a").unwrap().leader == Some(MemberId(7)));
    }
}

#[test]
fn a_member_is_released_only_when_it_is_known_to_hold_no_replica() {
    let mut cluster = TestCluster::new(5);
    cluster.resize(2, 3);
    assert_eq!(cluster.status_after(5).needed, 5, "the directory has a gap");
    cluster.publish(&[1, 2, 3]);
    cluster.resize(1, 5);
    let status = cluster.status_after(5);
    assert_eq!(
        (status.generation, status.needed, status.draining_ranges),
        (2, 4, 1)
    );
    cluster.publish(&[0, 1, 2]);
    assert_eq!(
        cluster.status_after(1).needed,
        4,
        "an order may be in flight"
    );
    assert_eq!(cluster.status_after(3).needed, 3);
    cluster.members.retain(|&id, _| id < 3);
    cluster.run(5);
    assert!(cluster.member(1).ctx.peers.ids().eq([0, 2].map(MemberId)));
}

#[test]
fn a_silent_member_is_replaced_after_the_delay_and_a_wiped_one_at_once() {
    let mut cluster = TestCluster::new(4);
    cluster.publish(&[1, 2, 3]);
    cluster.members.remove(&3);
    let status = cluster.status_after(29);
    assert_eq!(
        (status.under_replicated_ranges, status.moving_ranges),
        (1, 0)
    );
    assert_eq!(cluster.status_after(2).moving_ranges, 1);

    let mut cluster = TestCluster::new(3);
    cluster.publish(&[0, 1, 2]);
    cluster.members.remove(&2);
    cluster.start(9, 2);
    assert_eq!(cluster.status_after(3).moving_ranges, 1);
}

#[test]
fn a_lagging_voter_a_dead_voter_and_an_election_block_restarts() {
    let mut cluster = TestCluster::new(3);
    let check = |member: &mut TestMember, leader: Option<u64>, caught_up: &[u64]| {
        let TestMember { placement, ctx, .. } = member;
        let status = &mut ctx.replicas.entry(2).or_default().status;
        status.leader = leader.map(MemberId);
        status.caught_up = configuration(caught_up, &[]).voters;
        status.configuration = configuration(&[0, 1, 2], &[]);
        let members = placement.gossip.metadata.members.values();
        status.configuration.addresses = members
            .map(|it| (MemberId(it.id), it.member_address()))
            .collect();
        placement.on_replica_changed(2, ctx).unwrap();
        let mut reasons = placement.status(ctx).required_members;
        reasons.extend(
            placement
                .restart_blockers(ctx)
                .into_iter()
                .map(|it| it.code),
        );
        reasons.join(" ")
    };
    assert_eq!(check(cluster.member(0), Some(0), &[0, 1, 2]), "");
    assert_eq!(check(cluster.member(0), Some(0), &[0, 2]), "m-0 m-2");
    assert_eq!(check(cluster.member(0), None, &[]), "RangeElection");
    cluster.members.remove(&2);
    cluster.run(2);
    assert_eq!(check(cluster.member(0), Some(0), &[0, 1, 2]), "m-0 m-1");
    assert_eq!(check(cluster.member(0), Some(2), &[]), "RangeElection");
}

#[test]
fn usage_outlasts_a_change_of_leader_but_not_of_bounds() {
    let mut cluster = TestCluster::new(3);
    let TestMember { placement, ctx, .. } = cluster.member(1);
    let mut hot = range(0, 1, &[0, 1, 2]);
    hot.usage.is_hot = true;
    placement.gossip.publish(&hot, ctx);
    for (descriptor, is_hot) in [
        (hot.descriptor, true),
        (
            Descriptor {
                generation: 2,
                ..range(0, 2, &[0]).descriptor
            },
            false,
        ),
    ] {
        let replica = ctx.replicas.entry(descriptor.id).or_default();
        replica.descriptor = Some(descriptor.clone());
        (replica.status.term, replica.status.leader) = (2, Some(MemberId(2)));
        placement.on_replica_changed(descriptor.id, ctx).unwrap();
        let known = placement.gossip.directory.get(&descriptor).unwrap();
        assert_eq!((known.leader, known.usage.is_hot), (Some(2), is_hot));
    }
}
