//! The CA and the login that a client of a resource needs.

use std::path::PathBuf;

/// What a resource's published binding holds.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// `None` if clients use plaintext.
    pub ca_file: Option<PathBuf>,
    /// `None` if clients are anonymous.
    pub username: Option<String>,
    /// A password or a token. `None` if clients are anonymous.
    pub password: Option<String>,
}

impl Credentials {
    /// The options for a curl command line.
    #[must_use]
    pub fn curl_options(&self) -> String {
        self.options("--cacert", |it| format!("-H 'Authorization: Bearer {it}'"))
    }

    /// The options for a redis-cli command line.
    #[must_use]
    pub fn redis_cli_options(&self) -> String {
        self.options("--tls --cacert", |it| {
            format!("--no-auth-warning -a '{it}'")
        })
    }

    fn options(&self, ca_option: &str, login: impl Fn(&str) -> String) -> String {
        let ca = self.ca_file.as_ref();
        let ca = ca.map(|file| format!("{ca_option} {}", file.display()));
        let login = self.password.as_deref().map(login);
        Vec::from_iter(ca.into_iter().chain(login)).join(" ")
    }
}
