//! Tests the harness: a crash that a test did not cause must fail it.

use rustix::process::Signal;

use crate::examples::start_example;
use crate::local_host::DEADLINE;
use crate::test_lock::lock_machine;

#[test]
#[should_panic(expected = "demo-che-0 ended with signal 6")]
fn a_member_that_aborts_fails_the_test_although_it_recovers() {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir().unwrap());
    let up = start_example("cache", folder.path()).unwrap();
    let members = up.members().unwrap();
    quorate_testkit::signal(members[0].pid, Signal::ABORT).unwrap();
    up.wait_restarted(&members, DEADLINE).unwrap();
    up.wait_ready("cache", "demo", DEADLINE).unwrap();
}
