//! What people see.

use super::*;

/// Offsets and values from somewhere on, and what comes next.
fn look(
    lab: &mut Lab,
    from: Option<Offset>,
    offsets: Offset,
    bytes: usize,
) -> (Vec<String>, Offset) {
    let look = lab.broker.look("t", 0, from, offsets, bytes).unwrap();
    let mut found = Vec::new();
    let looked = look.records(|record| {
        if found.len() == offsets as usize {
            return false;
        }
        let value = String::from_utf8_lossy(record.value.unwrap());
        found.push(format!("{}:{}", record.offset, value.trim()));
        true
    });
    (found, looked.next)
}

#[test]
fn records_are_seen_wherever_they_lie_and_only_when_they_are_acknowledged() {
    let (mut lab, client) = Lab::with_topic();
    for number in 0..40 {
        let text = format!("{number:500}");
        lab.ask(client, 9, &produce(&text, Stamp::NONE));
    }
    let expected = |range: std::ops::Range<Offset>| {
        let next = range.end;
        let found = range.map(|offset| format!("{offset}:{offset}"));
        (found.collect::<Vec<_>>(), next)
    };
    assert_eq!(look(&mut lab, None, 20, 1 << 20), expected(20..40));
    assert_eq!(look(&mut lab, Some(5), 3, 1 << 20), expected(5..8));
    assert_eq!(look(&mut lab, Some(5), 3, 500), expected(5..6));
    assert_eq!(look(&mut lab, Some(99), 3, 600), expected(40..40));
    lab.send(client, 9, &produce("later", Stamp::NONE));
    assert_eq!(look(&mut lab, None, 1, 600), expected(39..40));

    let all = lab.broker.look("t", 0, Some(0), 40, 1 << 20).unwrap();
    assert_eq!(all.there, 0..40);
    let mut left = 7;
    let looked = all.records(|_| {
        left -= 1;
        left > 0
    });
    assert_eq!((looked.next, looked.unreadable), (6, 0));
    let unknown = lab.broker.look("u", 0, None, 1, 1).map(drop);
    assert_eq!(unknown, Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
}

#[test]
fn of_a_group_it_is_seen_what_it_has_before_it() {
    let (mut lab, client) = Lab::with_groups();
    for _ in 0..3 {
        lab.ask(client, 9, &produce("a", Stamp::NONE));
    }
    assert_eq!(lab.broker.groups(), [""; 0]);
    let unknown = lab.broker.group_look("g").map(drop);
    assert_eq!(unknown, Err(ErrorCode::GROUP_ID_NOT_FOUND));
    let partition = CommitPartition {
        offset: 1,
        ..CommitPartition::default()
    };
    let topic = CommitTopic {
        name: "t".into(),
        partitions: vec![partition],
    };
    let request = OffsetCommitRequest {
        group: "g".into(),
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    lab.ask(client, 8, &request);
    assert_eq!(lab.broker.groups(), ["g"]);
    let seen = lab.broker.group_look("g").unwrap();
    assert_eq!((seen.state.as_str(), seen.members), ("Empty", 0));
    let read = ReadPartition {
        next: Some(1),
        end: Some(3),
        reader: None,
    };
    assert_eq!(seen.partitions, [(("t".to_owned(), 0), read)].into());
    let committed: Vec<_> = lab.broker.committed_offsets().collect();
    assert_eq!(committed, [("g", "t", 0, 1)]);
    assert_eq!(lab.broker.high_watermarks().next(), Some(("t", 0, 3)));
    assert_eq!(lab.broker.host_of_group("g"), Some("here"));
    assert!(lab.broker.hosts_of_groups().is_empty());
}

#[test]
fn the_leader_counts_partitions_whose_isr_has_shrunk() {
    let (mut lab, client) = Lab::with_groups();
    lab.ask(client, 9, &produce("a", Stamp::NONE));
    let own = lab.broker.settings.broker;
    let mut counts = |leader: i32, isr: &[i32]| {
        let state = std::sync::Arc::make_mut(&mut lab.broker.seat.state);
        let topic = state.topics.get_mut("t").unwrap();
        topic.least_in_sync = 2;
        topic.partitions.truncate(1);
        let partition = &mut topic.partitions[0];
        partition.replicas = vec![own, 8, 9];
        partition.leader = leader;
        partition.in_sync = isr.iter().copied().collect();
        let stats = lab.broker.isr_stats();
        (stats.under_replicated, stats.under_min_isr)
    };
    assert_eq!(counts(own, &[own, 8, 9]), (0, 0));
    assert_eq!(counts(own, &[own, 8]), (1, 0));
    assert_eq!(counts(own, &[own]), (1, 1));
    assert_eq!(counts(8, &[8]), (0, 0));
}
