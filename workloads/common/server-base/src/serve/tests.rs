//! Tests of the shared HTTP server: limits, timeouts, shutdown and rejection of malformed requests.

mod over_h2;

use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;

async fn start(
    max_connections: usize,
    routes: Router,
) -> (SocketAddr, CancellationToken, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let registry = Registry::new();
    let connections = ConnectionMetrics::new(&registry).unwrap();
    let requests = HttpMetrics::new(&registry).unwrap();
    let config = HttpListener {
        name: "client",
        listener,
        client_auth: ClientAuth::Disabled,
        origin_policy: OriginPolicy::any_host(Default::default()),
        max_connections,
        routes,
    };
    let server = Server {
        connection_bytes: 0,
        config,
        tls: None,
        is_low_memory: false,
        error_format: None,
        connections,
        requests,
    };
    (address, stop.clone(), tokio::spawn(server.run(stop)))
}

async fn send_get(stream: &mut TcpStream) -> String {
    stream
        .write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .unwrap();
    let mut response = [0; 1024];
    let read = stream.read(&mut response).await.unwrap();
    String::from_utf8(response[..read].to_vec()).unwrap()
}

#[tokio::test]
async fn connection_over_the_limit_gets_503() {
    let (address, _stop, _server) = start(
        1,
        Router::new().route("/", axum::routing::get(|| async { "hello" })),
    )
    .await;
    let mut first = TcpStream::connect(address).await.unwrap();
    assert!(send_get(&mut first).await.ends_with("hello"));
    let mut second = TcpStream::connect(address).await.unwrap();
    let response = send_get(&mut second).await;
    assert!(
        response.starts_with("HTTP/1.1 503") && response.contains("max-connections"),
        "{response}"
    );
    drop((first, second));
    for _ in 0..100 {
        if send_get(&mut TcpStream::connect(address).await.unwrap())
            .await
            .ends_with("hello")
        {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("a closed connection makes no room");
}

#[tokio::test]
async fn connection_without_a_request_times_out() {
    let (address, _stop, _server) = start(
        8,
        Router::new().route("/", axum::routing::get(|| async { "hello" })),
    )
    .await;
    // Silence, a partial HTTP/2 preface, and partial headers.
    for begun in ["", "PRI * HT", "GET / HTTP/1.1\r\nhost:"] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(begun.as_bytes()).await.unwrap();
        let ended = timeout(FIRST_HEADER_TIMEOUT * 10, stream.read(&mut [0])).await;
        let ended = ended.expect("the server did not close the connection");
        assert!(matches!(ended, Ok(0) | Err(_)), "{begun:?}: {ended:?}");
    }
    let mut kept = TcpStream::connect(address).await.unwrap();
    assert!(send_get(&mut kept).await.ends_with("hello"));
    tokio::time::sleep(FIRST_HEADER_TIMEOUT + Duration::from_millis(200)).await;
    assert!(
        send_get(&mut kept).await.ends_with("hello"),
        "after a request the longer timeout applies"
    );
}

#[tokio::test]
async fn unparsable_request_gets_a_status_without_a_body() {
    let hello = Router::new().route("/", axum::routing::get(|| async { "hello" }));
    let (address, _stop, _server) = start(8, hello).await;
    let long = "a".repeat(70 << 10);
    let headers = "x: y\r\n".repeat(101);
    for (head, status) in [
        ("GET /\u{1} HTTP/1.1\r\n\r\n".into(), 400),
        ("GET / HTTP/1.1\r\n: no name\r\n\r\n".into(), 400),
        (format!("GET /{long} HTTP/1.1\r\n\r\n"), 414),
        (format!("GET / HTTP/1.1\r\n{headers}\r\n"), 431),
        (
            format!("GET / HTTP/1.1\r\nx: {}\r\n\r\n", long.repeat(20)),
            431,
        ),
    ] {
        for calls_before in [false, true] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            if calls_before {
                assert!(send_get(&mut stream).await.ends_with("hello"));
            }
            // The server does not read the rest of an oversized head, so the connection may end with a reset.
            let _ = stream.write_all(head.as_bytes()).await;
            let mut response = Vec::new();
            let _ = stream.read_to_end(&mut response).await;
            let response = String::from_utf8(response).unwrap();
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status} ")),
                "{response}"
            );
            assert!(has_empty_body(&response), "{response}");
        }
    }
}

fn has_empty_body(response: &str) -> bool {
    response.contains("content-length: 0\r\n") && response.ends_with("\r\n\r\n")
}

#[tokio::test]
async fn not_modified_has_no_content_length() {
    let unmodified = axum::routing::get(|| async { StatusCode::NOT_MODIFIED });
    let (address, _stop, _server) = start(8, Router::new().route("/", unmodified)).await;
    for method in ["GET", "HEAD"] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let head = format!("{method} / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(
            response.starts_with("HTTP/1.1 304") && !response.contains("content-length"),
            "{response}"
        );
    }
}

#[tokio::test]
async fn in_flight_request_completes_during_shutdown() {
    let slow = axum::routing::get(|| async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        "hello"
    });
    let (address, stop, server) = start(8, Router::new().route("/", slow)).await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut idle = TcpStream::connect(address).await.unwrap();
    stream
        .write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .unwrap();
    tokio::time::sleep(Duration::from_millis(30)).await;
    stop.cancel();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.ends_with("hello"), "{response}");
    assert_eq!(
        idle.read(&mut [0]).await.unwrap(),
        0,
        "an idle connection is closed"
    );
    server.await.unwrap();
    assert!(
        TcpStream::connect(address).await.is_err(),
        "nobody listens any more"
    );
}

/// Sends one request on a new connection and returns everything received.
async fn exchange(address: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    String::from_utf8(response).unwrap()
}

/// Routes that count handler calls.
fn counted() -> (Router, Arc<AtomicUsize>) {
    let calls = Arc::new(AtomicUsize::new(0));
    let counting = Arc::clone(&calls);
    let handler = move |body: hyper::body::Bytes| async move {
        counting.fetch_add(1, Ordering::SeqCst);
        body
    };
    (Router::new().fallback(handler), calls)
}

/// The rules of RFC 9110 and 9112 on targets, Host, framing and ranges, as raw bytes. Each row is a MUST, or is rejected so
/// that no MUST is violated.
#[tokio::test]
async fn ambiguous_requests_are_rejected() {
    let (routes, calls) = counted();
    let (address, _stop, _server) = start(8, routes).await;
    const SERVED: u16 = 200;
    let table: &[(&str, &str, u16)] = &[
        // RFC 9112, section 3.2: a target has one of four forms.
        ("9112 3.2", "GET /kv/%23 HTTP/1.1\r\nHost: a\r\n", SERVED),
        ("9112 3.2", "GET /a b HTTP/1.1\r\nHost: a\r\n", 400),
        ("9112 3.2.1", "GET a HTTP/1.1\r\nHost: a\r\n", 400),
        (
            "9112 3.2.2",
            "GET http://a/b HTTP/1.1\r\nHost: b\r\n",
            SERVED,
        ),
        (
            "9110 4.2.4",
            "GET http://u:p@a/b HTTP/1.1\r\nHost: a\r\n",
            400,
        ),
        ("9112 3.2.4", "GET * HTTP/1.1\r\nHost: a\r\n", 400),
        // RFC 9112, section 3.2: exactly one valid Host.
        ("9112 3.2", "GET / HTTP/1.1\r\n", 400),
        ("9112 3.2", "GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n", 400),
        ("9112 3.2", "GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n", 400),
        ("9112 3.2", "GET / HTTP/1.1\r\nHost: a/b\r\n", 400),
        ("9112 3.2", "GET http://a/ HTTP/1.1\r\n", 400),
        ("9110 4.2.1", "GET / HTTP/1.1\r\nHost:\r\n", 400),
        ("9112 3.2", "GET / HTTP/1.0\r\n", SERVED),
        // RFC 9112, section 5: header lines.
        ("9112 5.1", "GET / HTTP/1.1\r\nHost : a\r\n", 400),
        (
            "9112 5.2",
            "GET / HTTP/1.1\r\nHost: a\r\nX: a\r\n b\r\n",
            400,
        ),
        ("9112 2.2", "GET / HTTP/1.1\r\n Host: a\r\n", 400),
        ("9110 5.5", "GET / HTTP/1.1\r\nHost: a\r\nX: a\0b\r\n", 400),
        // RFC 9112, section 6: where a body ends, and what it is.
        (
            "9112 6.1",
            "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n",
            501,
        ),
        (
            "9112 6.1",
            "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, chunked\r\n",
            400,
        ),
        (
            "9112 6.1",
            "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
            400,
        ),
        (
            "9112 6.3",
            "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, gzip\r\n",
            400,
        ),
        (
            "9112 6.3",
            "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked\r\n",
            400,
        ),
        (
            "9112 6.1",
            "PUT / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n",
            400,
        ),
        (
            "9112 6.3",
            "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n",
            400,
        ),
        (
            "9112 6.3",
            "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1, 2\r\n",
            400,
        ),
        (
            "9110 8.6",
            "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n",
            400,
        ),
        (
            "9110 8.6",
            "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999999999999\r\n",
            400,
        ),
        // RFC 9110, section 14: a partial PUT is rejected; otherwise ranges are ignored.
        (
            "9110 14.5",
            "PUT / HTTP/1.1\r\nHost: a\r\nContent-Range: bytes 3-5/6\r\nContent-Length: 0\r\n",
            400,
        ),
        (
            "9110 14.4",
            "POST / HTTP/1.1\r\nHost: a\r\nContent-Range: bytes 3-5/6\r\nContent-Length: 0\r\n",
            SERVED,
        ),
        (
            "9110 14.2",
            "GET / HTTP/1.1\r\nHost: a\r\nRange: bytes=1-2\r\n",
            SERVED,
        ),
        // RFC 9110, section 8.4.
        (
            "9110 8.4",
            "PUT / HTTP/1.1\r\nHost: a\r\nContent-Encoding: gzip\r\nContent-Length: 0\r\n",
            415,
        ),
    ];
    for (section, head, status) in table {
        let before = calls.load(Ordering::SeqCst);
        // A body in chunks, for those who read one.
        let body = match head.contains("chunked") {
            true => "1\r\nx\r\n0\r\n\r\n",
            false => "",
        };
        let request = format!("{head}Connection: close\r\n\r\n{body}");
        let response = exchange(address, &request).await;
        let actual_status = response.split(' ').nth(1).unwrap_or_default();
        assert_eq!(
            actual_status,
            status.to_string(),
            "RFC {section}: {head}\n{response}"
        );
        let served = calls.load(Ordering::SeqCst) - before;
        assert_eq!(served, usize::from(*status == SERVED), "{head}");
        // hyper rejects what it cannot parse, without a body. The other rejections have problem details.
        if *status != SERVED {
            assert!(
                response.contains("application/problem+json")
                    || (*status == 400 && has_empty_body(&response)),
                "{head}\n{response}"
            );
        }
    }
}

/// After conflicting framing headers or a rejected coding, the connection is not reused (RFC 9112, 6.1).
#[tokio::test]
async fn ambiguous_framing_closes_the_connection() {
    let (routes, calls) = counted();
    let (address, _stop, _server) = start(8, routes).await;
    for (framing, served) in [
        ("Content-Length: 5\r\nTransfer-Encoding: chunked", 1),
        ("Transfer-Encoding: gzip, chunked", 0),
        ("Transfer-Encoding: chunked, chunked", 0),
    ] {
        let before = calls.load(Ordering::SeqCst);
        let next = "PUT /next HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n";
        let request = format!("PUT / HTTP/1.1\r\nHost: a\r\n{framing}\r\n\r\n0\r\n\r\n{next}");
        let response = exchange(address, &request).await;
        assert_eq!(
            response.matches("HTTP/1.1 ").count(),
            1,
            "{framing}: {response}"
        );
        assert_eq!(calls.load(Ordering::SeqCst) - before, served, "{framing}");
    }
}
