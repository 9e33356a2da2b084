//! Tests of TLS certificate validation.

use jiff::Timestamp;
use quorate_wire::{CertificateNames, CertificateProblem};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};

use crate::{Credentials, Pem, validate_certificates};

const PEERS: &str = "*.a-peers.ns.svc.cluster.local";
const CLIENTS: &str = "a-client.ns.svc";

type Authority = CertifiedIssuer<'static, KeyPair>;

struct Files {
    certificate: String,
    key: String,
    authority: String,
}

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// A certificate with these names, valid in 2026.
fn issue(names: &[&str], issuer: &Authority, trusted: &Authority) -> Files {
    let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut params = CertificateParams::new(names).unwrap();
    params.not_before = date_time_ymd(2026, 1, 1);
    params.not_after = date_time_ymd(2027, 1, 1);
    let key = KeyPair::generate().unwrap();
    Files {
        certificate: params.signed_by(&key, issuer).unwrap().pem(),
        key: key.serialize_pem(),
        authority: trusted.pem(),
    }
}

fn validate_on(files: &Files, day: &str) -> Option<CertificateProblem> {
    let member = |ordinal| format!("a-{ordinal}.a-peers.ns.svc.cluster.local");
    let names = CertificateNames {
        members: (0..3).map(member).collect(),
        clients: vec![CLIENTS.into()],
    };
    let pem = Pem {
        certificate: files.certificate.as_bytes(),
        key: files.key.as_bytes(),
        authority: files.authority.as_bytes(),
    };
    let now: Timestamp = format!("{day}T00:00:00Z").parse().unwrap();
    validate_certificates(pem, &names, now)
}

fn expect(problem: Option<CertificateProblem>, fatal: bool, parts: &[&str]) {
    let problem = problem.unwrap();
    assert_eq!(problem.is_fatal, fatal, "{}", problem.message);
    for part in parts {
        assert!(problem.message.contains(part), "{}", problem.message);
    }
}

#[test]
fn untrusted_and_misnamed_certificates_are_rejected() {
    let (ours, other) = (authority("ours"), authority("other"));
    let good = issue(&[PEERS, CLIENTS], &ours, &ours);
    assert_eq!(validate_on(&good, "2026-06-01"), None);
    let of_another = issue(&[PEERS, CLIENTS], &other, &ours);
    expect(
        validate_on(&of_another, "2026-06-01"),
        true,
        &["would be refused by peers", "2027-01-01"],
    );

    let nameless = issue(&["a-1.a-peers.ns.svc.cluster.local", CLIENTS], &ours, &ours);
    let parts = [
        "lacks a-0.a-peers.ns.svc.cluster.local, a-2.a-peers.ns.svc.cluster.local,",
        "(for a-1.a-peers.ns.svc.cluster.local, a-client.ns.svc, until 2027-01-01 00:00 UTC)",
    ];
    expect(validate_on(&nameless, "2026-06-01"), true, &parts);
}

#[test]
fn expiry_is_reported_in_advance() {
    let ours = authority("ours");
    let good = issue(&[PEERS, CLIENTS], &ours, &ours);
    assert_eq!(validate_on(&good, "2026-12-17"), None);
    expect(
        validate_on(&good, "2026-12-20"),
        false,
        &["expires in 12 days", "without a restart"],
    );
    expect(
        validate_on(&good, "2027-01-04"),
        true,
        &["expired 3 days ago"],
    );
    expect(
        validate_on(&good, "2025-12-01"),
        true,
        &["it becomes valid in 31 days"],
    );
}

#[test]
fn clients_need_a_name_of_their_own() {
    let ours = authority("ours");
    let peers_alone = issue(&[PEERS], &ours, &ours);
    expect(
        validate_on(&peers_alone, "2026-06-01"),
        false,
        &["clients", CLIENTS],
    );
    let by_another = issue(&[PEERS, "store.example.com"], &ours, &ours);
    assert_eq!(validate_on(&by_another, "2026-06-01"), None);
}

#[test]
fn an_invalid_file_is_named() {
    let ours = authority("ours");
    let corrupted = |corrupt: &dyn Fn(&mut Files)| {
        let mut files = issue(&[PEERS, CLIENTS], &ours, &ours);
        corrupt(&mut files);
        validate_on(&files, "2026-06-01")
    };
    let nothing = || "nothing".to_owned();
    let parts = ["tls.crt holds no certificate"];
    expect(
        corrupted(&|files| files.certificate = nothing()),
        true,
        &parts,
    );
    expect(
        corrupted(&|files| files.key = nothing()),
        true,
        &["tls.key holds no private key"],
    );
    expect(
        corrupted(&|files| files.authority = nothing()),
        true,
        &["ca.crt holds no certificate"],
    );
    let other = || KeyPair::generate().unwrap().serialize_pem();
    expect(
        corrupted(&|files| files.key = other()),
        true,
        &["tls.key and tls.crt do not match"],
    );
}

/// A CA that is valid from 2025 until the first day of this month.
fn expiring_ca(year: i32, month: u8) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(DnType::CommonName, "expiring");
    params.not_before = date_time_ymd(2025, 1, 1);
    params.not_after = date_time_ymd(year, month, 1);
    params
}

fn issue_by_expiring_ca(year: i32, month: u8) -> Files {
    let ca = CertifiedIssuer::self_signed(expiring_ca(year, month), KeyPair::generate().unwrap())
        .unwrap();
    issue(&[PEERS, CLIENTS], &ca, &ca)
}

#[test]
fn a_ca_that_expires_first_is_named_and_is_not_fatal() {
    let mut files = issue_by_expiring_ca(2026, 4);
    for other in [String::new(), authority("unrelated").pem()] {
        files.authority += &other;
        assert_eq!(validate_on(&files, "2026-03-01"), None);
        expect(
            validate_on(&files, "2026-03-29"),
            false,
            &["ca.crt expires in 3 days"],
        );
        expect(
            validate_on(&files, "2026-04-05"),
            false,
            &["ca.crt expired 4 days ago"],
        );
        expect(
            validate_on(&files, "2027-01-04"),
            true,
            &["tls.crt", "expired 3 days ago"],
        );
    }
}

#[test]
fn renewal_precedes_the_first_expiry_in_the_chain() {
    const DAY: i64 = 86_400;
    let renew_before = |files: &Files, days: i64| {
        let credentials = Credentials::read(Pem {
            certificate: files.certificate.as_bytes(),
            key: files.key.as_bytes(),
            authority: files.authority.as_bytes(),
        });
        credentials.unwrap().renew_before(days * DAY)
    };
    assert_eq!(renew_before(&issue_by_expiring_ca(2027, 2), 365), None);
    // The CA ends on the leaf's day 90, so the leaf is renewed on day 60.
    assert_eq!(
        renew_before(&issue_by_expiring_ca(2026, 4), 365),
        Some(305 * DAY)
    );
    assert_eq!(renew_before(&issue_by_expiring_ca(2026, 4), 30), None);
    // An issuer that still signs with an expired CA is not asked in a loop.
    assert_eq!(
        renew_before(&issue_by_expiring_ca(2025, 12), 365),
        Some(365 * DAY - 7200)
    );

    let root = authority("root");
    let intermediate =
        CertifiedIssuer::signed_by(expiring_ca(2026, 4), KeyPair::generate().unwrap(), &root)
            .unwrap();
    let mut files = issue(&[PEERS], &intermediate, &root);
    files.certificate += &intermediate.pem();
    assert_eq!(renew_before(&files, 365), Some(305 * DAY));
}
