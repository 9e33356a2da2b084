//! The errors of the resource client.

use std::error::Error;
use std::path::PathBuf;

use kube::client::AuthError;
use quorate_local::StoreError;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No `up` runs with this folder.
    #[error("no `quorate up` runs with the state folder {}; start one with `quorate up -f FILE`, name another folder with \
     --state-dir, or add -k to use Kubernetes", .0.display())]
    NotRunning(PathBuf),
    /// The API server rejected the request.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        code: u16,
        /// The cause. If a permission is missing, it names that.
        message: String,
    },
    /// The cluster lacks the CRD with this name.
    #[error(
        "the cluster has no CRD {0}; install or upgrade the chart that provides it, or choose another --context"
    )]
    NotInstalled(String),
    /// The document or a name is invalid.
    #[error(transparent)]
    Document(#[from] StoreError),
    /// The kubeconfig or its credentials are unusable.
    #[error("{0}")]
    Config(String),
    /// The connection failed or timed out.
    #[error("{0}")]
    Connection(String),
}

impl ClientError {
    /// Whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { code: 404, .. })
    }

    /// Whether the object has changed since it was read.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Refused { code: 409, .. })
    }

    /// Whether the user may not make the request.
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::Refused { code: 403, .. })
    }

    /// Whether requests for other objects would fail in the same way.
    pub fn is_host_failure(&self) -> bool {
        matches!(
            self,
            Self::NotRunning(_)
                | Self::Config(_)
                | Self::Connection(_)
                | Self::Refused { code: 401, .. }
        )
    }

    /// Whether the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Connection(_)
                | Self::Refused {
                    code: 429 | 500..,
                    ..
                }
        )
    }

    pub(crate) fn invalid(message: impl ToString) -> Self {
        StoreError::Invalid(message.to_string()).into()
    }

    pub(crate) fn not_found(message: String) -> Self {
        Self::Refused { code: 404, message }
    }

    /// A refusal by Kubernetes of `verb` on `resource`, such as `pods/log`.
    pub(crate) fn refused(
        code: u16,
        message: &str,
        verb: &str,
        resource: &str,
        namespace: Option<&str>,
    ) -> Self {
        let scope = namespace.map_or("at the cluster scope".to_owned(), |name| {
            format!("in namespace {name}")
        });
        let message = match code {
            401 => format!(
                "Kubernetes rejected the credentials ({message}); log in again, or choose another --context"
            ),
            // Quotas and admission policies also answer 403, and no permission helps there.
            403 if message.contains("User \"") => {
                format!("missing permission: {verb} {resource} {scope} ({message})")
            }
            403 => format!("cannot {verb} {resource} {scope}: {message}"),
            404 if namespace.is_some() && !message.starts_with("namespaces ") => {
                format!("{message} {scope}")
            }
            // The server quotes the whole patched object, with the values of a Secret.
            _ if message.contains("patch: Invalid value: \"") => {
                let end = ["}\": ", "]\": "]
                    .iter()
                    .filter_map(|end| Some(message.rfind(end)? + end.len()))
                    .max();
                format!(
                    "the object is invalid: {}",
                    end.map_or("it cannot be decoded", |end| &message[end..])
                )
            }
            _ => message.to_owned(),
        };
        Self::Refused { code, message }
    }

    /// kube's own messages quote a credential plugin's environment and output, which hold secrets.
    pub(crate) fn credentials(error: &AuthError) -> Self {
        let cause = match error {
            AuthError::AuthExecRun { out, .. } => {
                let stderr = String::from_utf8_lossy(&out.stderr);
                format!("the exec plugin failed ({}) {}", out.status, stderr.trim())
            }
            AuthError::AuthExecParse(_) => {
                "the exec plugin printed no valid ExecCredential".to_owned()
            }
            AuthError::AuthExecStart(cause) => format!("the exec plugin did not start: {cause}"),
            other => other.to_string(),
        };
        Self::Config(format!(
            "cannot get credentials for Kubernetes: {}",
            cause.trim_end()
        ))
    }
}

/// An error and its sources, outermost first.
pub(crate) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_patch_is_not_quoted() {
        let message = r#" "" is invalid: patch: Invalid value: "{\"data\":{\"a\":\"secret\"}}": illegal base64"#;
        let error = ClientError::refused(422, message, "patch", "secrets", Some("a"));
        assert_eq!(error.to_string(), "the object is invalid: illegal base64");
    }
}
