//! Tests that failing `quorate` commands print a clear error and exit with a non-zero code.

use std::net::TcpListener;

use rustix::process::Signal;

use crate::fixture::{Host, KIND, addresses, is_alive};

#[test]
fn without_an_up_every_command_says_that_nothing_supervises() {
    let host = Host::new();
    let manifest = host.manifest(3);
    let file = manifest.to_str().unwrap();
    for (command, arguments) in [
        ("get", &["pods"][..]),
        ("describe", &[KIND, "fake"]),
        ("apply", &["-f", file]),
        ("scale", &[KIND, "fake", "--replicas", "5"]),
        ("delete", &[KIND, "fake"]),
        ("logs", &["fake-rcl-0"]),
    ] {
        let printed = host.fails(command, arguments);
        assert!(
            printed.contains("no `quorate up` runs") && printed.contains("quorate up -f"),
            "{command}: {printed}"
        );
    }
    // The same after an `up` was killed.
    let mut host = Host::new();
    let members = host.start_three();
    host.signal_up(Signal::KILL);
    host.wait_up();
    assert!(
        host.fails("get", &["pods"])
            .contains("no `quorate up` runs")
    );
    assert!(members.iter().all(|(_, pid)| is_alive(*pid)));
}

#[test]
fn a_folder_has_one_up_and_two_folders_never_share_an_address() {
    let mut first = Host::new();
    first.start_three();
    let manifest = first.manifest(3);
    let printed = first.fails("up", &["-f", manifest.to_str().unwrap()]);
    assert!(
        printed.contains("is in use") && printed.contains("--state-dir"),
        "{printed}"
    );
    let mut second = Host::new();
    second.start_three();
    assert!(addresses(&first.pods()).is_disjoint(&addresses(&second.pods())));
    assert_eq!(first.wait_running(3).len(), 3);
}

#[test]
fn a_bad_resource_is_refused_before_anything_starts() {
    for (spec, named) in [
        ("members: 4", "members must be 1, 3, 5 or 7"),
        ("membres: 3", "spec.membres: unknown field"),
        ("members: three", "spec.members: "),
        ("limits: {keyBytes: []}", "spec.limits.keyBytes: "),
        ("limits: {maxKeyBytes: 0}", "spec.limits.maxKeyBytes: "),
        ("storage: {size: 1Mi}", "storage.size"),
    ] {
        let host = Host::new();
        let manifest = host.manifest_with(spec);
        let printed = host.fails("up", &["-f", manifest.to_str().unwrap()]);
        assert!(printed.contains(named), "{spec}: {printed}");
        assert_eq!(host.recorded(), []);
    }
    let host = Host::new();
    assert!(
        host.fails("up", &["-f", "/none.yaml"])
            .contains("/none.yaml")
    );
    assert!(host.fails("up", &[]).contains("nothing to run"));
}

#[test]
fn a_missing_binary_is_named() {
    let host = Host::new();
    let manifest = host.manifest(1);
    let file = manifest.to_str().unwrap();
    let printed = host.fails("up", &["-f", file, "--image", "x=/none/such"]);
    assert!(printed.contains("/none/such"), "{printed}");
    // A copy of `quorate` in its own folder has no member binaries next to it.
    let alone = host.folder.path().join("quorate");
    std::fs::copy(env!("CARGO_BIN_EXE_quorate"), &alone).unwrap();
    let output = loop {
        let output = std::process::Command::new(&alone)
            .args(["up", "-f", file])
            .env("QUORATE_STATE_DIR", host.state())
            .env("PATH", "/none")
            .output();
        match output {
            // A child forked by another test also holds the copy open until it execs.
            Err(error) if error.kind() == std::io::ErrorKind::ExecutableFileBusy => {}
            output => break output.unwrap(),
        }
    };
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(
        printed.contains("no binary for image") && printed.contains("--image"),
        "{printed}"
    );
}

#[test]
fn a_port_in_use_is_named() {
    let mut host = Host::new();
    let (manifest, image) = (host.manifest(1), host.image("healthy"));
    let arguments = ["-f", manifest.to_str().unwrap(), "--image", &image];
    host.start(&arguments);
    host.wait_running(1);
    let address = addresses(&host.pods()).pop_first().unwrap();
    host.signal_up(Signal::TERM);
    host.wait_up();
    let _taken = TcpListener::bind((address.as_str(), 7071)).unwrap();
    let printed = host.fails("up", &arguments);
    assert!(
        printed.contains("7071") && printed.contains(&address),
        "{printed}"
    );
}

#[test]
fn one_port_of_three_in_use_is_named() {
    let mut host = Host::new();
    host.start_three();
    let address = addresses(&host.pods()).pop_first().unwrap();
    host.signal_up(Signal::TERM);
    host.wait_up();
    let _taken = TcpListener::bind((address.as_str(), 7071)).unwrap();
    // If any member were Ready, `up` would continue without this one.
    let printed = host.fails("up", &["--image", &host.image("unready")]);
    assert!(
        printed.contains("7071") && printed.contains(&address),
        "{printed}"
    );
}
