//! A lock that serializes the tests on real processes within one runner.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// The lock that the running test holds.
pub fn lock_machine() -> MutexGuard<'static, ()> {
    ONE_AT_A_TIME
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// The `quorate` binary under test, with the other shipped binaries beside it: cargo's, or that in
/// the absolute folder `QUORATE_TEST_BINARIES`, such as the `bin/` of a tarball.
pub fn quorate() -> PathBuf {
    match std::env::var_os("QUORATE_TEST_BINARIES") {
        Some(folder) => PathBuf::from(folder).join("quorate"),
        None => PathBuf::from(env!("CARGO_BIN_EXE_quorate")),
    }
}
