//! What a process presents, trusts and accepts. It follows from the flags, variables and files of
//! its pod alone, by the rules of `quorate-server-base`.

use anyhow::{Context, Result, ensure};
use quorate_wire::Overlap;

use super::mounts::Mounts;

/// One end of a connection. Certificates are named by their CA.
#[derive(Clone, Copy, Debug)]
pub(super) struct Endpoint<'a> {
    pub certificate: Option<&'a str>,
    /// One CA per line.
    pub trusted: &'a str,
    pub dials_tls: bool,
    pub accepts_plaintext: bool,
}

impl<'a> Endpoint<'a> {
    /// A client, which uses TLS if it has a CA.
    pub fn client(ca: Option<&'a str>, certificate: Option<&'a str>) -> Self {
        Endpoint {
            certificate,
            trusted: ca.unwrap_or_default(),
            dials_tls: ca.is_some(),
            accepts_plaintext: true,
        }
    }

    pub fn of(pod: &'a Mounts) -> Self {
        let Some(files) = pod
            .variable("QUORATE_TLS_DIR")
            .and_then(|it| pod.folder(it))
        else {
            return Self::client(pod.file("QUORATE_CA_FILE"), None);
        };
        let mode = pod.variable("QUORATE_TLS_MODE");
        let allows = mode == Some("allow");
        Endpoint {
            certificate: files.get("tls.crt").map(String::as_str),
            trusted: files.get("ca.crt").map_or("", String::as_str),
            dials_tls: !allows,
            accepts_plaintext: allows || mode == Some("prefer"),
        }
    }

    /// A member's ports for clients.
    pub fn of_client_ports(pod: &'a Mounts) -> Self {
        let mut ports = Self::of(pod);
        if pod.has_flag("--client-tls-mode=disable") {
            ports.certificate = None;
            ports.accepts_plaintext = true;
        }
        ports.accepts_plaintext |= pod.has_flag("--client-tls-mode=allow");
        ports
    }

    fn trusts(&self, ca: &str) -> bool {
        self.trusted.lines().any(|it| it == ca)
    }

    /// Connects to a port for clients.
    pub fn connect(&self, server: &Endpoint<'_>) -> Result<()> {
        if !self.dials_tls {
            ensure!(server.accepts_plaintext, "the server refuses plaintext");
            return Ok(());
        }
        let ca = server.certificate.context("the server has no TLS")?;
        ensure!(self.trusts(ca), "the client does not trust the CA {ca}");
        Ok(())
    }

    /// Connects to a port with mutual TLS.
    pub fn connect_as_peer(&self, server: &Endpoint<'_>) -> Result<()> {
        self.connect(server)?;
        if self.dials_tls {
            let ca = self.certificate.context("the client has no certificate")?;
            ensure!(server.trusts(ca), "the server does not trust the CA {ca}");
        }
        Ok(())
    }
}

/// The overlap Secret as a member has loaded it. A missing one has revision 0.
pub(super) fn overlap(pod: &Mounts) -> Overlap {
    let file = pod.file("QUORATE_OVERLAP_FILE");
    file.map_or_else(Overlap::default, |it| {
        serde_json::from_str(it).expect("the operator writes a valid file")
    })
}

/// Logs in at a member, with a principal and its password or anonymously.
pub(super) fn log_in(pod: &Mounts, login: Option<(&str, &str)>) -> Result<()> {
    let shared = pod.file("QUORATE_PASSWORD_FILE");
    let tokens = pod.variable("QUORATE_TOKEN_DIR");
    let tokens = tokens.and_then(|it| pod.folder(it));
    let named = tokens.or_else(|| pod.volume("quorate-users"));
    if shared.is_none() && named.is_none() {
        // Redis, Kafka and etcd clients fail if they log in at such a server.
        ensure!(login.is_none(), "the member checks no passwords");
        return Ok(());
    }
    let overlap = overlap(pod);
    if overlap.allows_anonymous {
        return Ok(());
    }
    let (principal, password) = login.context("the member requires a password")?;
    let own = named.map_or(shared, |it| it.get(principal).map(String::as_str));
    let own = own.with_context(|| format!("the member does not know {principal}"))?;
    let mut others = overlap.passwords.get(principal).into_iter().flatten();
    ensure!(
        own == password || others.any(|it| it == password),
        "the member refuses {password}"
    );
    Ok(())
}
