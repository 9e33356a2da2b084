//! Tests that one client cannot exhaust the limits that all clients of a RaftCluster member share.

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::Cluster;

#[tokio::test]
async fn unread_responses_do_not_block_writes() {
    let flags = ["--max-pending-bytes=8388608"];
    let cluster = Cluster::group(1, &flags).await;
    let member = &cluster.members[0];
    let large = "x".repeat(1 << 20);
    assert_eq!(
        member.client("PUT", "/kv/large", &[], &large).await.status,
        201
    );
    let mut held = Vec::new();
    let (mut accepted, mut refused) = (0, 0);
    for _ in 0..3 {
        let stream = TokioIo::new(TcpStream::connect(member.at(7070)).await.unwrap());
        let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(0)
            .handshake(stream)
            .await
            .unwrap();
        tokio::spawn(connection);
        for _ in 0..20 {
            let request = Request::get(format!("http://{}/kv/large", member.at(7070)));
            let request = request.body(Full::<Bytes>::default()).unwrap();
            let answer = sender.send_request(request).await.unwrap();
            match answer.status().as_u16() {
                200 => accepted += 1,
                429 => refused += 1,
                other => panic!("{other}"),
            }
            held.push(answer);
        }
    }
    assert_eq!(
        (accepted, refused),
        (3, 57),
        "an eighth for each connection"
    );
    for key in 0..20 {
        let path = format!("/kv/{key}");
        let put = member.client("PUT", &path, &[], &large).await;
        assert_eq!(put.status, 201, "{put:?}");
        let read = member.client("GET", &path, &[], "").await;
        assert_eq!(read.status, 200, "{read:?}");
    }
    drop(held);
}

#[tokio::test]
async fn clients_cannot_exhaust_file_descriptors() {
    let mut cluster = Cluster::prepare(1, &[]);
    cluster.members[0].start_with_few_descriptors(700);
    cluster.members[0]
        .wait_until("the member serves its status", |_| true)
        .await;
    cluster.bootstrap().await;
    let member = &cluster.members[0];
    member
        .wait_logged(&["max-connections exceeds the open file limit"])
        .await;
    let mut served = Vec::new();
    let mut refused = 0;
    for _ in 0..300 {
        let mut stream = TcpStream::connect(member.at(7070)).await.unwrap();
        let request = b"GET /kv/a HTTP/1.1\r\nhost: localhost\r\n\r\n";
        let mut answer = [0; 4096];
        let read = match stream.write_all(request).await {
            Ok(()) => stream.read(&mut answer).await.unwrap_or_default(),
            Err(_) => 0,
        };
        let answer = String::from_utf8_lossy(&answer[..read]).into_owned();
        if answer.starts_with("HTTP/1.1 404") {
            served.push(stream);
        } else {
            assert!(
                answer.is_empty() || answer.contains("too-many-connections"),
                "{answer}"
            );
            refused += 1;
        }
    }
    assert!(served.len() > 20 && refused > 20, "{} served", served.len());
    assert!(member.status().await.is_some_and(|status| status.ready));
    let put = b"PUT /kv/a HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\n\r\nv";
    let mut answer = [0; 12];
    served[0].write_all(put).await.unwrap();
    served[0].read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 201");
}
