//! Validates the TLS certificate of a cluster's members: trust, DNS names and expiry.

use jiff::Timestamp;
use quorate_wire::{CertificateNames, CertificateProblem};
use rustls::CertificateError::{NotValidForName, NotValidForNameContext};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::ServerName;

use crate::credentials::time;
use crate::{Credentials, CredentialsError, Pem};

const DAY: i64 = 24 * 60 * 60;

/// How long before expiry the warning starts, capped at a tenth of the certificate's lifetime.
const EXPIRY_WARNING_SECONDS: i64 = 14 * DAY;

/// How many names a message lists.
const MAX_LISTED_NAMES: usize = 3;

/// Returns the first error or warning about certificates for these names at `now`.
pub fn validate_certificates(
    pem: Pem<'_>,
    names: &CertificateNames,
    now: Timestamp,
) -> Option<CertificateProblem> {
    let credentials = match Credentials::read(pem) {
        Ok(credentials) => credentials,
        Err(problem) => return Some(CertificateProblem::fatal(problem)),
    };
    if let Err(problem) = credentials.check(&names.members, now) {
        return Some(CertificateProblem::fatal(problem));
    }
    let warning = credentials.expiry_warning(now);
    let warning = warning.or_else(|| credentials.missing_client_name_warning(names));
    warning.map(|message| CertificateProblem {
        message,
        is_fatal: false,
    })
}

impl Credentials {
    /// Checks that peers with the same CAs accept the certificate for all member names at `now`.
    ///
    /// # Errors
    /// The first failed check.
    pub fn check(&self, members: &[String], now: Timestamp) -> Result<(), CredentialsError> {
        if let Some(how) = self.validity_error(now) {
            let whose = self.describe();
            return Err(CredentialsError::Time { whose, how });
        }
        let untrusted = |detail: String| CredentialsError::Untrusted {
            whose: self.describe(),
            detail,
        };
        let Some((end, intermediates)) = self.own.cert.split_first() else {
            return Err(untrusted("it is empty".into()));
        };
        let time = time(now.as_second());
        let accepted = self.clients.verify_client_cert(end, intermediates, time);
        accepted.map_err(|error| untrusted(error.to_string()))?;
        let mut missing = Vec::new();
        for name in members {
            let called = ServerName::try_from(name.as_str());
            let called = called.map_err(|error| untrusted(format!("{name}: {error}")))?;
            let accepted = self
                .servers
                .verify_server_cert(end, intermediates, &called, &[], time);
            match accepted {
                Ok(_) => {}
                Err(rustls::Error::InvalidCertificate(
                    NotValidForName | NotValidForNameContext { .. },
                )) => missing.push(name.as_str()),
                Err(error) => return Err(untrusted(error.to_string())),
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        Err(CredentialsError::Names {
            whose: self.describe(),
            missing: list_names(&missing),
        })
    }

    /// Seconds until the earliest expiry; negative afterwards.
    pub fn seconds_left(&self, now: Timestamp) -> i64 {
        self.not_after
            .min(self.ca_not_after)
            .saturating_sub(now.as_second())
    }

    /// Describes the problem if the certificate is expired or not yet valid.
    pub fn validity_error(&self, now: Timestamp) -> Option<String> {
        let now = now.as_second();
        if now > self.not_after {
            return Some(format!(
                "expired {} ago",
                format_duration(now - self.not_after)
            ));
        }
        (now < self.not_before).then(|| {
            format!(
                "is not valid yet: it becomes valid in {}",
                format_duration(self.not_before - now)
            )
        })
    }

    /// A warning if the certificate or its CA is due for renewal.
    pub fn expiry_warning(&self, now: Timestamp) -> Option<String> {
        self.ca_expiry_warning(now)
            .or_else(|| self.chain_expiry_warning(now))
    }

    /// An expired CA is no error, because members and the operator still accept each other.
    fn ca_expiry_warning(&self, now: Timestamp) -> Option<String> {
        let left = self.ca_not_after - now.as_second();
        let is_due = left < EXPIRY_WARNING_SECONDS.min(self.ca_lifetime / 10);
        (is_due && self.ca_not_after < self.not_after).then(|| {
            let when = match left {
                0.. => format!("expires in {}", format_duration(left)),
                _ => format!("expired {} ago", format_duration(-left)),
            };
            format!(
                "ca.crt {when}: renew the CA and have the certificate issued again; members keep working, but most clients \
                 refuse an expired CA"
            )
        })
    }

    fn chain_expiry_warning(&self, now: Timestamp) -> Option<String> {
        let left = self.not_after - now.as_second();
        let life = self.not_after.saturating_sub(self.not_before);
        let is_due = left < EXPIRY_WARNING_SECONDS.min(life / 10);
        is_due.then(|| {
            let (whose, left) = (self.describe(), format_duration(left));
            format!("{whose} expires in {left}: renew it; members reload it without a restart")
        })
    }

    fn missing_client_name_warning(&self, names: &CertificateNames) -> Option<String> {
        let domains = names.members.iter().filter_map(|name| name.split_once('.'));
        let domains: Vec<_> = domains.map(|(_, domain)| domain).collect();
        let is_member_name = |name: &String| {
            domains.iter().any(|domain| name.ends_with(domain)) || names.members.contains(name)
        };
        let wanted = names.clients.first()?;
        self.names.iter().all(is_member_name).then(|| {
            let whose = self.describe();
            format!(
                "{whose} has no DNS name for clients: issue a certificate that also covers {wanted}"
            )
        })
    }

    /// Describes the certificate by its names and expiry.
    fn describe(&self) -> String {
        let names: Vec<_> = self.names.iter().map(String::as_str).collect();
        let names = list_names(&names);
        let until = Timestamp::from_second(self.not_after).unwrap_or(Timestamp::MAX);
        format!(
            "tls.crt (for {names}, until {})",
            until.strftime("%Y-%m-%d %H:%M UTC")
        )
    }
}

/// The first names, and how many more there are.
pub(crate) fn list_names(names: &[&str]) -> String {
    if names.is_empty() {
        return "no name".to_owned();
    }
    let listed = names
        .iter()
        .take(MAX_LISTED_NAMES)
        .copied()
        .collect::<Vec<_>>();
    match names.len().saturating_sub(MAX_LISTED_NAMES) {
        0 => listed.join(", "),
        more => format!("{} and {more} more", listed.join(", ")),
    }
}

fn format_duration(seconds: i64) -> String {
    quorate_durations::in_words(std::time::Duration::from_secs(
        seconds.max(0).unsigned_abs(),
    ))
}
