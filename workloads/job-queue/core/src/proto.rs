//! The generated protobuf messages.

include!(concat!(env!("OUT_DIR"), "/quorate.jobqueue.v1.rs"));

impl Exit {
    /// Whether the process ended by itself, with code 0 and no error.
    pub fn is_success(&self) -> bool {
        self.cause() == Cause::Exited && self.code == Some(0) && self.error.is_empty()
    }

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

impl Stream {
    /// The name in the HTTP API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }
}
