//! Verification of a request that botocore signed.

use std::time::{Duration, UNIX_EPOCH};

use crate::sigv4::Signature;

const SIGNED_AT: u64 = 1_767_225_600;
const REQUEST: &str = "host: 127.0.0.1:8000
x-amz-date: 20260101T000000Z
x-amz-target: DynamoDB_20120810.ListTables
authorization: AWS4-HMAC-SHA256 Credential=alice/20260101/us-east-1/dynamodb/aws4_request, \
SignedHeaders=host;x-amz-date;x-amz-target, \
Signature=def14b509342b23f3d962b5bb7c11ab73d3fd0650f39533777f9f30fdbaf9897
{}";

fn verify(text: &str, now: u64) -> Result<(), &'static str> {
    let (headers, body) = text.rsplit_once('\n').unwrap();
    let headers = headers.lines().filter_map(|line| line.split_once(": "));
    let request = headers.fold(http::Request::post("/"), |request, (name, value)| {
        request.header(name, value)
    });
    let (head, ()) = request.body(()).unwrap().into_parts();
    let secret_of = |id: &str| (id == "alice").then(|| b"secret".to_vec());
    Signature::parse(&head, UNIX_EPOCH + Duration::from_secs(now), secret_of)
        .and_then(|signature| signature.verify(body.as_bytes()))
        .map_err(|error| error.code)
}

#[test]
fn a_signature_is_valid_for_15_minutes_either_way() {
    for (skew, expected) in [(900, Ok(())), (901, Err("InvalidSignatureException"))] {
        assert_eq!(verify(REQUEST, SIGNED_AT + skew), expected);
        assert_eq!(verify(REQUEST, SIGNED_AT - skew), expected);
    }
}

#[test]
fn a_changed_request_is_refused() {
    for (from, to, code) in [
        (
            "authorization",
            "other",
            "MissingAuthenticationTokenException",
        ),
        ("alice", "bob", "UnrecognizedClientException"),
        (";x-amz-target", "", "IncompleteSignatureException"),
        ("Signature=", "Signature= ", "InvalidSignatureException"),
        ("{}", "{ }", "InvalidSignatureException"),
    ] {
        assert_eq!(
            verify(&REQUEST.replace(from, to), SIGNED_AT),
            Err(code),
            "{from}"
        );
    }
    for (at, _) in REQUEST.match_indices(char::is_alphanumeric) {
        let shortened = [&REQUEST[..at], &REQUEST[at + 1..]].concat();
        verify(&shortened, SIGNED_AT).expect_err(&shortened);
    }
}
