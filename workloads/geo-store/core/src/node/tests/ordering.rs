//! The order of writes within a region, at the default consistency levels.

use super::*;

fn value_and_expiry(cluster: &mut Cluster, at: usize) -> (String, Option<u64>) {
    match cluster.read(at, ReadLevel::One, get(None)) {
        Outcome::Value(Some(item)) => (show(&item.value), item.description.expires_at_ms),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_write_replaces_an_acknowledged_one_that_its_replica_has_missed() {
    let expiry = Some(START_MS + 900_000);
    for (first, second, expiry) in [
        (increment(5), vec![Delete, set("0")], None),
        (set("old"), vec![Delete, set("0"), Expire(expiry)], expiry),
        (
            set_as(DataType::LwwRegister, "ahead", Some(START_MS + 9)),
            vec![set("0")],
            None,
        ),
    ] {
        let mut cluster = Cluster::start();
        cluster.lose_deltas_to_member_2();
        cluster.write(0, WriteLevel::Quorum, first);
        let command = command("k", second);
        cluster
            .send(
                2,
                Request {
                    command,
                    ..request(Delete)
                },
            )
            .0
            .unwrap();
        cluster.wait(3000);
        for at in 0..3 {
            assert_eq!(value_and_expiry(&mut cluster, at), ("0".into(), expiry));
        }
    }
}

#[test]
fn a_pipeline_runs_in_order_however_its_quorum_reads_end() {
    for (are_lost, expected) in [(false, "21"), (true, "1")] {
        let mut cluster = Cluster::start();
        if are_lost {
            cluster.is_lost = |_, it| matches!(it, Message::Read(_));
        }
        for operation in [set("10"), set("20"), increment(1)] {
            cluster.step(0, Input::Request(0, request(operation)));
        }
        cluster.messages.make_contiguous().reverse();
        cluster.wait(3000);
        assert_eq!(value_and_expiry(&mut cluster, 0).0, expected);
        assert!(cluster.nodes[0].0.pending.queues.is_empty());
    }
}
