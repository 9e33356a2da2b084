//! Tests that one client cannot exhaust the limits that all clients of a RaftCluster member share.

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_net_client::http::{Connection, request};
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
        for _ in 0..4 {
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
    assert_eq!((accepted, refused), (3, 9), "an eighth for each connection");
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
    let (address, host) = (member.at(7070).to_string(), [("host", "localhost")]);
    for _ in 0..300 {
        let mut connection = Connection::open(&address, false).await.unwrap();
        let get = request("GET", "/kv/a", &host, "").unwrap();
        match connection.send(get).await {
            Ok(response) if response.status() == 404 => served.push(connection),
            Ok(response) => {
                let body = String::from_utf8_lossy(response.body());
                assert!(body.contains("too-many-connections"), "{response:?}");
                refused += 1;
            }
            Err(_) => refused += 1,
        }
    }
    assert!(served.len() > 20 && refused > 20, "{} served", served.len());
    assert!(member.status().await.is_some_and(|status| status.ready));
    let put = request("PUT", "/kv/a", &host, "v").unwrap();
    assert_eq!(served[0].send(put).await.unwrap().status(), 201);
}
