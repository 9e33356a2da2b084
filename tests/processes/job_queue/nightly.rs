//! The nightly example under `quorate up`.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::Result;
use quorate_testkit::job_queue::{Nightly, WebhookReceiver};
use quorate_testkit::{Up, is_soak};

use super::queue::DEADLINE;
use crate::test_lock::{lock_machine, quorate};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/job-queue/nightly");

#[test]
#[ignore = "slow: make soak PART=processes/job-queue"]
fn the_nightly_example_survives_an_upgrade_and_a_lost_scratch_disk() -> Result<()> {
    let _lock = lock_machine();
    let (folder, example) = (tempfile::tempdir()?, Path::new(EXAMPLE));
    let receiver = WebhookReceiver::bind(Ipv4Addr::LOCALHOST.into())?;
    let manifest = Nightly::manifest(example, &receiver)?;
    let file = folder.path().join("queue.yaml").display().to_string();
    std::fs::write(&file, &manifest)?;
    let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", &file])?;
    up.wait_ready("jobqueue", "demo", DEADLINE)?;
    let old = up.members()?;
    let jobs = |arguments: &[&str]| up.run(&[&["jobs"], arguments].concat());
    let nightly = Nightly {
        example,
        receiver: &receiver,
        jobs: &jobs,
        start_upgrade: &|| {
            std::fs::write(&file, format!("{manifest}  logging: {{ format: Json }}\n"))?;
            up.run(&["apply", "-f", &file])?;
            up.wait("a worker drains", DEADLINE, || {
                Ok(jobs(&["top"])?.contains("Drain"))
            })
        },
        finish_upgrade: &|| {
            up.wait_restarted(&old, DEADLINE)?;
            up.wait_ready("jobqueue", "demo", DEADLINE)
        },
    };
    nightly.check(if is_soak() { 2000 } else { 100 })
}
