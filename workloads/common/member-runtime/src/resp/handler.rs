//! What a kind implements to serve the Redis protocol.

use quorate_resp::Parser;
use quorate_server_base::client_memory::Reservation;

/// The commands of one connection.
pub trait Handler: Send + 'static {
    /// Executes complete commands from `input`, appends their replies to `output`, and returns the bytes consumed. It may stop
    /// early to have `output` written, and is then called again with the rest.
    fn process(
        &mut self,
        parser: &mut Parser,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> impl Future<Output = usize> + Send;

    /// The memory of the replies that [`Self::process`] has appended, if the kind reserves it.
    fn take_reply_memory(&mut self) -> Option<Reservation> {
        None
    }

    /// Whether the connection closes after the pending replies.
    fn is_closing(&self) -> bool;

    /// Returns when [`Self::process`] has work without further input. It must be cancel-safe.
    fn woken(&mut self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    /// Whether a command waits, so that no input is consumed.
    fn is_blocked(&self) -> bool {
        false
    }

    /// The size of the commands that were consumed and are kept, as in a transaction.
    fn queued_bytes(&self) -> usize {
        0
    }
}
