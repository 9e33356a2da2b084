//! Runs the unmodified h2spec HTTP/2 conformance suite against a RaftCluster member's client port.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::cluster::{Cluster, KIND, Spec};

const H2SPEC: &str = "github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible";
/// The known failure. The port also speaks HTTP/1.1, so an invalid preface gets an HTTP/1.1 error before the connection closes.
const KNOWN: [&str; 1] = ["× 2: Sends invalid connection preface"];

#[test]
#[ignore = "h2spec must be compiled, for a minute or two: make soak PART=processes/raft-cluster"]
fn h2spec_passes_except_for_known_failures() -> Result<()> {
    let one = Spec {
        members: 1,
        ..Spec::default()
    };
    let cluster = Cluster::start("http2", &one, &[])?;
    let endpoint = cluster.up.endpoints(KIND, "http2")?.remove(0);
    let address = endpoint.strip_prefix("http://").context("no TLS")?;
    let (host, port) = address.split_once(':').context("no port")?;
    let output = Command::new("go")
        .args(["run", H2SPEC, "--host", host, "--port", port])
        .args(["--path", "/kv/h2spec"])
        .output()
        .context("please install Go 1.27")?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    println!("{stdout}");
    ensure!(
        stdout.contains("tests, "),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let found = stdout.lines().map(str::trim);
    let found: BTreeSet<&str> = found.filter(|line| line.starts_with('×')).collect();
    ensure!(found == BTreeSet::from(KNOWN), "{found:?}");
    cluster.finish()
}
