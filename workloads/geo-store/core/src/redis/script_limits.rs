//! The time and memory limits of scripts.
//!
//! A client retries an aborted script unchanged, so a limit stops a sweep over a backlog for good.
//! The time limit therefore spares a script that keeps calling commands, and the memory limits
//! follow the member's memory request.

use std::time::Duration;

use quorate_lua::Abort;

use crate::api::MAX_RESPONSE_BYTES;

/// The limit for all scripts of a request. A member whose step takes twice as long is restarted.
pub(super) const MAX_TIME: Duration = Duration::from_secs(60);
/// How long an isolated script may run without calling a command. It blocks its member meanwhile.
pub(super) const MAX_IDLE_TIME: Duration = Duration::from_secs(1);
/// Each this many bytes of heap add [`MAX_IDLE_TIME`] once more.
const HEAP_BYTES_PER_IDLE_TIME: usize = 8 << 20;

/// What one script may hold, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScriptLimits {
    pub heap_bytes: usize,
    /// The script's reply, and a range of a list or sorted set that it reads.
    pub reply_bytes: usize,
    /// Also bounds the removals of a request outside a script.
    pub write_bytes: usize,
}

impl ScriptLimits {
    /// What every member allows. Scripts that are not isolated run concurrently, and get no more.
    pub const MIN: Self = Self {
        heap_bytes: 16 << 20,
        reply_bytes: MAX_RESPONSE_BYTES,
        write_bytes: 16 << 20,
    };

    /// The error of a script that has exceeded a limit.
    pub(super) fn describe(&self, abort: Abort, is_isolated: bool) -> String {
        let (subject, bytes) = match abort {
            Abort::Time => return describe_timeout(is_isolated),
            Abort::Reply => ("a reply", self.reply_bytes),
            Abort::Writes => ("its writes", self.write_bytes),
            _ => ("its heap", self.heap_bytes),
        };
        let remedy = if is_isolated {
            "Raise spec.resources.requests.memory"
        } else {
            "Give its keys the same hash tag"
        };
        format!(
            "OOM Script exceeded the memory limit of {subject} ({} MiB). {remedy}, or handle less data at once. {}",
            bytes >> 20,
            describe_writes(is_isolated)
        )
    }
}

/// How long an isolated script with a heap of this size may run until its next command.
pub(super) fn idle_time(heap_bytes: usize) -> Duration {
    MAX_IDLE_TIME * (1 + heap_bytes / HEAP_BYTES_PER_IDLE_TIME) as u32
}

fn describe_timeout(is_isolated: bool) -> String {
    let limits = if is_isolated {
        format!("{MAX_IDLE_TIME:?} without calling a command, or {MAX_TIME:?} in total")
    } else {
        format!("{MAX_TIME:?}")
    };
    let writes = describe_writes(is_isolated);
    format!("ERR Script ran for more than {limits}. Do less in one script. {writes}")
}

fn describe_writes(is_isolated: bool) -> &'static str {
    if is_isolated {
        "Its writes were undone."
    } else {
        "Its writes remain, because they span members."
    }
}
