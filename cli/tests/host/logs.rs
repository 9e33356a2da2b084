//! `quorate logs` of a whole resource.

use std::fs;
use std::time::Duration;

use rustix::process::Signal;

use crate::fixture::{Host, KIND, signal};

#[test]
fn the_logs_of_a_resource_include_restarts_and_replaced_pods() {
    let mut host = Host::new();
    let members = host.start_three();
    let resource = format!("{KIND}/fake");
    let file = host.output().with_extension("followed");
    let mut following = host
        .command("logs")
        .args([&resource, "-f"])
        .stdout(fs::File::create(&file).unwrap())
        .spawn()
        .unwrap();
    let wait_for_starts = |expected: [usize; 3]| {
        host.wait_for("line for each start", Duration::from_secs(60), |_| {
            let text = fs::read_to_string(&file).unwrap();
            let starts = [0, 1, 2].map(|n| {
                text.matches(&format!("[fake-rcl-{n}] fake-rcl-{n} at "))
                    .count()
            });
            (starts == expected).then_some(())
        });
    };
    wait_for_starts([1, 1, 1]);
    assert!(
        host.fails("logs", &[&resource, "--previous"])
            .contains("no previous")
    );
    assert_eq!(host.ok("logs", &[&resource, "--tail=0"]), "");
    assert_eq!(
        host.ok("logs", &[&resource, "--tail=1", "--since=7d"])
            .lines()
            .count(),
        3
    );

    signal(members[0].1, Signal::KILL);
    host.ok("delete", &["pod/fake-rcl-1"]);
    wait_for_starts([2, 2, 1]);
    let previous = host.ok("logs", &[&resource, "--previous"]);
    assert_eq!(previous.matches("fake-rcl-0 at ").count(), 1, "{previous}");
    assert!(!previous.contains("fake-rcl-2"), "{previous}");
    following.kill().unwrap();
    following.wait().unwrap();
}
