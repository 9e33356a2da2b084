//! Tests of broker addresses, and of unreachable brokers behind a fake bootstrap server.

use std::io::{Read, Write};
use std::net::TcpListener;

use quorate_kafka::apis::*;
use quorate_kafka::{Reader, RequestHeader, encode_response};
use quorate_kafka_client::Error;
use serde_json::json;
use tokio::net::TcpSocket;

use super::client::Client;
use super::endpoints;

/// Starts a broker that advertises these ports in each response, and returns its own.
fn broker(advertised: &[u16]) -> u16 {
    let brokers = advertised.iter().zip(0..).map(|(port, id)| MetadataBroker {
        id,
        host: "127.0.0.1".into(),
        port: (*port).into(),
        rack: None,
    });
    let response = MetadataResponse {
        brokers: brokers.collect(),
        ..MetadataResponse::default()
    };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let mut length = [0; 4];
            while stream.read_exact(&mut length).is_ok() {
                let mut frame = vec![0; u32::from_be_bytes(length) as usize];
                stream.read_exact(&mut frame).unwrap();
                let header = RequestHeader::read(&mut Reader::new(frame.into(), 100)).unwrap();
                let frame = encode_response::<MetadataRequest>(
                    header.correlation,
                    header.version,
                    &response,
                );
                stream.write_all(&frame.concat()).unwrap();
            }
        }
    });
    port
}

/// The error of a request to a closed port, which is advertised together with `others`.
fn error_beside(others: &[u16]) -> Error {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let port = broker(&[&[closed.local_addr().unwrap().port()], others].concat());
    let mut client = Client::new(vec![format!("127.0.0.1:{port}")], None);
    client.topics(None, false).unwrap();
    client
        .request(0, 9, &MetadataRequest::default())
        .unwrap_err()
        .downcast()
        .unwrap()
}

#[test]
fn unreachable_advertised_addresses_are_fatal_and_name_the_flag() {
    let error = error_beside(&[]);
    assert!(!error.is_retriable(), "{error}");
    assert!(error.to_string().contains("use -k"), "{error}");
}

#[test]
fn one_failed_broker_is_retried() {
    let error = error_beside(&[broker(&[])]);
    assert!(error.is_retriable(), "{error}");
}

#[test]
fn broker_addresses_come_from_the_client_endpoints() {
    let of = |urls: &[&str]| {
        let resource = json!({ "status": { "endpoints": { "client": urls } } });
        endpoints(&resource).map_err(|why| why.to_string())
    };
    assert_eq!(of(&["kafka://a:1", "kafka://b:2"]).unwrap(), ["a:1", "b:2"]);
    assert_eq!(of(&["kafka+ssl://a:1"]).unwrap(), ["a:1"]);
    assert!(of(&[]).is_err());
}
