//! Tests of one state folder under `quorate up` with and without `--insecure`.

use rustix::process::Signal;
use serde_json::Value;

use crate::fixture::{Host, KIND};

/// Whether the stored spec opts out of the password, and out of TLS.
fn opt_outs(host: &Host) -> [bool; 2] {
    let spec: Value = host.json(&[KIND, "fake"])["spec"].take();
    [
        spec["auth"]["anonymous"] == true,
        spec["tls"]["clients"] == "Plaintext",
    ]
}

fn restart(host: &mut Host, flags: &[&str]) {
    host.signal_up(Signal::TERM);
    host.wait_up();
    let image = host.image("healthy");
    host.start(&[&["--image", &image], flags].concat());
    host.wait_running(3);
}

/// Standard output, or standard error after a failure.
fn run(host: &Host, command: &str, spec: &str) -> Result<String, String> {
    let mut words = command.split(' ');
    let mut command = host.command(words.next().unwrap());
    let output = command
        .args(words)
        .arg("-f")
        .arg(host.manifest_with(spec))
        .output()
        .unwrap();
    if output.status.success() {
        Ok(String::from_utf8(output.stdout).unwrap())
    } else {
        Err(String::from_utf8(output.stderr).unwrap())
    }
}

#[test]
fn the_flag_does_not_open_an_existing_resource() {
    let mut host = Host::new();
    host.start_three();
    restart(&mut host, &["--insecure"]);
    assert!(
        run(&host, "apply", "members: 3")
            .unwrap()
            .contains("unchanged")
    );
    assert_eq!(opt_outs(&host), [false, false]);
}

#[test]
fn an_insecure_resource_is_locked_only_on_request() {
    let mut host = Host::new();
    let (manifest, image) = (host.manifest(3), host.image("healthy"));
    host.start(&[
        "--insecure",
        "-f",
        manifest.to_str().unwrap(),
        "--image",
        &image,
    ]);
    host.wait_running(3);
    assert_eq!(opt_outs(&host), [true, true]);
    assert!(
        std::fs::read_to_string(host.output())
            .unwrap()
            .contains("insecure: ")
    );
    for command in ["apply", "apply --dry-run=server", "plan"] {
        let output = run(&host, command, "members: 3").unwrap();
        assert!(
            output.contains("unchanged") && !output.contains("auth"),
            "{output}"
        );
    }

    restart(&mut host, &[]);
    let refusal = run(&host, "apply", "members: 3").unwrap_err();
    assert!(
        refusal.contains("spec.auth") && refusal.contains("spec.tls"),
        "{refusal}"
    );
    assert_eq!(opt_outs(&host), [true, true]);
    run(
        &host,
        "apply",
        "{members: 3, auth: {}, tls: {clients: Tls}}",
    )
    .unwrap();
    assert_eq!(opt_outs(&host), [false, false]);
}
