//! The part of issuing a certificate that all hosts share.

use std::collections::BTreeMap;
use std::fmt::Display;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use quorate_plan::ManagedCertificate;
use quorate_wire::CertificateRequest;

use crate::host::{HostError, IssuedSecret};

type Data = BTreeMap<String, Vec<u8>>;

/// The Secret that the operator's CA wants at `now`, in place of `live`. `issue` holds the cryptography.
///
/// # Errors
/// The Secret belongs to something else, or was edited.
pub fn renewed_secret<E: Display>(
    certificate: &ManagedCertificate,
    live: Option<&Secret>,
    now: Timestamp,
    issue: impl FnOnce(Option<&Data>, &CertificateRequest, i64) -> Result<(Data, i64), E>,
) -> Result<IssuedSecret, HostError> {
    let what = format!("Secret {}", certificate.name);
    if live.is_some_and(|live| !certificate.owns(live)) {
        return Err(HostError::NotOwned(what));
    }
    let data = live.map(|live| {
        live.data
            .iter()
            .flatten()
            .map(|(key, bytes)| (key.clone(), bytes.0.clone()))
            .collect()
    });
    let (data, next) = issue(data.as_ref(), &certificate.request, now.as_second())
        .map_err(|error| HostError::Denied(format!("{what}: {error}")))?;
    let new = certificate.secret(data);
    let secret = match live {
        Some(live) => certificate.updated(live, new),
        None => new,
    };
    Ok(IssuedSecret {
        secret,
        next_change: Timestamp::from_second(next).ok(),
    })
}
