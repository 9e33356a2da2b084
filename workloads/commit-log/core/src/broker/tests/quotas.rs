//! Tests of the quota APIs, and of which quota applies to a client.

use quorate_kafka::Float64;

use super::*;

/// Sets the producer rate of an entity, in which an empty name is the default.
pub(super) fn set(entity: &str, rate: f64) -> AlterClientQuotasRequest {
    let entity = entries(entity).into_iter().map(|it| QuotaComponent {
        kind: it.name,
        name: it.value.filter(|name| !name.is_empty()),
    });
    let operations = vec![QuotaOperation {
        name: "producer_byte_rate".into(),
        value: Float64(rate.to_bits()),
        removes: false,
    }];
    AlterClientQuotasRequest {
        entries: vec![QuotaAlteration {
            entity: entity.collect(),
            operations,
        }],
        validate_only: false,
    }
}

#[test]
fn invalid_and_validate_only_quotas_are_not_stored() {
    #[rustfmt::skip]
    let cases: &[(Edit<AlterClientQuotasRequest>, _, _)] = &[
        (|_| (), ErrorCode::NONE, 1),
        (|it| it.validate_only = true, ErrorCode::NONE, 0),
        (|it| *it = set("user=a", 0.0), ErrorCode::INVALID_REQUEST, 0),
        (|it| *it = set("user=a", 1.5), ErrorCode::INVALID_REQUEST, 0),
        (|it| *it = set("user=a user=b", 1.0), ErrorCode::INVALID_REQUEST, 0),
        (|it| *it = set("", 1.0), ErrorCode::INVALID_REQUEST, 0),
        (|it| it.entries[0].entity[0].name = Some("a".repeat(1024)), ErrorCode::NONE, 1),
        (|it| it.entries[0].entity[0].name = Some("a".repeat(1025)), ErrorCode::INVALID_REQUEST, 0),
        (|it| it.entries[0].operations[0].name = "request_percentage".into(), ErrorCode::INVALID_REQUEST, 0),
    ];
    for (row, (edit, error, stored)) in cases.iter().enumerate() {
        let mut lab = Harness::new();
        assert_eq!(
            lab.error(&edited(set("user=a", 1.0), edit)),
            *error,
            "row {row}"
        );
        assert_eq!(
            lab.restart().broker.cluster_metadata().quotas.len(),
            *stored,
            "row {row}"
        );
    }
}

#[test]
fn quotas_are_described_by_exact_default_and_any_name() {
    let mut lab = Harness::new();
    for (rate, entity) in (1..).zip(["user=a", "user=", "user=a client-id=c", "client-id=a"]) {
        lab.succeed(&set(entity, f64::from(rate)));
    }
    let filter = |kind: &str, match_type| QuotaFilter {
        kind: kind.into(),
        match_type,
        name: (match_type == 0).then(|| "a".into()),
    };
    #[rustfmt::skip]
    let cases = [
        (vec![], false, Ok(vec![1, 2, 3, 4])),
        (vec![filter("user", 0)], false, Ok(vec![1, 3])),
        (vec![filter("user", 0)], true, Ok(vec![1])),
        (vec![filter("user", 1)], false, Ok(vec![2])),
        (vec![filter("user", 2)], false, Ok(vec![1, 2, 3])),
        (vec![filter("user", 0), filter("client-id", 2)], false, Ok(vec![3])),
        (vec![filter("user", 3)], false, Err(ErrorCode::INVALID_REQUEST)),
        (vec![filter("user", 2); 3], false, Err(ErrorCode::INVALID_REQUEST)),
    ];
    for (components, is_strict, expected) in cases {
        let response = lab.call(
            1,
            &DescribeClientQuotasRequest {
                components,
                is_strict,
            },
        );
        let rates = response.entries.map(|all| {
            Vec::from_iter(
                all.iter()
                    .map(|it| f64::from_bits(it.values[0].value.0) as i32),
            )
        });
        assert_eq!(
            rates
                .map(|all| edited(all, |it| it.sort_unstable()))
                .ok_or(response.error),
            expected
        );
    }
}

#[test]
fn the_most_specific_quota_applies() {
    let (mut lab, _) = Harness::with_topic();
    let precedence = [
        "user=a client-id=me",
        "user=a client-id=",
        "user=a",
        "user= client-id=me",
        "user= client-id=",
        "user=",
        "client-id=me",
        "client-id=",
    ];
    let rates = (1..).map(|n: i32| n * 125).zip(precedence);
    for (rate, entity) in rates.clone() {
        lab.succeed(&set(entity, rate.into()));
    }
    let request = produce(&"a".repeat(20_000), ProducerStamp::NONE);
    let bytes = request.topics[0].partitions[0]
        .records
        .as_ref()
        .unwrap()
        .len() as i32;
    let broker = lab.broker.connect_from(
        Identity {
            is_broker: true,
            ..Default::default()
        },
        true,
    );
    assert_eq!(lab.request(broker, 9, &request).throttle_ms, 0);
    for (rate, entity) in rates {
        let client = lab.connect_as("a");
        assert_eq!(
            lab.request(client, 9, &request).throttle_ms,
            bytes * 1000 / rate - 10_000,
            "{entity}"
        );
        lab.advance(100);
        assert_eq!(
            lab.request(client, 9, &request).throttle_ms,
            bytes * 2000 / rate - 10_100,
            "{entity}"
        );
        lab.succeed(&edited(set(entity, 0.0), |it| {
            it.entries[0].operations[0].removes = true
        }));
    }
    assert!(lab.broker.cluster_metadata().quotas.is_empty());
}

#[test]
fn a_fetch_returns_at_most_ten_seconds_of_its_quota() {
    let (mut lab, client) = Harness::with_topic();
    for _ in 0..3 {
        lab.succeed(&produce(&"a".repeat(400), ProducerStamp::NONE));
    }
    lab.succeed(&edited(set("user=", 100.0), |it| {
        it.entries[0].operations[0].name = "consumer_byte_rate".into()
    }));
    lab.advance(1);
    assert_eq!(values(&lab.fetch(client, 0).records.unwrap()).len(), 2);
    assert_eq!(lab.broker.muted_until(client), 0);
}
