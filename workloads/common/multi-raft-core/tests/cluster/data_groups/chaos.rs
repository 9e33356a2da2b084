//! Seeded splits and moves under power loss, partitions, and lost, duplicated and late messages.

use std::collections::{BTreeMap, BTreeSet};

use quorate_raft::Change;
use quorate_wire::MemberState;

use super::*;
use crate::harness::{DiskFault, sum};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

#[test]
fn splits_and_moves_lose_nothing() {
    (0..10).for_each(run_seed);
}

#[test]
#[ignore = "a longer run of the same test"]
fn splits_and_moves_lose_nothing_on_many_seeds() {
    let failed: Vec<_> = (10..400)
        .filter(|seed| std::panic::catch_unwind(|| run_seed(*seed)).is_err())
        .collect();
    assert!(failed.is_empty(), "seeds {failed:?}");
}

fn run_seed(seed: u64) {
    println!("seed {seed}");
    let mut net = cluster(2, |config| {
        sharded(config);
        config.election_timeout = SECOND / 5;
        config.heartbeat_interval = SECOND / 25;
        (config.max_log_bytes, config.max_segments) = (8 << 10, 2);
        config.segment_bytes = 4 << 10;
    });
    net.add("d");
    net.rng.seed(seed);
    (net.lose, net.duplicate) = (net.rng.u32(..8), net.rng.bool());
    let (mut late, mut last_group) = (Vec::new(), 2);
    let mut writes: BTreeMap<GroupId, Vec<u64>> = BTreeMap::new();
    let write = |command: String| {
        Request::Write(Write {
            session: None,
            command: command.into(),
        })
    };
    for _ in 0..1500 {
        net.group = net.rng.u64(2..=last_group);
        let name = NAMES[net.rng.usize(..NAMES.len())];
        match net.rng.u32(..100) {
            0..2 => _ = net.restart(name),
            2..4 => net.cut(name),
            4..6 => _ = net.disk_faults.insert(name.into(), DiskFault::StateHang),
            6..12 => {
                net.heal();
                net.disk_faults.clear();
            }
            12 if last_group < 7 && net.leader().is_some() => {
                last_group += 1;
                net.send_request(name, write(format!("split other {last_group}")));
            }
            13..50 => change_membership(&mut net, name),
            50..70 => {
                let copies = net
                    .rng
                    .choose_multiple(late.iter(), 8)
                    .into_iter()
                    .cloned()
                    .collect();
                net.deliver_late(copies);
            }
            _ => {
                let request = net.send_request(name, write("add k 1".into()));
                writes.entry(net.group).or_default().push(request);
            }
        }
        for _ in 0..net.rng.u32(..6) {
            net.advance();
            assert_no_message_storm(&net);
            late.extend(net.copies());
        }
        late.drain(..late.len().saturating_sub(2000));
        for name in NAMES {
            assert_ne!(
                net.state(name),
                MemberState::Damaged,
                "{:?}",
                net.groups(name).reason()
            );
        }
    }
    net.heal();
    net.disk_faults.clear();
    net.lose = 0;
    net.run_for(SECOND * 6);
    for (group, requests) in writes {
        net.group = group;
        check_group(&mut net, &requests);
    }
}

/// Duplication makes an endless exchange of messages grow exponentially.
fn assert_no_message_storm(net: &Net) {
    let in_flight = net.copies();
    if let Some((to, from, bytes)) = in_flight.get(5_000) {
        let message = decode_message(bytes.clone()).unwrap();
        let replicas = NAMES.map(|name| (net.id(name), net.groups(name).status(message.group)));
        panic!("a storm of {message:?} from {from} to {to}: {replicas:?}");
    }
}

/// Adds, promotes or removes a member's replica, without waiting for the result.
fn change_membership(net: &mut Net, name: &str) {
    let Some(leader) = net.leader() else { return };
    let Some(replica) = net.replica(&leader) else {
        return;
    };
    let (id, configuration) = (net.id(name), &replica.configuration);
    let change = if !configuration.contains(id) {
        Change::AddLearner(id, net.members[name].member_address())
    } else if !configuration.is_voter(id) {
        Change::Reconfigure {
            promote: [id].into(),
            remove: [].into(),
        }
    } else if configuration.voters.len() > 2 {
        Change::Reconfigure {
            promote: [].into(),
            remove: [id].into(),
        }
    } else {
        return;
    };
    let expected = replica.configuration_index;
    net.send_request(&leader, Request::Change { expected, change });
}

fn check_group(net: &mut Net, requests: &[u64]) {
    let (mut sums, mut unknown) = (BTreeSet::new(), 0);
    for request in requests {
        match net.replies.get(request) {
            Some(Reply::Outcome {
                outcome: Outcome::Response(response),
                ..
            }) => {
                assert!(
                    sums.insert(sum(response)),
                    "two writes returned the same sum"
                );
            }
            Some(Reply::Refused(_)) => {}
            _ => unknown += 1,
        }
    }
    let group = net.group;
    if NAMES.iter().all(|name| net.replica(name).is_none()) {
        return assert!(group > 2 && sums.is_empty(), "group {group} is lost");
    }
    let leader = net.wait_leader();
    let (total, status) = (
        net.value(&leader, "k"),
        net.replica(&leader).unwrap().clone(),
    );
    assert!(sums.last() <= Some(&total) && total <= sums.len() as u64 + unknown);
    assert_eq!(
        status.caught_up,
        status.configuration.members(),
        "group {group}"
    );
    for name in NAMES {
        if status.configuration.contains(net.id(name)) {
            assert_eq!(net.value(name, "k"), total);
            assert_eq!(
                net.replica(name).unwrap().configuration,
                status.configuration
            );
            assert!(
                net.groups(name).is_quiescent(group),
                "group {group} on {name}"
            );
        } else if let Some(stale) = net.replica(name) {
            // Only a replica whose peers have all left needs the workload's help.
            assert!(!stale.configuration.contains(net.id(&leader)) || stale.is_reconfiguring);
            let removed_at = Some(status.configuration_index);
            assert_eq!(net.call(name, Request::Destroy { removed_at }), Reply::Done);
        }
    }
}
