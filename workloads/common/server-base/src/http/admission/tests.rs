use futures::{FutureExt, poll};
use http::HeaderValue;

use super::*;
use crate::client_memory::Limits;

/// An admission with its own memory, of which each pool has three quarters of `pool_bytes` for large reservations.
fn admission(requests: usize, bytes: usize, pool_bytes: usize) -> Admission {
    let limits = Limits {
        connections: pool_bytes,
        requests: pool_bytes,
        replies: pool_bytes,
    };
    Admission {
        memory: ClientMemory::new(limits),
        ..Admission::new(requests, bytes)
    }
}

fn of_length(length: &'static str) -> HeaderMap {
    HeaderMap::from_iter([(CONTENT_LENGTH, HeaderValue::from_static(length))])
}

#[test]
fn requests_over_the_limits_are_rejected() {
    let admission = admission(2, 10, 64 << 20);
    // Each on a connection of its own.
    let admit = |headers: HeaderMap| {
        admission
            .admit(
                &ConnectionUsage::default(),
                &headers,
                6,
                "body",
                "max-value-bytes",
            )
            .now_or_never()
            .unwrap()
    };
    let status = |result: Result<Admitted, ApiError>| {
        result.map(|_| ()).map_err(|refusal| refusal.problem.status)
    };
    assert_eq!(status(admit(of_length("7"))), Err(413));
    assert_eq!(
        status(admit(of_length("99999999999999999999"))),
        Ok(()),
        "an unparsable length is left to hyper"
    );
    let mut first = admit(HeaderMap::new()).unwrap();
    assert_eq!(
        status(admit(of_length("5"))),
        Err(429),
        "without a length the limit is reserved"
    );
    first.shrink(1);
    let second = admit(of_length("5")).unwrap();
    assert_eq!(
        status(admit(of_length("0"))),
        Err(429),
        "two requests at a time"
    );
    drop(second);
    assert_eq!(status(admit(of_length("5"))), Ok(()));
}

#[tokio::test]
async fn large_response_counts_until_it_is_sent() {
    let admission = admission(1, 300_000, 64 << 20);
    let response = |bytes| admission.response_body(&ConnectionUsage::default(), bytes);
    let large = Bytes::from((0..200_000u32).map(|at| at as u8).collect::<Vec<_>>());
    let body = response(large.clone()).unwrap();
    assert_eq!(response(large.clone()).unwrap_err().problem.status, 429);
    assert!(response(Bytes::from_static(b"small")).is_ok());
    assert_eq!(axum::body::to_bytes(body, usize::MAX).await.unwrap(), large);
    assert!(response(large).is_ok());
}

#[test]
fn one_connection_cannot_exceed_its_share() {
    let admission = admission(16, 8 << 20, 64 << 20);
    let admit = |usage: &ConnectionUsage, length| {
        admission
            .admit(
                usage,
                &of_length(length),
                8 << 20,
                "body",
                "max-value-bytes",
            )
            .now_or_never()
            .unwrap()
    };
    let (one, other) = (ConnectionUsage::default(), ConnectionUsage::default());
    // One request of any size is admitted, and uses up the connection's part of the limit.
    let large = admit(&one, "4194304").unwrap();
    let refusal = admit(&one, "1").unwrap_err();
    assert_eq!(refusal.problem.status, 429);
    assert!(
        refusal
            .problem
            .detail
            .contains("max-pending-bytes (1048576)"),
        "{refusal:?}"
    );
    let mut second = admit(&other, "1048576").unwrap();
    assert!(admit(&other, "1").is_err());
    second.shrink(10);
    let third = admit(&other, "1048566").unwrap();
    let refusal = admit(&other, "0").unwrap_err();
    assert!(
        refusal.problem.detail.contains("max-pending-requests (2)"),
        "{refusal:?}"
    );
    drop((large, second, third));
    assert!(admit(&one, "1048576").is_ok() && admit(&other, "1048576").is_ok());
    // Unread responses do not block requests.
    let responses: Vec<_> = (0..8)
        .map(|_| {
            admission
                .response_body(&ConnectionUsage::default(), vec![0; 1 << 20].into())
                .unwrap()
        })
        .collect();
    assert!(
        admission
            .response_body(&other, vec![0; 1 << 20].into())
            .is_err()
    );
    assert!(admit(&other, "8388608").is_ok());
    drop(responses);
}

#[tokio::test]
async fn a_large_request_waits_for_memory_while_small_ones_pass() {
    let admission = admission(100, 64 << 20, 4 << 20);
    let (one, other) = (ConnectionUsage::default(), ConnectionUsage::default());
    let first = admission.admit_bytes(&one, 3 << 20).await.unwrap();
    let mut waiting =
        Vec::from_iter((0..14).map(|_| Box::pin(admission.admit_bytes(&other, 1 << 20))));
    for request in &mut waiting {
        assert!(poll!(request).is_pending());
    }
    let over_window = admission.admit_bytes(&other, 1 << 20).now_or_never();
    let refusal = over_window.unwrap().unwrap_err();
    assert_eq!(refusal.problem.status, 429);
    assert!(refusal.problem.detail.contains("raise the memory request"));
    assert!(admission.admit_bytes(&other, 100).await.is_ok());
    drop(first);
    for request in waiting {
        assert!(request.await.is_ok());
    }
    assert_eq!(admission.memory.used(Use::Connection), 0);
}

#[tokio::test]
async fn unread_small_responses_stop_admission() {
    let admission = admission(100, 64 << 20, 4 * SMALL_BYTES);
    let usage = ConnectionUsage::default();
    let response = |_| {
        admission
            .response_body(&usage, vec![0; SMALL_BYTES].into())
            .unwrap()
    };
    let unread = Vec::from_iter((0..4).map(response));
    let mut request = Box::pin(admission.admit_bytes(&usage, 0));
    assert!(poll!(&mut request).is_pending());
    drop(unread);
    assert!(request.await.is_ok());
}
