//! Tests of how ACLs are validated, filtered and matched.

use super::authorization::allow;
use super::*;
use crate::cluster::acls::{DENY, LITERAL, Operation, PREFIXED, Resource};

const MATCH: i8 = 2;

fn read_topic(edit: impl FnOnce(&mut Acl)) -> Acl {
    edited(allow(Operation::Read, Resource::Topic), edit)
}

fn with_acls(acls: Vec<Acl>) -> (Harness, ClientId) {
    let mut lab = Harness::new();
    lab.secure();
    let admin = lab.connect_as("admin");
    assert_eq!(
        errors(&lab.request(admin, 3, &CreateAclsRequest { acls })),
        []
    );
    (lab, admin)
}

#[test]
fn acl_apis_need_authentication_to_be_enabled() {
    let mut lab = Harness::new();
    let errors = [
        lab.error(&CreateAclsRequest {
            acls: vec![read_topic(|_| ())],
        }),
        lab.error(&AclFilter::default()),
        lab.error(&DeleteAclsRequest {
            filters: vec![AclFilter::default()],
        }),
    ];
    assert_eq!(errors, [ErrorCode::SECURITY_DISABLED; 3]);
}

#[test]
fn only_the_valid_acls_of_a_request_are_created() {
    let (mut lab, admin) = with_acls(Vec::new());
    #[rustfmt::skip]
    let cases: &[(Edit<Acl>, _)] = &[
        (|it| it.resource_type = 1, false),
        (|it| it.resource_type = Resource::Cluster as i8, false),
        (|it| it.name.clear(), false),
        (|it| it.name = "a".repeat(1024), true),
        (|it| it.name = "a".repeat(1025), false),
        (|it| it.principal = format!("User:{:1019}", 0), true),
        (|it| it.principal = format!("User:{:1020}", 0), false),
        (|it| it.principal = "alice".into(), false),
        (|it| it.pattern = MATCH, false),
        (|it| it.host = "::1".into(), true),
        (|it| it.host = "name".into(), false),
        (|it| it.operation = 1, false),
        (|it| it.permission = 1, false),
    ];
    let acls = cases.iter().map(|it| read_topic(it.0)).collect();
    let results = lab.request(admin, 3, &CreateAclsRequest { acls }).results;
    for (row, (_, is_valid)) in cases.iter().enumerate() {
        assert_eq!(
            results[row].error,
            if *is_valid {
                ErrorCode::NONE
            } else {
                ErrorCode::INVALID_REQUEST
            },
            "row {row}"
        );
    }
    assert_eq!(
        lab.restart().broker.cluster_metadata().acls.all().count(),
        3
    );
}

#[test]
fn a_filter_selects_the_same_acls_to_describe_and_to_delete() {
    let acls = vec![
        read_topic(|_| ()),
        read_topic(|it| (it.host, it.permission) = ("::1".into(), DENY)),
        read_topic(|it| it.pattern = PREFIXED),
        read_topic(|it| (it.name, it.principal) = ("*".into(), "User:bob".into())),
        allow(Operation::Delete, Resource::Group),
    ];
    // The name of the resource and the number of its entries.
    #[rustfmt::skip]
    let cases: &[(Edit<AclFilter>, _)] = &[
        (|_| (), "*1 g1 t2 t1"),
        (|it| it.pattern = MATCH, "*1 g1 t2 t1"),
        (|it| it.name = Some("t".into()), "t2 t1"),
        (|it| (it.pattern, it.name) = (LITERAL, Some("t".into())), "t2"),
        (|it| (it.pattern, it.name) = (MATCH, Some("tx".into())), "*1 t1"),
        (|it| (it.pattern, it.name) = (MATCH, Some("g".into())), "*1 g1"),
        (|it| it.resource_type = Resource::Group as i8, "g1"),
        (|it| it.operation = Operation::Delete as i8, "g1"),
        (|it| it.principal = Some("User:bob".into()), "*1"),
        (|it| it.host = Some("::1".into()), "t1"),
        (|it| it.permission = DENY, "t1"),
    ];
    for (edit, expected) in cases {
        let ((mut lab, admin), filter) =
            (with_acls(acls.clone()), edited(AclFilter::default(), edit));
        let found = lab.request(admin, 3, &filter).resources;
        assert_eq!(
            Vec::from_iter(
                found
                    .iter()
                    .map(|it| format!("{}{}", it.name, it.entries.len()))
            ),
            words(expected)
        );
        let count: usize = found.iter().map(|it| it.entries.len()).sum();
        let deleted = lab.request(
            admin,
            3,
            &DeleteAclsRequest {
                filters: vec![filter.clone()],
            },
        );
        assert_eq!(deleted.results[0].acls.len(), count);
        assert_eq!(lab.request(admin, 3, &filter).resources, []);
        let metadata = lab.broker.cluster_metadata();
        assert_eq!(metadata.acls.all().count(), 5 - count);
    }
}

#[test]
fn a_deletion_has_at_most_1000_filters() {
    let (mut lab, admin) = with_acls(Vec::new());
    for (count, expected) in [(1000, ErrorCode::NONE), (1001, ErrorCode::INVALID_REQUEST)] {
        let filters = vec![AclFilter::default(); count];
        assert_eq!(
            error_of(&lab.request(admin, 3, &DeleteAclsRequest { filters })),
            expected
        );
    }
}

#[test]
fn an_acl_applies_by_principal_host_and_resource() {
    // Whether it allows a Kafka client, an HTTP client, and a Kafka client where resources without ACLs are open.
    #[rustfmt::skip]
    let cases: &[(Edit<Acl>, _)] = &[
        (|it| it.principal = "User:*".into(), [true, true, true]),
        (|it| it.principal = "User:bob".into(), [false, false, false]),
        (|it| it.operation = Operation::All as i8, [true, true, true]),
        (|it| it.host = "10.0.0.1".into(), [true, false, true]),
        (|it| it.host = "10.0.0.2".into(), [false, false, false]),
        (|it| it.resource_type = Resource::Group as i8, [false, false, true]),
        (|it| it.name = "u".into(), [false, false, true]),
    ];
    let may_read = |lab: &mut Harness, host: &str, is_open| {
        lab.broker.require_authentication(Policy {
            allows_without_acl: is_open,
            ..Default::default()
        });
        let identity = Identity {
            user: Some("alice".into()),
            host: host.into(),
            alias: None,
            is_broker: false,
        };
        lab.broker
            .access(Arc::new(identity))
            .topic(Operation::Read, "t")
    };
    for (row, (edit, expected)) in cases.iter().enumerate() {
        let (mut lab, _) = with_acls(vec![read_topic(edit)]);
        let clients = [("::ffff:10.0.0.1", false), ("", false), ("10.0.0.1", true)];
        assert_eq!(
            clients.map(|(host, is_open)| may_read(&mut lab, host, is_open)),
            *expected,
            "row {row}"
        );
    }
    let deny = read_topic(|it| (it.host, it.permission) = ("10.0.0.2".into(), DENY));
    let (mut lab, _) = with_acls(vec![read_topic(|_| ()), deny]);
    assert!(
        !may_read(&mut lab, "", false),
        "HTTP obeys the denies for every host"
    );
}
