//! The generated protobuf messages.
#![expect(missing_docs, reason = "generated code")]

include!(concat!(env!("OUT_DIR"), "/quorate.jobqueue.v1.rs"));

impl Exit {
    /// The process was stopped from outside, or never started.
    pub fn interrupted(error: impl Into<String>) -> Self {
        Self {
            cause: Cause::Interrupted.into(),
            ..Self::failed(error)
        }
    }

    /// The job is at fault, but has no exit code.
    pub fn failed(error: impl Into<String>) -> Self {
        Self {
            error: error.into(),
            ..Self::default()
        }
    }
}
