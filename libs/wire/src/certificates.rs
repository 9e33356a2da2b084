//! The DNS names that a cluster member's TLS certificate needs, and validation results. The operator and the members share them.

/// The DNS names under which members are reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateNames {
    /// Names that peers and the operator use. The certificate must cover all of them.
    pub members: Vec<String>,
    /// Names that clients may use. Any one suffices, as does any other name that is not a member's, because clients may use a
    /// custom domain.
    pub clients: Vec<String>,
}

/// A certificate error or warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateProblem {
    /// Names the certificate, the problem and the expiry date.
    pub message: String,
    /// Whether a member cannot work with these certificates.
    pub is_fatal: bool,
}

impl CertificateProblem {
    /// An error that would keep members from starting.
    pub fn fatal(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            is_fatal: true,
        }
    }
}

/// The certificate that the operator's own CA issues for the members of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateRequest {
    /// The subject.
    pub common_name: String,
    /// The DNS names and IP addresses.
    pub names: Vec<String>,
    /// The lifetime of the members' certificate.
    pub lifetime_seconds: i64,
    /// The lifetime of the CA.
    pub ca_lifetime_seconds: i64,
}
