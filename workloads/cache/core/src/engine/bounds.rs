//! Where things end: transactions, replies, values, leases and lives.

use super::tests::Client;
use super::*;

#[test]
fn an_exec_that_is_sent_elsewhere_ends_its_transaction() {
    let mut client = Client::new(Settings {
        cluster: true,
        ..Settings::default()
    });
    client.engine.serve(&Slots::all());
    client.check(&[("multi", "+OK"), ("set a 1", "+QUEUED")]);
    client.engine.serve(&Slots::none());
    assert!(matches!(client.send(["exec"]).0, Outcome::Elsewhere { .. }));
    client.engine.serve(&Slots::all());
    client.check(&[
        ("multi", "+OK"),
        ("set a 1", "+QUEUED"),
        ("set b 1", "+QUEUED"),
    ]);
    assert!(client.ask("exec").starts_with("-CROSSSLOT"));
    client.check(&[("get a", "$-1")]);
}
