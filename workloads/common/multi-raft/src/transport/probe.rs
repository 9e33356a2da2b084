//! Measures the round-trip time to a peer, on the connection that carries its messages.

use std::time::{Duration, Instant};

use http::{Request, Uri};
use hyper::client::conn::http2::SendRequest;
use prometheus::Histogram;
use tonic::body::Body;

/// Probes until it is dropped. A probe names no gRPC method, so a member of any release answers at
/// once with `UNIMPLEMENTED`. hyper does not expose the timing of HTTP/2 pings.
pub(super) async fn run(
    mut connection: SendRequest<Body>,
    origin: Uri,
    interval: Duration,
    round_trip_seconds: Histogram,
) {
    loop {
        tokio::time::sleep(interval).await;
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = origin.clone();
        let started = Instant::now();
        // The sender reports a failed connection.
        if connection.send_request(request).await.is_ok() {
            round_trip_seconds.observe(started.elapsed().as_secs_f64());
        }
    }
}
