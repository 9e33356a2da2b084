//! Batches: commands that run one after another in one session. Each succeeds or fails on its own.

use std::time::{Duration, Instant};

use quorate_geo_store_core::api::{Command, Error, MAX_RESPONSE_BYTES, Outcome};

use super::session::Session;

/// The most commands in a batch.
pub const MAX_BATCH_OPERATIONS: usize = 256;
/// No command starts later than this, so that the timeouts of a batch's commands do not add up.
const BATCH_TIMEOUT: Duration = Duration::from_secs(10);

/// A running batch.
pub struct Batch<'s> {
    session: &'s mut Session,
    started: Instant,
    /// The size of the encoded results so far. The caller adds to it.
    pub response_bytes: usize,
}

impl<'s> Batch<'s> {
    /// Starts a batch.
    pub fn new(session: &'s mut Session) -> Self {
        Self {
            session,
            started: Instant::now(),
            response_bytes: 0,
        }
    }

    /// Runs the next command, unless the batch has used up its time, response size or memory.
    pub async fn run(&mut self, command: Command) -> Result<Vec<Outcome>, Error> {
        if self.response_bytes > MAX_RESPONSE_BYTES {
            return Err(Error::TooLarge(format!(
                "not run, because the earlier results exceed {MAX_RESPONSE_BYTES} bytes; send it in another batch"
            )));
        }
        if self.started.elapsed() > BATCH_TIMEOUT {
            return Err(Error::Unavailable(format!(
                "not run, because the earlier operations took more than {BATCH_TIMEOUT:?}; send it in another batch"
            )));
        }
        if let Err(exhausted) = self.session.memory.try_keep(self.response_bytes) {
            return Err(Error::Unavailable(format!("not run, because {exhausted}")));
        }
        self.session.run(command).await
    }
}
