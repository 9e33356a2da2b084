//! Tests of what a client without a password can do while Sentinel's discovery is open.

use super::tests::Client;
use crate::{Outcome, Publication, SWITCH_MASTER, Settings};

const NO_AUTH: &str = "-NOAUTH Authentication required. Send the password of the resource's binding, or use `quorate connect`";

fn client(is_discovery_open: bool) -> Client {
    Client::new(Settings {
        password: Some("secret".into()),
        is_discovery_open,
        ..Settings::default()
    })
}

#[test]
fn it_finds_the_primary_and_reaches_no_data() {
    client(false).check(&[
        ("sentinel masters", NO_AUTH),
        ("ping", NO_AUTH),
        ("subscribe a", NO_AUTH),
    ]);
    let mut client = client(true);
    assert!(matches!(
        client.send(["sentinel", "masters"]).0,
        Outcome::Server(_)
    ));
    assert!(client.request("hello 3").starts_with("%7"));
    client.check(&[("ping", "+PONG"), ("client setname a", "+OK")]);
    let reply = client.request("client maint_notifications on");
    assert!(reply.starts_with("-ERR unknown subcommand"), "{reply}");
    for request in [
        "get a",
        "publish +switch-master x",
        "ssubscribe a",
        "info",
        "client list",
        "client pause 1",
        "multi",
    ] {
        assert_eq!(client.request(request), NO_AUTH, "{request}");
    }
}

#[test]
fn it_receives_only_the_switch_of_the_primary() {
    let mut client = client(true);
    client.request("hello 3");
    client.request("psubscribe *");
    client.request("subscribe orders");
    assert!(client.engine.may_stay_connected(&client.session));
    assert_eq!(
        client.request(&format!("subscribe {}", "x".repeat(9000))),
        NO_AUTH
    );
    let count_pushes = |client: &mut Client, channel: &'static str| {
        client.engine.deliver(&Publication {
            is_sharded: false,
            channel: channel.into(),
            message: "x".into(),
        });
        client.engine.take_outbox().pushes.len()
    };
    assert_eq!(
        ["orders", SWITCH_MASTER].map(|it| count_pushes(&mut client, it)),
        [0, 1]
    );
    assert!(
        client
            .request("auth secret")
            .starts_with("-ERR Unsubscribe")
    );
    for request in [
        "unsubscribe",
        "punsubscribe",
        "auth secret",
        "subscribe orders",
    ] {
        assert!(!client.request(request).starts_with('-'), "{request}");
    }
    assert_eq!(count_pushes(&mut client, "orders"), 1);
}
