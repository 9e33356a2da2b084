//! Declared topics, ACLs and quotas.

use super::*;
use crate::cluster::Command;
use crate::cluster::acls::{ALLOW, LITERAL, Operation, Resource};
use crate::cluster::quotas::PRODUCER_BYTE_RATE;
use crate::declarations::{DeclaredTopic, DeclaredUser};

/// Applies the declarations in one round, and returns what still differs.
fn converge(lab: &mut Harness, declarations: &Declarations) -> Vec<String> {
    lab.broker.declare(declarations.clone());
    let repairs = lab
        .broker
        .differences()
        .into_iter()
        .flat_map(|it| it.repair)
        .collect();
    lab.broker.submit(repairs, lab.now, drop);
    lab.run_controller();
    lab.broker
        .differences()
        .into_iter()
        .map(|it| it.description)
        .collect()
}

fn topic_t(partitions: i32, config: Option<(&str, &str)>) -> Declarations {
    let topic = DeclaredTopic {
        partitions: Some(partitions),
        configs: config.map(|(name, value)| BTreeMap::from([(name.into(), value.into())])),
    };
    Declarations {
        topics: [("t".into(), topic)].into(),
        ..Declarations::default()
    }
}

#[test]
fn a_topic_follows_its_declaration_and_is_deleted_only_by_name() {
    let (mut lab, client) = Harness::with_topic();
    for (declared, refused, config) in [
        (
            topic_t(3, Some(("retention.ms", "90000"))),
            "",
            "retention.ms",
        ),
        (topic_t(3, Some(("segment.ms", "90000"))), "", "segment.ms"),
        (topic_t(3, None), "", "segment.ms"),
        (topic_t(1, None), "the partitions of topic t", "segment.ms"),
        (
            topic_t(3, Some(("typo", "1"))),
            "the configs of topic t",
            "segment.ms",
        ),
        (Declarations::default(), "", "segment.ms"),
    ] {
        assert_eq!(converge(&mut lab, &declared).concat(), refused);
        let topic = &lab.broker.cluster_metadata().topics["t"];
        assert_eq!(topic.partitions.len(), 3);
        assert_eq!(
            Vec::from_iter(topic.settings.iter().map(|it| it.name.as_str())),
            [config]
        );
    }
    let deleted = Declarations {
        deleted_topics: ["t".into()].into(),
        ..Declarations::default()
    };
    assert!(converge(&mut lab, &deleted).is_empty());
    let auto_create = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named("t")]),
        ..MetadataRequest::default()
    };
    assert!(
        lab.request(client, 9, &auto_create).topics[0]
            .partitions
            .is_empty()
    );
    lab.broker.declare(topic_t(1, None));
    assert_eq!(
        lab.request(client, 9, &auto_create).topics[0]
            .partitions
            .len(),
        1
    );
}

#[test]
fn a_declared_user_has_exactly_its_rights_and_others_keep_theirs() {
    let read = |user: &str, topic: &str| Acl {
        resource_type: Resource::Topic as i8,
        name: topic.into(),
        pattern: LITERAL,
        principal: format!("User:{user}"),
        host: "*".into(),
        operation: Operation::Read as i8,
        permission: ALLOW,
    };
    let (mut lab, _) = Harness::with_topic();
    let by_client = Command::CreateAcls(vec![read("ada", "a"), read("bob", "a")]);
    lab.broker.submit(vec![by_client], lab.now, drop);
    lab.run_controller();
    let ada = DeclaredUser {
        acls: [read("ada", "b")].into(),
        quotas: [(PRODUCER_BYTE_RATE.into(), 1024)].into(),
    };
    for (user, acls, quotas) in [
        (ada, vec![read("bob", "a"), read("ada", "b")], 1),
        (DeclaredUser::default(), vec![read("bob", "a")], 0),
    ] {
        let declared = Declarations {
            users: [("ada".into(), user)].into(),
            ..Declarations::default()
        };
        assert!(converge(&mut lab, &declared).is_empty());
        let metadata = lab.broker.cluster_metadata();
        assert_eq!(Vec::from_iter(metadata.acls.all().cloned()), acls);
        assert_eq!(metadata.quotas.len(), quotas);
    }
}
