//! Tests of the live table's keys, in a pseudo-terminal.

use std::io::Write;
use std::time::Duration;

use crate::fixture::{Host, is_alive};

const SOON: Duration = Duration::from_secs(10);

#[test]
fn a_key_tells_of_the_keys_and_another_ends_up() {
    let mut host = Host::new();
    let (manifest, image) = (host.manifest(3), host.image("healthy"));
    let mut keyboard =
        host.start_in_terminal(&["-f", manifest.to_str().unwrap(), "--image", &image]);
    let members = host.wait_running(3);
    let said = |words: &'static str| move |host: &Host| host.said().contains(words).then_some(());
    host.wait_for("hint", SOON, said("?: help   q: quit"));
    keyboard.write_all(b"x?").unwrap();
    host.wait_for("help", SOON, said("stop the members and keep their data"));
    keyboard.write_all(b"q").unwrap();
    assert_eq!(host.wait_up().code(), Some(0), "{}", host.said());
    assert!(members.iter().all(|(_, pid)| !is_alive(*pid)));
    assert!(host.said().contains("stopped; everything is kept"));
}
