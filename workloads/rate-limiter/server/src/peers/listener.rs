//! Serves inbound connections from other RateLimiter members.

use std::io;
use std::sync::Arc;

use quorate_member_runtime::Incoming;
use quorate_rate_limiter_core::admission::PeerMessage;
use quorate_rate_limiter_core::notification::Message;
use quorate_rate_limiter_core::ring::DecideResponse;
use quorate_server_base::trace::{Span, SpanKind};
use tokio::net::TcpListener;

use super::{LIMITS, Peers, non_voter, trace_frame};

/// Serves peer connections until the server exits.
pub async fn serve_peers(peers: Arc<Peers>, listener: TcpListener, max_connections: usize) {
    let acceptor = peers.config.acceptor(listener, max_connections);
    let serve = |incoming| serve_connection(Arc::clone(&peers), incoming);
    acceptor.run(std::future::pending(), serve).await;
}

pub(super) async fn serve_connection(peers: Arc<Peers>, incoming: Incoming) -> io::Result<()> {
    let mut stream = peers.config.handshake(incoming, LIMITS).await?;
    let mut parent = None;
    loop {
        let frame = stream.recv().await?;
        if frame.first() == Some(&non_voter::KIND) {
            stream.send(&peers.serve_forwarded(&frame).await?).await?;
            continue;
        }
        if let Some(trace) = trace_frame::decode(&frame) {
            parent = Some(trace);
            continue;
        }
        if frame.first() == Some(&PeerMessage::KIND) {
            peers.on_admission_frame(&frame).await?;
        } else {
            match Message::decode(&frame).map_err(io::Error::other)? {
                Message::Notification(notification) => peers.on_notification(notification),
                Message::Request(request) => {
                    let _span =
                        Span::child_of(parent.take(), "rate_limiter.apply", SpanKind::Server);
                    let response = DecideResponse {
                        number: if request == trace_frame::PROBE {
                            trace_frame::SUPPORTED
                        } else {
                            request.number
                        },
                        results: peers.decide_as_owner(
                            &request.ops,
                            request.mode,
                            Some(request.version),
                        ),
                    };
                    stream.feed(&response.encode()).await?;
                }
            }
        }
        // Flush once per batch of pipelined requests.
        if !stream.has_input() {
            stream.flush().await?;
        }
    }
}
