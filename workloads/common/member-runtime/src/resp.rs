//! A Redis protocol listener: the connection limit, TLS, the read loop and the drain. The kind executes the commands.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_resp::{Limits, Parser};
use quorate_server_base::accept::{Acceptor, Incoming};
use quorate_server_base::tls::Tls;
use quorate_server_base::write_timeout::WriteTimeout;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// A connection is closed if the client reads no replies for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Idle time before TCP keepalive probes start.
const KEEPALIVE: Duration = Duration::from_secs(15);
/// The minimum free space in the read buffer.
const READ_BYTES: usize = 4096;
/// The read buffer grows up to this size while a pipeline fills it. Larger buffers are freed after their request or reply.
const MAX_IDLE_BUFFER_BYTES: usize = 64 << 10;

/// The most input that may wait behind a blocked command.
const MAX_BLOCKED_INPUT_BYTES: usize = 8 << 20;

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
}

/// A listener and its configuration.
pub struct RespListener {
    /// An open listener.
    pub listener: TcpListener,
    /// The certificates, if clients speak TLS.
    pub tls: Option<Arc<Tls>>,
    /// The limit on concurrent connections.
    pub max_connections: usize,
    /// The request limits of a new connection.
    pub limits: Limits,
}

impl RespListener {
    /// Accepts connections until `stop`, then finishes the pending replies.
    pub async fn serve<H: Handler>(self, stop: CancellationToken, mut handler: impl FnMut() -> H) {
        let acceptor = Acceptor {
            serves_overflow: true,
            keepalive: Some(KEEPALIVE),
            ..Acceptor::new("redis", self.listener, self.tls, self.max_connections)
        };
        let limits = self.limits;
        let serve = |incoming| connection(incoming, handler(), limits, stop.clone());
        acceptor.run(stop.cancelled(), serve).await.wait().await;
    }
}

async fn connection(
    incoming: Incoming,
    mut handler: impl Handler,
    limits: Limits,
    stop: CancellationToken,
) -> io::Result<()> {
    let is_over_limit = incoming.is_over_limit;
    let mut conn = WriteTimeout::new(incoming.handshake().await?, WRITE_TIMEOUT);
    if is_over_limit {
        conn.write_all(b"-ERR max number of clients reached\r\n")
            .await?;
        return conn.shutdown().await;
    }
    let mut parser = Parser::new(limits);
    let (mut input, mut output) = (Vec::new(), Vec::new());
    let mut read_bytes = READ_BYTES;
    while !handler.is_closing() {
        input.reserve(read_bytes);
        let read = tokio::select! {
            // Reading comes before waking, so that a client that has left pops nothing.
            biased;
            () = stop.cancelled() => break,
            read = conn.read_buf(&mut input) => Some(read?),
            () = handler.woken() => None,
        };
        if read == Some(0) {
            break;
        }
        if handler.is_blocked() && input.len() > MAX_BLOCKED_INPUT_BYTES {
            let error = b"-ERR too many commands wait behind a blocked one\r\n";
            conn.write_all(error).await?;
            break;
        }
        if read >= Some(read_bytes) {
            read_bytes = MAX_IDLE_BUFFER_BYTES.min(read_bytes * 2);
        }
        let mut at = 0;
        while !handler.is_closing() {
            let consumed = handler.process(&mut parser, &input[at..], &mut output);
            let consumed = consumed.await;
            conn.write_all(&output).await?;
            conn.flush().await?;
            output.clear();
            at += consumed;
            if consumed == 0 || at == input.len() {
                break;
            }
        }
        input.drain(..at);
        output.shrink_to(MAX_IDLE_BUFFER_BYTES);
        if input.is_empty() {
            input.shrink_to(MAX_IDLE_BUFFER_BYTES);
        }
    }
    conn.shutdown().await
}
