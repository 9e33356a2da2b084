//! A broker that cannot reach an active controller.

use super::*;

/// Runs for two seconds, calling `meanwhile` every 100 ms. Returns the clients to disconnect.
fn stranded(lab: &mut Lab, mut meanwhile: impl FnMut(&mut Lab)) -> BTreeSet<ClientId> {
    for _ in 0..20 {
        meanwhile(lab);
        lab.now += 100;
        lab.broker.tick(lab.now);
    }
    lab.broker.stranded().into_iter().collect()
}

#[test]
fn those_who_wait_in_vain_are_hung_up_on_and_nobody_else() {
    let (mut lab, _idle) = Lab::with_topic();
    let [reader, writer] = [(); 2].map(|()| lab.broker.connect());
    lab.send(reader, 12, &fetch(0, 60_000));
    assert_eq!(stranded(&mut lab, Lab::decide), [].into(), "the controller responds");

    let write = |lab: &mut Lab| {
        let mut request = produce("a", Stamp::NONE);
        request.topics[0].partitions[0].index = 1;
        lab.send(writer, 9, &request);
    };
    let served = |lab: &mut Lab| {
        lab.flush();
        write(lab);
    };
    assert_eq!(stranded(&mut lab, served), [reader].into());
    lab.broker.disconnect(reader);
    assert_eq!(stranded(&mut lab, write), [writer].into());
}
