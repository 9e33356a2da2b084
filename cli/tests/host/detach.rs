//! `quorate up --detach` and `quorate down`. The command table covers a successful startup.

use rustix::process::{Pid, Signal, getsid};

use crate::fixture::{Host, is_alive};

/// Stops the daemon even if a test fails.
struct Daemon<'a>(&'a Host);

impl Drop for Daemon<'_> {
    fn drop(&mut self) {
        self.0.run("down", &[]);
    }
}

#[test]
fn a_daemon_that_is_not_ready_in_time_runs_until_down() {
    let host = Host::new();
    let _daemon = Daemon(&host);
    // Fake members elect no leader.
    let (manifest, image) = (host.manifest(3), host.image("healthy"));
    let file = manifest.to_str().unwrap();
    let error = host.fails("up", &["-d", "--timeout=1s", "--image", &image, "-f", file]);
    assert!(error.contains("fake is not ready after 1s"), "{error}");
    assert!(error.contains("quorate down --state-dir"), "{error}");
    let members = host.wait_running(3);

    let read = |file: &str| std::fs::read_to_string(host.state().join(file)).unwrap();
    let pid = Pid::from_raw(read("up.lock").trim().parse().unwrap());
    assert_eq!(getsid(pid).ok(), pid, "it outlives its terminal");
    assert!(host.fails("up", &["-d"]).contains("is in use"));
    assert!(read("up.log").contains("fake: created"));

    assert!(host.ok("down", &[]).contains("stopped"));
    assert!(members.iter().all(|(_, pid)| !is_alive(*pid)));
    assert!(host.ok("down", &[]).contains("nothing is running"));
}

#[test]
fn a_daemon_that_cannot_start_fails_as_in_the_foreground() {
    let host = Host::new();
    assert!(host.ok("down", &[]).contains("nothing is running"));
    assert!(!host.state().exists());
    for arguments in [&[][..], &["-f", "absent.yaml"]] {
        let detached = host.fails("up", &[&["-d"], arguments].concat());
        assert_eq!(detached, host.fails("up", arguments));
    }
}

#[test]
fn down_stops_the_members_of_a_suspended_or_killed_up() {
    for signal in [Signal::STOP, Signal::KILL] {
        let mut host = Host::new();
        let members = host.start_three();
        host.signal_up(signal);
        assert!(host.ok("down", &[]).contains("stopped"));
        assert!(members.iter().all(|(_, pid)| !is_alive(*pid)));
        assert_eq!(host.wait_up().success(), signal == Signal::STOP);
    }
}
