//! A network namespace with only loopback, from which an outside suite can reach neither AWS nor
//! the machine's own servers.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::test_lock::lock_machine;

const MARKER: &str = "QUORATE_TEST_IS_ISOLATED";

/// Starts the current test again in a new namespace, and runs `body` only there. Downloads must
/// precede the call, and be cached.
pub fn isolated(body: impl FnOnce() -> Result<()>) -> Result<()> {
    if std::env::var_os(MARKER).is_some() {
        return body();
    }
    let (_lock, thread) = (lock_machine(), std::thread::current());
    let ended = Command::new("unshare")
        .args([
            "--net",
            "sh",
            "-c",
            r#"ip link set lo up && exec "$@""#,
            "-",
        ])
        .arg(std::env::current_exe()?)
        .arg(thread.name().context("the test has no name")?)
        .args(["--exact", "--include-ignored", "--nocapture"])
        .env(MARKER, "1")
        .stderr(Stdio::inherit())
        .output()?;
    let printed = String::from_utf8_lossy(&ended.stdout);
    ensure!(
        ended.status.success() && printed.contains("ok. 1 passed"),
        "{printed}"
    );
    print!("{printed}");
    Ok(())
}
