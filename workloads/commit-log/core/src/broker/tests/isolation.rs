//! A broker that cannot reach an active controller.

use std::collections::BTreeSet;

use super::*;

/// Runs for two seconds, calling `meanwhile` every 100 ms. Returns the clients to disconnect.
fn disconnected(lab: &mut Harness, mut meanwhile: impl FnMut(&mut Harness)) -> BTreeSet<ClientId> {
    for _ in 0..20 {
        meanwhile(lab);
        lab.now += 100;
        lab.broker.tick(lab.now);
    }
    lab.broker.clients_to_disconnect().into_iter().collect()
}

#[test]
fn only_stalled_clients_are_disconnected() {
    let (mut lab, _idle) = Harness::with_topic();
    let [reader, writer] = [(); 2].map(|()| lab.broker.connect());
    lab.send(reader, 12, &fetch(0, 60_000));
    assert_eq!(
        disconnected(&mut lab, Harness::run_controller),
        [].into(),
        "the controller responds"
    );

    let write = |lab: &mut Harness| {
        let mut request = produce("a", ProducerStamp::NONE);
        request.topics[0].partitions[0].index = 1;
        lab.send(writer, 9, &request);
    };
    let served = |lab: &mut Harness| {
        lab.flush();
        write(lab);
    };
    assert_eq!(disconnected(&mut lab, served), [reader].into());
    lab.broker.disconnect(reader);
    assert_eq!(disconnected(&mut lab, write), [writer].into());
}
