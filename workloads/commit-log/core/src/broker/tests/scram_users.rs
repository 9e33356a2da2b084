//! Tests of the users that clients create through the admin API.

use quorate_kafka::scram::{Hash, client_final, client_first, salt_password};

use super::declarations::converge;
use super::sasl::handshake;
use super::*;
use crate::backup::{BackupIndex, restore};
use crate::cluster::ClusterMetadata;

type Alter = AlterUserScramCredentialsRequest;

pub(super) fn upsert(name: &str, hash: Hash, password: &str) -> Alter {
    let salted = salt_password(hash, password.as_bytes(), b"salt", 5000.try_into().unwrap());
    Alter {
        deletions: Vec::new(),
        upsertions: vec![ScramUpsertion {
            name: name.into(),
            mechanism: hash.number(),
            iterations: 5000,
            salt: "salt".into(),
            salted_password: salted.into(),
        }],
    }
}

fn delete(name: &str, hash: Hash) -> Alter {
    Alter {
        deletions: vec![ScramDeletion {
            name: name.into(),
            mechanism: hash.number(),
        }],
        upsertions: Vec::new(),
    }
}

impl Harness {
    fn alter_users(&mut self, request: &Alter) -> ErrorCode {
        let admin = self.connect_as("admin");
        error_of(&self.request(admin, 0, request))
    }

    /// The connection, if both sides have proved themselves.
    fn scram_login(&mut self, user: &str, hash: Hash, password: &str) -> Option<ClientId> {
        let client = self.broker.connect();
        self.request(client, 1, &handshake(hash.mechanism()));
        let mut send = |token: String| {
            let token = token.into();
            self.request(client, 2, &SaslAuthenticateRequest { token })
                .token
        };
        let first = client_first(user, b"nonce");
        let challenge = send(first.clone());
        let challenge = str::from_utf8(&challenge).unwrap();
        let (last, proof) = client_final(hash, password.as_bytes(), &first, challenge).unwrap();
        let is_proved = send(last) == proof;
        assert_eq!(self.broker.is_authenticated(client), is_proved);
        is_proved.then_some(client)
    }

    fn closed_at_next_heartbeat(&mut self) -> Vec<ClientId> {
        self.advance(100);
        let closed = self.broker.clients_to_disconnect();
        closed.iter().for_each(|it| self.broker.disconnect(*it));
        closed
    }
}

#[test]
fn a_stored_user_logs_in_until_its_credential_is_changed_or_deleted() {
    let mut lab = Harness::secured();
    lab.broker.set_users(security::users("right"));
    assert_eq!(
        lab.alter_users(&upsert("bob", Hash::Sha512, "old")),
        ErrorCode::NONE
    );
    assert_eq!(lab.scram_login("bob", Hash::Sha512, "wrong"), None);
    assert_eq!(lab.scram_login("bob", Hash::Sha256, "old"), None);
    let old = lab.scram_login("bob", Hash::Sha512, "old").unwrap();
    let admin = lab.connect_as("admin");
    let listed = lab.request(admin, 0, &DescribeUserScramCredentialsRequest::default());
    let listed = listed.users.iter().flat_map(|user| {
        let credentials = user.credentials.iter();
        credentials.map(|it| (user.name.as_str(), it.mechanism, it.iterations))
    });
    assert_eq!(
        Vec::from_iter(listed),
        [("alice", 1, 4096), ("alice", 2, 4096), ("bob", 2, 5000)]
    );

    lab.alter_users(&upsert("bob", Hash::Sha256, "other"));
    assert!(lab.closed_at_next_heartbeat().is_empty());
    lab.alter_users(&upsert("bob", Hash::Sha512, "new"));
    assert_eq!(lab.closed_at_next_heartbeat(), [old]);
    let new = lab.scram_login("bob", Hash::Sha512, "new").unwrap();
    for expected in [ErrorCode::NONE, ErrorCode::RESOURCE_NOT_FOUND] {
        assert_eq!(lab.alter_users(&delete("bob", Hash::Sha512)), expected);
    }
    assert_eq!(lab.closed_at_next_heartbeat(), [new]);
    assert!(lab.scram_login("bob", Hash::Sha256, "other").is_some());
}

#[test]
fn stored_users_survive_a_restart_and_a_restore() {
    let backup = |lab: &Harness| {
        let metadata = ClusterMetadata::clone(lab.broker.cluster_metadata());
        let logs = BTreeMap::new();
        BackupIndex { metadata, logs }.encode()
    };
    let mut lab = Harness::secured();
    lab.alter_users(&upsert("bob", Hash::Sha256, "right"));
    let index = BackupIndex::decode(backup(&lab)).unwrap();
    let restored = MemFs::default();
    let disk: Disk = Arc::new(restored.clone());
    restore(
        &disk,
        &Harness::settings(),
        &index,
        &|_| Ok(Vec::new()),
        || 0,
    )
    .unwrap();
    for mut lab in [Harness::open(&restored, 0), lab.restart()] {
        lab.secure();
        assert!(lab.scram_login("bob", Hash::Sha256, "right").is_some());
    }
}

#[test]
fn the_manifests_users_cannot_be_changed_and_replace_stored_ones() {
    let mut lab = Harness::secured();
    lab.alter_users(&upsert("alice", Hash::Sha256, "stored"));
    let stored = lab.scram_login("alice", Hash::Sha256, "stored").unwrap();
    lab.broker.set_users(security::users("right"));
    assert_eq!(lab.broker.clients_to_disconnect(), [stored]);
    assert_eq!(lab.scram_login("alice", Hash::Sha256, "stored"), None);
    assert!(lab.scram_login("alice", Hash::Sha256, "right").is_some());
    for request in [
        upsert("alice", Hash::Sha256, "a"),
        delete("alice", Hash::Sha256),
        upsert("webapp/shop", Hash::Sha256, "a"),
    ] {
        assert_eq!(lab.alter_users(&request), ErrorCode::POLICY_VIOLATION);
    }
    assert!(converge(&mut lab, &Declarations::default()).is_empty());
    lab.broker.set_users(Users::default());
    assert_eq!(lab.scram_login("alice", Hash::Sha256, "stored"), None);
}

#[test]
fn an_invalid_change_cancels_those_of_its_user_only() {
    type Edit = fn(&mut ScramUpsertion);
    let cases: [(Edit, _); 6] = [
        (
            |it| *it = upsert("bob", Hash::Sha256, "b").upsertions.remove(0),
            ErrorCode::DUPLICATE_RESOURCE,
        ),
        (|it| it.mechanism = 3, ErrorCode::UNSUPPORTED_SASL_MECHANISM),
        (
            |it| it.iterations = 4095,
            ErrorCode::UNACCEPTABLE_CREDENTIAL,
        ),
        (
            |it| it.iterations = 16_385,
            ErrorCode::UNACCEPTABLE_CREDENTIAL,
        ),
        (|it| it.salt.clear(), ErrorCode::UNACCEPTABLE_CREDENTIAL),
        (
            |it| it.salted_password.truncate(32),
            ErrorCode::UNACCEPTABLE_CREDENTIAL,
        ),
    ];
    let valid = [
        ("bob", Hash::Sha512),
        ("bob", Hash::Sha256),
        ("eve", Hash::Sha256),
    ];
    let valid = Alter {
        deletions: Vec::new(),
        upsertions: valid
            .map(|(name, hash)| upsert(name, hash, "a").upsertions.remove(0))
            .into(),
    };
    for (edit, expected) in cases {
        let mut lab = Harness::secured();
        let request = edited(valid.clone(), |it| edit(&mut it.upsertions[0]));
        assert_eq!(lab.alter_users(&request), expected);
        let stored = &lab.broker.cluster_metadata().scram_users;
        assert_eq!(Vec::from_iter(stored.keys()), ["eve"]);
    }
}

#[test]
fn an_anonymous_client_creates_no_user() {
    let request = upsert("bob", Hash::Sha256, "a");
    assert_eq!(Harness::new().error(&request), ErrorCode::SECURITY_DISABLED);
    let mut lab = Harness::secured();
    lab.broker
        .set_users(edited(Users::default(), |it| it.allows_anonymous = true));
    assert_eq!(lab.error(&request), ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
}
