//! The expiry of a resource's TLS certificate.

use anyhow::{Context, Result, anyhow};
use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde::Serialize;
use x509_cert::der::Decode;

use super::member_row::MemberRow;
use super::reader::Reader;

/// When a certificate expires, and where it was found.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Certificate {
    /// `None` if it could not be read.
    pub not_after: Option<Timestamp>,
    /// The pod or Secret that holds it, as `KIND/NAME`.
    pub source: String,
}

impl Certificate {
    /// The first to expire of those in use. The Secret is only a fallback, because a member may
    /// have failed to reload it, and few users may read it.
    pub async fn read(
        reader: &Reader<'_>,
        secret: &str,
        members: &[MemberRow],
        now: Timestamp,
    ) -> Self {
        let in_use = members.iter().filter_map(|member| {
            Some((
                member.gauge("quorate_certificate_remaining_seconds")?,
                &member.name,
            ))
        });
        if let Some((seconds, pod)) = in_use.min() {
            return Self {
                not_after: Timestamp::from_second(now.as_second().saturating_add(seconds)).ok(),
                source: format!("pod/{pod}"),
            };
        }
        let stored = async {
            let data = reader
                .client
                .secret(reader.client.namespace(), secret)
                .await?;
            not_after(data.get("tls.crt").context("the Secret has no tls.crt")?)
        };
        Self {
            not_after: reader.read("certificate", stored).await,
            source: format!("secret/{secret}"),
        }
    }
}

fn not_after(pem: &[u8]) -> Result<Timestamp> {
    let der = CertificateDer::from_pem_slice(pem)
        .ok()
        .context("tls.crt has no PEM certificate")?;
    let certificate =
        x509_cert::Certificate::from_der(&der).map_err(|error| anyhow!("tls.crt: {error}"))?;
    let end = certificate
        .tbs_certificate()
        .validity()
        .not_after
        .to_unix_duration();
    // RFC 5280's "no expiry" is a day beyond the range of `Timestamp`.
    Ok(Timestamp::from_second(end.as_secs().cast_signed()).unwrap_or(Timestamp::MAX))
}
