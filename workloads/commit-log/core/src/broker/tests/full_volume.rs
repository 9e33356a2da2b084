//! Tests of how a broker gets out of a full volume.

use super::*;

fn with_record() -> Harness {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce(&"a".repeat(1000), ProducerStamp::NONE));
    lab
}

#[test]
fn deleting_all_records_frees_the_active_segment() {
    let mut lab = with_record();
    let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
    partition.advance_start_offset(1);
    assert_eq!(partition.log().unwrap().bytes(), 0);
    assert_eq!(lab.restart().broker.committed_range("t", 0), Some(1..1));
}

#[test]
fn a_recovery_without_space_fails_the_start_and_keeps_the_log() {
    let lab = with_record();
    lab.disk.fail_after(Some(0));
    let opened = Broker::open(Arc::new(lab.disk.clone()), Harness::settings(), 0);
    assert!(opened.is_err_and(|error| crate::log::is_full(&error)));
    lab.disk.fail_after(None);
    assert_eq!(lab.restart().broker.committed_range("t", 0), Some(0..1));
}
