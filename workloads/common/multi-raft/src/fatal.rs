//! Fatal errors of the multi-Raft runtime. They are returned to `main`, which exits; no inner code ends the process.

use quorate_store::LogError;

/// The exit code that main should end with on a [`Fatal`]: EX_SOFTWARE of sysexits.h.
pub const EXIT_CODE: u8 = 70;

/// An error after which the process must exit and restart.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// A WAL write or fsync failed. The disk contents are now unknown to this process (fsyncgate, 2018), so a new
    /// process must read them again.
    #[error("the log cannot be written: {0}; check the disk, then start the member again")]
    Log(#[from] LogError),
    /// The state cannot be read or written. As with the WAL, a new process must reopen it.
    #[error("{0}; check the disk and its free space, then start the member again")]
    State(String),
    /// While this build was running, the group was raised to a feature level that it does not support.
    #[error(
        "the group was raised to feature level {0}, which this build does not support: start a later version"
    )]
    UnknownLevel(u32),
    /// This build does not understand a committed entry or the stored state. The text names the cause and the next step.
    #[error("{0}")]
    Unsupported(String),
    /// A write was requested although the WAL is damaged.
    #[error("a write was requested although the log is damaged")]
    NoLog,
    /// A required thread or task ended.
    #[error("{0} ended unexpectedly; see the earlier log lines for the cause")]
    Ended(&'static str),
}
