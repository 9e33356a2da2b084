//! A client of the members' admin port, which requires mutual TLS.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::command::output;

const ADMIN_PORT: u16 = 7072;
/// Each file of a TLS Secret, with the option that passes it to curl.
const FILES: [(&str, &str); 3] = [
    ("--cacert", "ca.crt"),
    ("--cert", "tls.crt"),
    ("--key", "tls.key"),
];

/// Presents the members' own certificate, as the operator does.
pub struct AdminClient {
    folder: TempDir,
}

impl AdminClient {
    pub(crate) fn new(secret: &BTreeMap<String, String>) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        for (_, file) in FILES {
            let pem = secret.get(file);
            let pem = pem.with_context(|| format!("the TLS Secret has no {file}"))?;
            std::fs::write(folder.path().join(file), pem)?;
        }
        Ok(Self { folder })
    }

    /// Sends a request such as `GET /admin/members`, and returns the status and the body of the
    /// response. A `null` body is left out.
    pub fn send(&self, member: IpAddr, route: &str, body: &Value) -> Result<(u16, String)> {
        let (method, path) = route.split_once(' ').context("expected METHOD PATH")?;
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "--max-time", "30", "-X", method])
            .args(["-w", "\n%{http_code}"])
            .args(self.curl_arguments())
            .arg(format!("https://{member}:{ADMIN_PORT}{path}"));
        if !body.is_null() {
            curl.args(["--json", &body.to_string()]);
        }
        let response = output(&mut curl)?;
        let (body, status) = response.rsplit_once('\n').context("no status")?;
        Ok((status.parse()?, body.to_owned()))
    }

    /// Like [`Self::send`], but the request must succeed. An empty response is `null`.
    pub fn json(&self, member: IpAddr, route: &str, body: &Value) -> Result<Value> {
        let (status, body) = self.send(member, route, body)?;
        ensure!((200..300).contains(&status), "{route}: {status} {body}");
        if body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_str(&body).with_context(|| format!("{route}: {body}"))
    }

    /// The TLS options for a curl command line. They name files that are deleted with `self`.
    #[must_use]
    pub fn curl_options(&self) -> String {
        self.curl_arguments().join(" ")
    }

    fn curl_arguments(&self) -> Vec<String> {
        let path = |file| self.folder.path().join(file).display().to_string();
        let pairs = FILES.map(|(option, file)| [option.to_owned(), path(file)]);
        pairs.concat()
    }
}
