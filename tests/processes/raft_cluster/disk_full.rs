//! Tests a RaftCluster on disks that have less space than a whole log segment.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::cluster::{Cluster, DEADLINE, KIND, Spec};

const CAPACITY_BYTES: u64 = 4 << 30;
/// The normal size of a log segment: the default of `quorate_multi_raft_core::Config`.
const SEGMENT_BYTES: u64 = 64 << 20;
/// Above the reserve, so that writes are accepted, but less than four segments.
const SHORT_BYTES: u64 = 192 << 20;

/// The status and body of a curl request.
fn curl(arguments: &[&str]) -> Result<(String, String)> {
    let output = Command::new("curl")
        .args(["-sS", "--max-time", "10", "-w", "\n%{http_code}"])
        .args(arguments)
        .output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{arguments:?}: {printed}");
    let text = String::from_utf8(output.stdout)?;
    let (body, status) = text.rsplit_once('\n').context("no status")?;
    Ok((status.to_owned(), body.to_owned()))
}

/// Sizes of the segments of all members' logs.
fn segments(folder: &Path) -> Result<Vec<u64>> {
    let mut sizes = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        // The file may have been deleted since it was listed.
        let Ok(metadata) = entry.metadata() else {
            continue;
        };
        let name = entry.file_name();
        let is_segment = name.to_str().and_then(|name| name.strip_suffix(".log"));
        if metadata.is_dir() {
            sizes.extend(segments(&entry.path())?);
        } else if is_segment.is_some_and(|name| name.len() == 20) {
            sizes.push(metadata.len());
        }
    }
    Ok(sizes)
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn a_log_rolls_to_a_smaller_segment_when_space_is_short() -> Result<()> {
    let spec = Spec::default();
    let (mut cluster, disk) = Cluster::start_on_disk("short", &spec, &[], CAPACITY_BYTES)?;
    let large = cluster.state().join("large");
    std::fs::write(&large, vec![7; 1 << 20])?;
    let large = format!("@{}", large.display());
    let result = cluster.measure_fault("logs roll on a short disk", |cluster| {
        let before = cluster.members()?;
        let endpoint = cluster.up.endpoints(KIND, &cluster.name)?.remove(0);
        let url = format!("{endpoint}/kv/large");
        cluster.up.wait("a smaller segment", DEADLINE, || {
            // Other files grow too, so reset the free space before every write.
            disk.set_capacity(disk.used() + SHORT_BYTES);
            curl(&["-X", "PUT", "--data-binary", &large, &url])?;
            Ok(segments(disk.path())?
                .iter()
                .any(|size| (1..SEGMENT_BYTES).contains(size)))
        })?;
        disk.set_capacity(CAPACITY_BYTES);
        cluster.wait_ready(DEADLINE)?;
        ensure!(cluster.members()? == before, "{before:?}");
        Ok(())
    });
    cluster.finish_after(result)
}
