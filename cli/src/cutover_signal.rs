//! The signal by which the user tells an import that the source's writers have stopped.
//!
//! An idle source proves nothing, because a writer may only pause. The first SIGINT or SIGTERM
//! requests the cutover, and the second ends the process.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use anyhow::Result;
use tokio::signal::unix::{SignalKind, signal};

static IS_LISTENING: AtomicBool = AtomicBool::new(false);
static HAS_ARRIVED: AtomicBool = AtomicBool::new(false);

/// Whether the user has sent the signal. Before the first call, a signal ends the process as usual.
pub(crate) fn has_arrived() -> Result<bool> {
    if !IS_LISTENING.swap(true, Relaxed) {
        listen()?;
    }
    Ok(HAS_ARRIVED.load(Relaxed))
}

fn listen() -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let say = |line| drop(writeln!(std::io::stderr(), "{line}"));
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            if HAS_ARRIVED.swap(true, Relaxed) {
                say("aborted: the target is incomplete");
                std::process::exit(1);
            }
            say("finishing once the source has no more writes; press Ctrl-C again to abort");
        }
    });
    Ok(())
}
