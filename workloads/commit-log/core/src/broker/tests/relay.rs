//! Tests of requests that a broker relays for the HTTP API.

use std::sync::mpsc::{Receiver, TryRecvError, channel};

use super::*;
use crate::cluster::{Message, RelayResponse};

fn relay(lab: &mut Harness, to: i32, identity: Identity) -> Receiver<Bytes> {
    let (sender, receiver) = channel();
    let then = Box::new(move |response| sender.send(response).unwrap());
    lab.broker.relay(
        to,
        identity,
        frame(9, &produce("a", ProducerStamp::NONE)),
        then,
        lab.now,
    );
    receiver
}

#[test]
fn a_request_is_relayed_only_to_a_live_broker() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.fence(9);
    for to in 7..=10 {
        relay(&mut lab, to, Identity::default());
    }
    assert_eq!(
        lab.recipients(|it| matches!(it, Message::RelayRequest(_))),
        [7, 8]
    );
}

#[test]
fn a_relayed_request_is_served_with_its_senders_identity() {
    let mut lab = Harness::secured();
    #[rustfmt::skip]
    let cases = [
        (None, true, Some(Ok(0))),
        // A broker's own batch is appended only at the offset that it names.
        (None, true, Some(Err(ErrorCode::OFFSET_OUT_OF_RANGE))),
        (Some("admin"), false, Some(Ok(1))),
        (Some("alice"), false, Some(Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED))),
        (None, false, None),
    ];
    let sent = cases.map(|(user, is_broker, _)| {
        relay(
            &mut lab,
            7,
            Identity {
                user: user.map(Into::into),
                is_broker,
                ..Default::default()
            },
        )
    });
    let before = lab.broker.connect();
    lab.run_controller();
    lab.flush();
    lab.run_controller();
    let decode = |frame| {
        read_response::<ProduceRequest>(&mut Reader::new(frame, 100), 9)
            .unwrap()
            .1
            .base_offset()
    };
    assert_eq!(
        sent.map(|it| it.try_recv().ok().map(decode)),
        cases.map(|it| it.2)
    );
    assert!((1..=5).all(|n| lab.broker.clients.session(before + n).is_none()));
}

#[test]
fn a_relay_ignores_responses_for_another_process_and_expires_after_six_seconds() {
    let mut lab = Harness::with_peers(&[&[7]]);
    let pending = relay(&mut lab, 8, Identity::default());
    lab.broker.on_relayed_response(RelayResponse {
        number: 1,
        ..Default::default()
    });
    for (time, expected) in [
        (5900, TryRecvError::Empty),
        (100, TryRecvError::Disconnected),
    ] {
        lab.advance_isolated(time);
        assert_eq!(pending.try_recv(), Err(expected));
    }
}
