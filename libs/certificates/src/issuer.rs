//! The operator's own CA: issues and rotates the certificates in a resource's TLS Secret.
//!
//! Members and clients load a change at different times, so each step leaves the previous one valid:
//!
//! 1. At half of a CA's lifetime, its successor is added to `ca.crt`.
//! 2. At three quarters, the successor starts to sign.
//! 3. The old CA leaves `ca.crt` when it expires.
//!
//! The members' certificate is renewed at half of its lifetime. All state is in the one Secret, so each step is atomic.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_wire::CertificateRequest;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde::{Deserialize, Serialize};

/// The Secret's key with the CAs' private keys. Pods do not mount it.
const STATE: &str = "issuer.json";
/// Certificates are backdated by at most this much, for clocks that are behind.
const MAX_CLOCK_SKEW_SECONDS: i64 = 3600;

pub type SecretData = BTreeMap<String, Vec<u8>>;

/// Why no certificate was issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The Secret was edited.
    #[error("its {STATE} is invalid; restore it, or delete the Secret to get a new CA")]
    State,
    /// A key or a name is unusable.
    #[error(transparent)]
    Certificate(#[from] rcgen::Error),
}

#[derive(Default, Serialize, Deserialize)]
struct State {
    /// Oldest first.
    authorities: Vec<Authority>,
    leaf: Option<Leaf>,
}

/// A certificate with its key, in PEM form. Times are Unix seconds.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Issued {
    certificate: String,
    key: String,
    issued_at: i64,
    expires_at: i64,
}

impl Issued {
    /// A shorter requested lifetime takes effect early.
    fn renews_at(&self, lifetime: i64) -> i64 {
        self.issued_at + ((self.expires_at - self.issued_at).min(lifetime) / 2).max(1)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Authority {
    name: String,
    signs_from: i64,
    issued: Issued,
}

#[derive(Serialize, Deserialize)]
struct Leaf {
    authority: String,
    names: Vec<String>,
    issued: Issued,
}

/// The Secret's data as it should be at `now`, and the time of its next change.
///
/// # Errors
/// See [`IssueError`].
pub fn issue(
    old: Option<&SecretData>,
    request: &CertificateRequest,
    now: i64,
) -> Result<(SecretData, i64), IssueError> {
    let parse = |data: &SecretData| serde_json::from_slice(data.get(STATE)?).ok();
    let State {
        mut authorities,
        leaf,
    } = old
        .map_or(Some(State::default()), parse)
        .ok_or(IssueError::State)?;
    let (lifetime, ca_lifetime) = (request.lifetime_seconds, request.ca_lifetime_seconds);

    authorities.retain(|authority| now < authority.issued.expires_at);
    if authorities
        .last()
        .is_none_or(|newest| now >= newest.issued.renews_at(ca_lifetime))
    {
        let overlap = authorities.last().map_or(0, |newest| {
            ((newest.issued.expires_at - now) / 2).min(ca_lifetime / 4)
        });
        authorities.push(new_authority(request, now, now + overlap)?);
    }
    let signer = authorities
        .iter()
        .rfind(|authority| authority.signs_from <= now)
        .unwrap_or(&authorities[0]);
    let is_current = |leaf: &Leaf| {
        leaf.authority == signer.name
            && leaf.names == request.names
            && now < leaf.issued.renews_at(lifetime)
    };
    let leaf = leaf
        .filter(is_current)
        .map_or_else(|| new_leaf(request, signer, now), Ok)?;

    let steps = authorities.iter().flat_map(|it| {
        [
            it.signs_from,
            it.issued.renews_at(ca_lifetime),
            it.issued.expires_at,
        ]
    });
    let next = steps
        .filter(|at| *at > now)
        .fold(leaf.issued.renews_at(lifetime), i64::min);
    let files = [
        (
            "ca.crt",
            authorities
                .iter()
                .map(|it| it.issued.certificate.as_str())
                .collect(),
        ),
        ("tls.crt", leaf.issued.certificate.clone()),
        ("tls.key", leaf.issued.key.clone()),
        (
            STATE,
            serde_json::to_string(&State {
                authorities,
                leaf: Some(leaf),
            })
            .map_err(|_| IssueError::State)?,
        ),
    ];
    Ok((
        files
            .map(|(name, text)| (name.to_owned(), text.into_bytes()))
            .into(),
        next,
    ))
}

fn parameters(
    name: &str,
    names: &[String],
    now: i64,
    expires_at: i64,
) -> Result<CertificateParams, rcgen::Error> {
    let time = |seconds: i64| {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.unsigned_abs())
    };
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_before = time(now - MAX_CLOCK_SKEW_SECONDS.min((expires_at - now) / 2));
    parameters.not_after = time(expires_at);
    Ok(parameters)
}

fn authority_parameters(
    name: &str,
    now: i64,
    expires_at: i64,
) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = parameters(name, &[], now, expires_at)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(parameters)
}

fn new_authority(
    request: &CertificateRequest,
    now: i64,
    signs_from: i64,
) -> Result<Authority, rcgen::Error> {
    let (name, key) = (
        format!("{} CA {now}", request.common_name),
        KeyPair::generate()?,
    );
    let expires_at = now + request.ca_lifetime_seconds;
    let certificate = authority_parameters(&name, now, expires_at)?
        .self_signed(&key)?
        .pem();
    Ok(Authority {
        name,
        signs_from,
        issued: Issued {
            certificate,
            key: key.serialize_pem(),
            issued_at: now,
            expires_at,
        },
    })
}

fn new_leaf(
    request: &CertificateRequest,
    signer: &Authority,
    now: i64,
) -> Result<Leaf, rcgen::Error> {
    let (authority, key) = (&signer.issued, KeyPair::generate()?);
    let issuer = Issuer::new(
        authority_parameters(&signer.name, authority.issued_at, authority.expires_at)?,
        KeyPair::from_pem(&authority.key)?,
    );
    let expires_at = authority.expires_at.min(now + request.lifetime_seconds);
    let mut parameters = parameters(&request.common_name, &request.names, now, expires_at)?;
    parameters.use_authority_key_identifier_extension = true;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    let issued = Issued {
        certificate: parameters.signed_by(&key, &issuer)?.pem(),
        key: key.serialize_pem(),
        issued_at: now,
        expires_at,
    };
    Ok(Leaf {
        authority: signer.name.clone(),
        names: request.names.clone(),
        issued,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use jiff::Timestamp;

    use super::*;
    use crate::{Credentials, Pem};

    const START: i64 = 1_800_000_000;

    fn request(name: &str) -> CertificateRequest {
        CertificateRequest {
            common_name: "demo".into(),
            names: vec![name.into()],
            lifetime_seconds: 600,
            ca_lifetime_seconds: 1200,
        }
    }

    fn is_accepted(presented: &SecretData, trusted: &SecretData, name: &str, now: i64) -> bool {
        let pem = Pem {
            certificate: &presented["tls.crt"],
            key: &presented["tls.key"],
            authority: &trusted["ca.crt"],
        };
        Credentials::read(pem)
            .unwrap()
            .check(&[name.into()], Timestamp::from_second(now).unwrap())
            .is_ok()
    }

    #[test]
    fn members_that_are_minutes_behind_each_other_stay_connected_through_rotations() {
        let (mut versions, mut next) = (Vec::<SecretData>::new(), START);
        for now in (START..START + 3600).step_by(40) {
            let (data, at) = issue(versions.last(), &request("a.example"), now).unwrap();
            assert!(
                now >= next || versions.last() == Some(&data),
                "an unannounced change at {now}"
            );
            next = at;
            versions.push(data.clone());
            let late = &versions[versions.len().saturating_sub(5)];
            assert!(
                is_accepted(late, &data, "a.example", now)
                    && is_accepted(&data, late, "a.example", now),
                "{now}"
            );
        }
        assert_eq!(
            versions
                .iter()
                .map(|data| &data["ca.crt"])
                .collect::<BTreeSet<_>>()
                .len(),
            6
        );
    }

    #[test]
    fn new_names_keep_the_ca_and_an_expired_ca_is_replaced() {
        let (first, _) = issue(None, &request("a.example"), START).unwrap();
        let (renamed, _) = issue(Some(&first), &request("b.example"), START + 1).unwrap();
        assert!(is_accepted(&renamed, &first, "b.example", START + 1));
        let (late, _) = issue(Some(&first), &request("a.example"), START + 9000).unwrap();
        assert!(is_accepted(&late, &late, "a.example", START + 9000));
        assert!(issue(Some(&SecretData::new()), &request("a.example"), START).is_err());
    }
}
